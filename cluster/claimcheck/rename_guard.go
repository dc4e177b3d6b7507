package claimcheck

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Renaming detects deployment folders and environments that a claim renames. Git does not record
// renames, and volumes are named after their deployment. Without this check, a renamed database would
// start with an empty volume while its data remains under the old name.
//
// A rename is detected when it appears on the branch. The removal and the addition may be approved
// later, in any order.
type Renaming struct {
	// Before and After hold the approval state of each deployment folder (and of cluster.yaml)
	// before and after the claim.
	Before, After map[string]signing.Unit
	// Old and New return a deployment's definition before and after the claim. They return nil if
	// the deployment does not run or its definition is unknown.
	Old, New func(deployment string) *desired.Deployment
	Commit   signing.Hash
	// Environments lists the cluster's environments.
	Environments []string
	// Distance returns the number of the claim's commits that have both deployments or neither. It is 0
	// if one commit removes and adds them. Nil means that the claim has one commit.
	Distance func(removed, added string) int
	// Rules is the version of the approval rules. Nodes that predate signing.RulesChanges cannot read
	// the optional fields of a LeftVolume.
	Rules signing.Rules
}

// maxLeftVolumes limits the renames in View.LeftVolumes. The oldest entries are dropped first.
const maxLeftVolumes = 1000

// Left returns the new value of View.LeftVolumes after the claim. The parameter known is the
// previous value. A new deployment that does not run yet could declare any volume, so all its
// candidate volumes stay listed until it runs.
func (r Renaming) Left(known []verified.LeftVolume) []verified.LeftVolume {
	all := slices.Clone(known)
	for _, l := range r.found(known) {
		if !slices.ContainsFunc(all, func(o verified.LeftVolume) bool { return o.Deployment == l.Deployment && o.DockerName == l.DockerName }) {
			all = append(all, l)
		}
	}
	for i, l := range all {
		if d := r.New(l.Deployment); l.BeganEmpty && d != nil && d.Volume(l.Volume) != nil {
			all[i].BeganEmpty = d.Volume(l.Volume).From == desired.FromNothing
		}
	}
	all = slices.DeleteFunc(r.withoutExplained(all), r.settled)
	return append(all[max(0, len(all)-maxLeftVolumes):], r.spared(known)...)
}

// withoutExplained removes the entries that the claim's other changes explain. Either another added deployment has taken
// the old volume over, or the new volume is itself one of the old volumes, because a rename was reverted.
func (r Renaming) withoutExplained(all []verified.LeftVolume) []verified.LeftVolume {
	takenBy, continued := map[string]string{}, map[cluster.DataName]bool{}
	for _, name := range r.added() {
		for i := 0; r.New(name) != nil && i < len(r.New(name).Volumes); i++ {
			if from := r.New(name).Volumes[i].FromEngine(); from != "" {
				takenBy[desired.BaseVolume(from)] = name
			}
		}
	}
	for _, l := range all {
		if d := r.New(l.Deployment); d != nil && d.Volume(l.Volume) != nil && d.EngineVolume(l.Volume) == l.DockerName {
			continued[cluster.DataName{Deployment: l.Deployment, Volume: l.Volume}] = true
		}
	}
	return slices.DeleteFunc(all, func(l verified.LeftVolume) bool {
		taker := takenBy[desired.BaseVolume(l.DockerName)]
		return taker != "" && taker != l.Deployment || continued[cluster.DataName{Deployment: l.Deployment, Volume: l.Volume}]
	})
}

// spared returns an entry for each volume that must survive the approval of a waiting removal.
func (r Renaming) spared(known []verified.LeftVolume) (spared []verified.LeftVolume) {
	for _, name := range slices.Sorted(maps.Keys(r.After)) {
		if u := r.After[name]; name == signing.ClusterUnit || u.Tree.IsZero() || !folderOf(u).IsZero() || r.New(name) == nil {
			continue
		}
		for _, v := range r.New(name).Volumes {
			if v.Prune && r.mayBeRenamed(known, name, v.Name) {
				spared = append(spared, verified.LeftVolume{Volume: v.Name, From: name})
			}
		}
	}
	return spared
}

// Keeps reports whether a volume that a deployment no longer uses must be kept despite
// x-jaco-prune. There are three such cases:
//   - The deployment's folder or environment may have been renamed.
//   - The compose file still declares the volume's name, and sets x-jaco-from or x-jaco-restore on
//     it either before or after the claim.
//   - A service mounts another volume in its place, and the compose file does not say which data that volume
//     starts with. The scheduler holds that revision, so the old volume stays in use.
func (r Renaming) Keeps(known []verified.LeftVolume, deployment, volume string) bool {
	switches := func(d *desired.Deployment) bool {
		v := d.Volume(volume)
		return v != nil && (v.From != "" || v.Restore != nil)
	}
	if d, old := r.New(deployment), r.Old(deployment); d != nil && d.Volume(volume) != nil && (switches(d) || old != nil && switches(old)) {
		return true
	}
	return r.mayBeRenamed(known, deployment, volume) || r.Rules >= signing.RulesChanges && isReplaced(r.Old(deployment), r.New(deployment), volume)
}

// isReplaced reports whether a service mounts a volume without explicit initial data where it mounted the given volume.
func isReplaced(before, after *desired.Deployment, volume string) bool {
	for i := 0; before != nil && after != nil && i < len(before.Services); i++ {
		now := verified.VolumesOf(after, after.Service(before.Services[i].Name))
		for _, old := range verified.VolumesOf(before, &before.Services[i]) {
			if old.Name == volume && slices.ContainsFunc(now, func(u verified.VolumeUse) bool { return u.Path == old.Path && !u.Explicit }) {
				return true
			}
		}
	}
	return false
}

// mayBeRenamed reports whether a removed deployment's volume may belong to an added deployment. A wrong
// "no" deletes data, so it considers more deployments than Renaming.found does.
func (r Renaming) mayBeRenamed(known []verified.LeftVolume, deployment, volume string) bool {
	if !folderOf(r.After[deployment]).IsZero() {
		return false
	}
	mayDeclare := func(name string) bool { return r.New(name) == nil || r.New(name).Volume(volume) != nil }
	return slices.ContainsFunc(r.added(), func(name string) bool {
		return (r.together(deployment, name) || r.sameSource(deployment, name)) && mayDeclare(name)
	}) || slices.ContainsFunc(known, func(l verified.LeftVolume) bool {
		return l.From == deployment && l.Volume == volume && (l.Deployment == "" || mayDeclare(l.Deployment))
	})
}

// removed returns the sorted names of the deployments that were approved before the claim, or were on
// the branch, and are not on the branch after it.
func (r Renaming) removed() (names []string) {
	for name, u := range r.Before {
		if name != signing.ClusterUnit && !lastContent(u).IsZero() && folderOf(r.After[name]).IsZero() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// added returns the sorted names of the deployments that are on the branch after the claim, and were
// not approved or not on the branch before it.
func (r Renaming) added() (names []string) {
	for name, u := range r.After {
		if before := r.Before[name]; name != signing.ClusterUnit && !folderOf(u).IsZero() && (before.Tree.IsZero() || folderOf(before).IsZero()) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// together reports whether both the removal and the addition appear on the branch with this claim.
func (r Renaming) together(removed, added string) bool {
	return !folderOf(r.Before[removed]).IsZero() && folderOf(r.Before[added]).IsZero()
}

// sameSource reports whether two deployments are environments of one folder, or have identical content
// in one environment.
func (r Renaming) sameSource(removed, added string) bool {
	folder, environment := signing.SplitUnitName(r.Environments, removed)
	newFolder, newEnvironment := signing.SplitUnitName(r.Environments, added)
	return folder == newFolder || environment == newEnvironment && lastContent(r.Before[removed]) == folderOf(r.After[added])
}

// found returns the volumes that renames may leave behind. For each added deployment, it lists the
// volumes of every removed deployment that could be its former name.
func (r Renaming) found(known []verified.LeftVolume) []verified.LeftVolume {
	removed, added := r.removed(), r.added()
	unmatched := slices.DeleteFunc(slices.Clone(removed), func(from string) bool {
		return slices.ContainsFunc(added, func(name string) bool { return r.sameSource(from, name) })
	})
	var out []verified.LeftVolume
	for _, deployment := range added {
		names := slices.DeleteFunc(slices.Clone(removed), func(from string) bool { return !r.sameSource(from, deployment) })
		certain := len(names) > 0
		if !certain {
			names = r.guesses(deployment, unmatched, added)
		}
		for _, from := range names {
			if len(out) >= maxLeftVolumes {
				return out
			}
			left, distance := r.volumesLeft(known, from, deployment), 0
			if len(left) > 0 && !certain && r.Distance != nil && r.Rules >= signing.RulesChanges {
				distance = r.Distance(from, deployment)
			}
			for i := 0; i < len(left) && distance <= 1; i++ {
				left[i].Uncertain = distance > 0
				out = append(out, left[i])
			}
		}
	}
	return out
}

// guesses returns the deployments that this claim removes in the environment of a deployment that it
// adds. If there are none, it returns those of the environments in which no deployment is added.
func (r Renaming) guesses(deployment string, removed, added []string) []string {
	environmentOf := func(name string) string { _, e := signing.SplitUnitName(r.Environments, name); return e }
	var same, other []string
	for _, from := range removed {
		switch environment := environmentOf(from); {
		case !r.together(from, deployment):
		case environment == environmentOf(deployment):
			same = append(same, from)
		case environment != r.Environments[0] && environmentOf(deployment) != r.Environments[0] &&
			!slices.ContainsFunc(added, func(name string) bool { return environmentOf(name) == environment }):
			other = append(other, from)
		}
	}
	if same != nil {
		return same
	}
	return other
}

// volumesLeft returns one LeftVolume for each non-external volume of a removed deployment. The
// parameter from names the removed deployment, and deployment names the added deployment that may
// be its new name.
func (r Renaming) volumesLeft(known []verified.LeftVolume, from, deployment string) []verified.LeftVolume {
	old := r.Old(from)
	if old == nil {
		return nil
	}
	var out []verified.LeftVolume
	for _, v := range old.Volumes {
		if v.External {
			continue
		}
		left := verified.LeftVolume{Deployment: deployment, Volume: v.Name, From: from, DockerName: old.EngineVolume(v.Name), Commit: r.Commit}
		left.BeganEmpty = v.From == desired.FromNothing && r.Rules >= signing.RulesChanges
		// If the folder was renamed twice, the data is still under the first name.
		for _, l := range known {
			if l.Deployment == from && l.Volume == v.Name {
				left.From, left.DockerName = l.From, l.DockerName
			}
		}
		out = append(out, left)
	}
	return out
}

// settled reports whether l can be dropped from View.LeftVolumes, because the user no longer has to
// choose between the old data and an empty volume.
func (r Renaming) settled(l verified.LeftVolume) bool {
	if folderOf(r.After[l.Deployment]).IsZero() || !folderOf(r.After[l.From]).IsZero() {
		return true
	}
	d := r.New(l.Deployment)
	if d == nil {
		return false
	}
	v := d.Volume(l.Volume)
	if v != nil && l.BeganEmpty && v.From == desired.FromNothing {
		return false
	}
	if v != nil && v.FromEngine() != "" && l.CrossesEnvironments(r.Environments) {
		// An inherited x-jaco-from now refers to a volume of the new environment.
		return desired.BaseVolume(v.FromEngine()) == desired.BaseVolume(l.DockerName)
	}
	if v != nil && v.From == "" && v.Restores() && v.Restore.Volume == "" && v.Restore.Cluster == "" {
		return false // x-jaco-restore was carried over with the folder, but the backups have the old name
	}
	restoreOf := func(engine string) string { return strings.TrimPrefix(engine, desired.BaseVolume(engine)) }
	if v != nil && v.From == "" && v.Restores() && restoreOf(v.Engine) == restoreOf(l.DockerName) && r.Rules >= signing.RulesChanges {
		return false // a used x-jaco-restore of another volume's backup was carried over, and would run again
	}
	return v == nil || v.From != "" || v.Engine != ""
}

// folderOf returns the hash of a deployment's folder as it is on the git branch, whether approved
// or not. It returns zero if the branch has no such folder.
func folderOf(u signing.Unit) signing.Hash {
	if u.Since.IsZero() && u.Removed.IsZero() {
		return u.Tree
	}
	return u.Waits
}

// IsOnBranch reports whether the git branch has a deployment's folder.
func IsOnBranch(u signing.Unit) bool { return !folderOf(u).IsZero() }

// lastContent returns folderOf, or the approved content of a deployment whose removal waits.
func lastContent(u signing.Unit) signing.Hash { return cmp.Or(folderOf(u), u.Tree) }
