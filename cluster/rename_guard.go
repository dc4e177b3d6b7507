package cluster

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Renaming detects deployment folders that a claim renames. Git does not record renames, and
// volumes are named after their deployment. Without this check, a renamed database would start with
// an empty volume while its data remains under the old name.
type Renaming struct {
	// Before and After hold the approval state of each deployment folder (and of cluster.yaml)
	// before and after the claim.
	Before, After map[string]signing.Unit
	// Old and New return a deployment's definition before and after the claim. They return nil if
	// the deployment does not run or its definition is unknown.
	Old, New func(deployment string) *desired.Deployment
	Commit   signing.Hash
	// Environments lists the cluster's environments. A rename stays within one environment.
	Environments []string
}

// maxLeftVolumes limits View.LeftVolumes. The oldest entries are dropped first.
const maxLeftVolumes = 1000

// Left returns the new value of View.LeftVolumes after the claim. The parameter known is the
// previous value. A new deployment that does not run yet could declare any volume, so all its
// candidate volumes stay listed until it runs.
func (r Renaming) Left(known []LeftVolume) []LeftVolume {
	all := append(slices.Clone(known), r.found(known)...)
	all = slices.DeleteFunc(all, r.settled)
	return all[max(0, len(all)-maxLeftVolumes):]
}

// Keeps reports whether a volume that a deployment no longer uses must be kept despite
// x-jaco-prune. There are two such cases:
//   - The deployment's folder may have been renamed.
//   - The compose file still declares the volume's name, and sets x-jaco-from or x-jaco-restore on
//     it either before or after the claim.
func (r Renaming) Keeps(known []LeftVolume, deployment, volume string) bool {
	switches := func(d *desired.Deployment) bool {
		v := volumeOf(d, volume)
		return v != nil && (v.From != "" || v.Restore != nil)
	}
	if d, old := r.New(deployment), r.Old(deployment); d != nil && volumeOf(d, volume) != nil && (switches(d) || old != nil && switches(old)) {
		return true
	}
	mayDeclare := func(name, volume string) bool { return r.New(name) == nil || volumeOf(r.New(name), volume) != nil }
	if went := missingFolders(r.Before, r.After); slices.Contains(went, deployment) {
		came := missingFolders(r.After, r.Before)
		return slices.ContainsFunc(came, func(name string) bool { return mayDeclare(name, volume) })
	}
	return slices.ContainsFunc(known, func(l LeftVolume) bool {
		return l.From == deployment && l.Volume == volume && mayDeclare(l.Deployment, l.Volume)
	})
}

// found returns the volumes that renames in this claim may leave behind. For each added deployment,
// it lists the volumes of every removed deployment that could be its former name.
//
// A removed folder with identical content is taken as the former name. Without such a match, every
// removed folder is a candidate, except folders that are identical to another added folder.
func (r Renaming) found(known []LeftVolume) []LeftVolume {
	went, came := missingFolders(r.Before, r.After), missingFolders(r.After, r.Before)
	gone, moved := map[signing.Hash][]string{}, map[signing.Hash]bool{}
	for _, name := range went {
		gone[folderOf(r.Before[name])] = append(gone[folderOf(r.Before[name])], name)
	}
	for _, name := range came {
		moved[folderOf(r.After[name])] = true
	}
	others := slices.DeleteFunc(slices.Clone(went), func(name string) bool { return moved[folderOf(r.Before[name])] })
	var out []LeftVolume
	for _, deployment := range came {
		likely := r.inEnvironmentOf(deployment, gone[folderOf(r.After[deployment])])
		if len(likely) == 0 {
			likely = r.inEnvironmentOf(deployment, others)
		}
		for _, from := range likely {
			if len(out) < maxLeftVolumes {
				out = append(out, r.volumesLeft(known, from, deployment)...)
			}
		}
	}
	return out
}

// inEnvironmentOf returns the names that are in the same environment as a deployment.
func (r Renaming) inEnvironmentOf(deployment string, names []string) []string {
	_, want := signing.SplitUnitName(r.Environments, deployment)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, environment := signing.SplitUnitName(r.Environments, name)
		return environment != want
	})
}

// volumesLeft returns one LeftVolume for each non-external volume of a removed deployment. The
// parameter from names the removed deployment, and deployment names the added deployment that may
// be its new name.
func (r Renaming) volumesLeft(known []LeftVolume, from, deployment string) []LeftVolume {
	old := r.Old(from)
	if old == nil {
		return nil
	}
	var out []LeftVolume
	for _, v := range old.Volumes {
		if v.External {
			continue
		}
		left := LeftVolume{Deployment: deployment, Volume: v.Name, From: from, Engine: old.EngineVolume(v.Name), Commit: r.Commit}
		// If the folder was renamed twice, the data is still under the first name.
		for _, l := range known {
			if l.Deployment == from && l.Volume == v.Name {
				left.From, left.Engine = l.From, l.Engine
			}
		}
		out = append(out, left)
	}
	return out
}

// settled reports whether l can be dropped from View.LeftVolumes, because the user no longer has to
// choose between the old data and an empty volume.
func (r Renaming) settled(l LeftVolume) bool {
	if folderOf(r.After[l.Deployment]).IsZero() || !folderOf(r.After[l.From]).IsZero() {
		return true
	}
	d := r.New(l.Deployment)
	if d == nil {
		return false
	}
	v := volumeOf(d, l.Volume)
	if v != nil && v.From == "" && v.Restores() && v.Restore.Volume == "" && v.Restore.Cluster == "" {
		return false // x-jaco-restore was carried over with the folder, but the backups have the old name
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

// missingFolders returns the sorted names of the deployments that have a folder in the first map
// but not in the second.
func missingFolders(there, here map[string]signing.Unit) []string {
	var names []string
	for name, unit := range there {
		if name != signing.ClusterUnit && !folderOf(unit).IsZero() && folderOf(here[name]).IsZero() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Advice explains why the volume is blocked, and which line in the deployment's compose file
// unblocks it. The parameter lists the cluster's environments.
func (l LeftVolume) Advice(environments []string) string {
	file, line := TakeOverAdvice(environments, l.Deployment, l.Engine)
	return fmt.Sprintf("volume %s would start empty, but the same commit removed deployment %s, which had a volume of that name; "+
		"under volumes.%s in %s, add `%s` to keep the data, or `x-jaco-from: %s` to start empty",
		l.Volume, l.From, l.Volume, file, line, desired.FromNothing)
}

// TakeOverLine returns the line with which a volume in a compose file takes over an existing volume.
func TakeOverLine(engine string) string {
	if from := desired.VolumeFrom(engine); from != "" {
		return "x-jaco-from: " + from
	}
	return "name: " + engine
}

// volumeOf returns the deployment's volume with the given declared name, or nil.
func volumeOf(d *desired.Deployment, name string) *desired.Volume {
	i := slices.IndexFunc(d.Volumes, func(v desired.Volume) bool { return v.Name == name })
	if i < 0 {
		return nil
	}
	return &d.Volumes[i]
}
