package desired

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// backupKey is the extension that configures the backups of a volume or of a bind mount.
const backupKey = "x-jaco-backup"

// BackedUpPath is a bind mount with x-jaco-backup.
type BackedUpPath struct {
	Path    string // on the node
	Service string
	Target  string // in the container
	// File is the repository path of the compose file whose definition of the mount is in force.
	File string `json:"-"`
}

const (
	hostPathPrefix = "host-"
	// maxPathWords limits the part of a HostPathName that spells the path.
	maxPathWords = 48
)

var (
	plainPath  = regexp.MustCompile(`^[a-zA-Z0-9_/]*$`)
	separators = regexp.MustCompile(`[^a-zA-Z0-9_]+`)
)

// HostPathName returns the volume name under which the backups of a host path are stored, such as
// host-srv-db. Existing backups are found by this name, so the naming must never change.
func HostPathName(hostPath string) string {
	words := strings.Trim(separators.ReplaceAllString(hostPath, "-"), "-")
	if plainPath.MatchString(hostPath) && len(words) <= maxPathWords {
		return hostPathPrefix + words
	}
	sum := sha256.Sum256([]byte(hostPath))
	return hostPathPrefix + strings.TrimLeft(words[max(0, len(words)-maxPathWords):]+"-", "-") + hex.EncodeToString(sum[:4])
}

// BackedUp returns the volumes and host paths that are backed up. The receiver may be nil.
func (d *Deployment) BackedUp() []*Volume {
	if d == nil {
		return nil
	}
	var all []*Volume
	for i := range d.Volumes {
		if d.Volumes[i].Backup != nil {
			all = append(all, &d.Volumes[i])
		}
	}
	for i := range d.Services {
		for j := range d.Services[i].PathBackups {
			all = append(all, &d.Services[i].PathBackups[j])
		}
	}
	for i := range d.FoundBackups {
		all = append(all, &d.FoundBackups[i])
	}
	return all
}

// PathBackup returns the backup settings of a host path, or nil.
func (d *Deployment) PathBackup(hostPath string) *Volume {
	if v := d.Volume(HostPathName(hostPath)); v != nil && v.HostPath != nil {
		return v
	}
	return nil
}

// IsMountedBy reports whether a mount refers to the volume, or to the host path that v stands for.
func (v *Volume) IsMountedBy(m Mount) bool {
	if v.HostPath != nil {
		return m.Kind == BindMount && m.Source == v.HostPath.Path
	}
	return m.Volume == v.DeclaredName()
}

// mountBackup is the x-jaco-backup of a mount.
type mountBackup struct {
	plan   *VolumeBackup
	place  []string
	isNone bool
}

// readMountBackups adds x-jaco-backup of each mount of a service to b.mountBackups, and returns the backups of
// host paths. On the mount of a named volume, the setting applies to that volume. It therefore stays in force
// when a volume replaces the host path.
func (b *builder) readMountBackups(svc types.ServiceConfig, s *Service) []Volume {
	var out []Volume
	for i, item := range listOf(cmp.Or(b.tree.child("services").child(svc.Name).child("volumes"), &value{})).items {
		e := item.get(backupKey)
		if e == nil || e.value.isNull() || i >= len(svc.Volumes) {
			continue
		}
		at := slices.IndexFunc(s.Container.Mounts, func(m Mount) bool { return m.Target == path.Clean(svc.Volumes[i].Target) })
		if at < 0 {
			continue // the mount is invalid
		}
		m, place := s.Container.Mounts[at], []string{"services", svc.Name, "volumes", strconv.Itoa(i), backupKey}
		name := cmp.Or(m.Volume, HostPathName(m.Source))
		isNone := isBackupNone(e)
		if why := b.mountBackupRefusal(m, name); why != "" {
			b.failf(place, "%s", why)
			continue
		}
		plan := readVolumeBackup(e, locate(b.tree, place).name, b.rep)
		b.mountBackups[name] = mountBackup{plan, place, isNone}
		if isNone && m.Kind == BindMount {
			s.PathsWithoutBackup = append(s.PathsWithoutBackup, m.Source)
		}
		if plan != nil && m.Kind == BindMount {
			out = append(out, Volume{Name: name, Backup: plan, HostPath: &BackedUpPath{
				Path: m.Source, Service: s.Name, Target: m.Target, File: b.sourceOf(item.line).file,
			}})
		}
	}
	return out
}

// mountBackupRefusal returns why a mount cannot have x-jaco-backup, or "". The parameter name is the name of the backups.
func (b *builder) mountBackupRefusal(m Mount, name string) string {
	_, declared := b.project.Volumes[name]
	switch other := b.mountBackups[name].place; {
	case other != nil:
		return fmt.Sprintf("service %s already backs up %s; keep only one x-jaco-backup", quoted(other[1]), quoted(cmp.Or(m.Volume, m.Source)))
	case m.Volume != "":
	case m.Kind != BindMount:
		return "only a host path or a named volume can be backed up; mount one of them, or remove x-jaco-backup"
	case !new(Cluster).MayHoldData(m.Source):
		return fmt.Sprintf("%s belongs to the node, and holds no data of a service; remove x-jaco-backup", quoted(m.Source))
	case m.ReadOnly:
		return "this mount is read-only; move x-jaco-backup to a mount that writes to " + quoted(m.Source)
	case declared:
		return fmt.Sprintf("the backups of %s are named %s, and so is a volume; mount that volume here, or remove it",
			quoted(m.Source), name)
	}
	return ""
}

// checkPathBackups determines the service that runs the commands of each host path's backup.
func (b *builder) checkPathBackups(d *Deployment) {
	for _, v := range d.BackedUp() {
		if v.HostPath == nil || !d.chooseMethod(v) {
			continue
		}
		v.Backup.Service = cmp.Or(v.Backup.Service, v.HostPath.Service)
		if s := d.Service(v.Backup.Service); s == nil || !slices.ContainsFunc(s.Container.Mounts, v.IsMountedBy) {
			b.failf(b.mountBackups[v.Name].place, "service %s does not mount %s; name a service that does", quoted(v.Backup.Service), quoted(v.HostPath.Path))
		}
	}
}

// spansNodes reports whether the replicas of a service cannot all run on one node.
func (d *Deployment) spansNodes(s *Service) bool {
	limit := s.Placement.MaxReplicasPerNode
	ownVolume := func(m Mount) bool { v := d.Volume(m.Volume); return v != nil && !v.Shared && !m.ReadOnly }
	return s.Mode == Global || s.Replicas > 1 && (limit > 0 && limit < s.Replicas || slices.ContainsFunc(s.Container.Mounts, ownVolume))
}

// mergeMounts merges two lists of mounts. A later mount replaces the earlier mount of the same target, but
// inherits its x-jaco-backup, so that an override of the path does not cancel the backups.
func (m *merger) mergeMounts(earlier, later *value, path string) *value {
	key := m.itemKey(path)
	backups := map[string]*entry{}
	for _, item := range earlier.items {
		if e := item.get(backupKey); e != nil {
			backups[key(item)] = e
		}
	}
	all := concatLists(earlier, later)
	for i := len(earlier.items); i < len(all.items) && len(backups) > 0; i++ {
		item := all.items[i]
		if e := backups[key(item)]; e != nil && item.get(backupKey) == nil && item.tag != resetTag {
			if item.shape == scalar {
				m.rep.addf(item.line, "volumes", "replaces a mount that has x-jaco-backup; use the long syntax, "+
					"which inherits that setting unless you add `x-jaco-backup: !reset null`")
				continue
			}
			inherited := *item
			inherited.entries = append(slices.Clip(item.entries), *e)
			all.items[i] = &inherited
		}
	}
	return unique(all, key)
}
