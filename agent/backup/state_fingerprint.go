package backup

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// dataSwitchInterval is the shortest time between a backup and a further backup that a data switch starts.
const dataSwitchInterval = time.Minute

// stateFingerprint identifies the parts of the cluster's state that a recovery must not lose. It is stored
// with each state backup in place of a branch, and is computed from public values only.
type stateFingerprint uint64

// keys changes with the cluster's keys and the passwords of its backup targets. A cluster that is restored
// from an earlier backup could not read newer secrets and backups. It also changes when a recovery file is outdated,
// and when a token is revoked, which a recovery would revive.
func (f stateFingerprint) keys() uint32 { return uint32(f >> 32) }

func newStateFingerprint(in *Input) stateFingerprint {
	return stateFingerprint(shortHash(describeKeys(in)))<<32 | stateFingerprint(shortHash(describeData(in)))
}

func shortHash(text []byte) uint32 {
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint32(sum[:])
}

func describeKeys(in *Input) []byte {
	text := fmt.Appendf(nil, "%d %d", len(in.Keys.CAs), in.Keys.Secret.Index)
	for i := range in.View.Cluster.Backup.Targets {
		if t := &in.View.Cluster.Backup.Targets[i]; t.Password != "" {
			text = fmt.Appendf(text, " %q %q", t.Name, t.Password)
		}
	}
	for i := range in.Tokens {
		if token := &in.Tokens[i]; token.RevokeReason != "" {
			text = fmt.Appendf(text, "%q\n", token.ID)
		}
	}
	if settings := in.View.Cluster.Backup; settings.RecoveryKeys != nil {
		text = fmt.Appendf(text, " %q %q", settings.RecoveryKeys, settings.Cluster.Target)
		used := VolumeTargets(settings, in.Records)
		for i := range settings.Targets {
			t := &settings.Targets[i]
			text = fmt.Appendf(text, " %s %t %q", t.Fingerprint(), slices.Contains(used, t), t.PreviousPasswords)
		}
	}
	return text
}

// VolumeTargets returns the targets that hold backups of volumes, except for the target of the cluster's state.
func VolumeTargets(settings *desired.Backup, records []cluster.Backup) (used []*desired.BackupTarget) {
	for i := range settings.Targets {
		t := &settings.Targets[i]
		place := t.Fingerprint()
		hasVolume := slices.ContainsFunc(records, func(b cluster.Backup) bool {
			return b.Deployment != cluster.StateBackup && b.Target == t.Name && b.Place == place
		})
		hasState := settings.Cluster != nil && cmp.Or(settings.Cluster.Target, settings.Default, t.Name) == t.Name
		if hasVolume && !hasState {
			used = append(used, t)
		}
	}
	return used
}

// describeData lists the Docker volumes that the deployments select, their live copies, and the nodes of
// host paths. It omits unnamed volumes, because each run of a job may create one.
func describeData(in *Input) (text []byte) {
	for _, name := range slices.Sorted(maps.Keys(in.View.Deployments)) {
		for d, i := in.View.Deployments[name].Desired, 0; d != nil && i < len(d.Volumes); i++ {
			text = fmt.Appendf(text, "%q %q\n", name, d.Volumes[i].EngineName(name))
		}
	}
	for i := range in.Volumes {
		if v := &in.Volumes[i]; v.Written && v.PinsService() && !v.Unnamed() {
			text = fmt.Appendf(text, "%q %q %d %d\n", v.DockerName, v.Node, v.Generation, v.Branch)
		}
	}
	for i := range in.HostPaths {
		if h := &in.HostPaths[i]; len(h.Writers) > 0 {
			text = fmt.Appendf(text, "%q %q\n", h.Path, h.Node)
		}
	}
	return text
}
