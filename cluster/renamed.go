package cluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Renaming finds renamed folders in what one claim changes. Git knows no renames, and
// a volume is named after its deployment: a database that was merely renamed would
// begin empty, while its data lies beside it.
type Renaming struct {
	// Before and After are the units of the accepted positions.
	Before, After map[string]signing.Unit
	// Old and New are what ran of a deployment before and what runs afterwards; nil
	// when that is nothing, or not known.
	Old, New func(deployment string) *desired.Deployment
	Commit   signing.Hash
}

// maxLeftVolumes bounds the list: the oldest are forgotten first.
const maxLeftVolumes = 1000

// Left is the list of left volumes behind the claim, from the one before it. A
// deployment that came and does not run yet may declare anything: it stands there
// with all that it could mean until it runs.
func (r Renaming) Left(known []LeftVolume) []LeftVolume {
	all := append(slices.Clone(known), r.found(known)...)
	all = slices.DeleteFunc(all, r.settled)
	return all[max(0, len(all)-maxLeftVolumes):]
}

// Keeps reports whether a volume that a deployment no longer declares must survive x-jaco-prune:
// its folder was renamed, or the file switches that name to or from other data.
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

// found lists each volume of a deployment that goes with the claim, for each that
// comes with it: for the one with the same content, or else for all that did not take
// the place of another.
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
		likely := gone[folderOf(r.After[deployment])]
		if likely == nil {
			likely = others
		}
		for _, from := range likely {
			if len(out) < maxLeftVolumes {
				out = append(out, r.volumesLeft(known, from, deployment)...)
			}
		}
	}
	return out
}

// volumesLeft lists the volumes of a deployment that went, for one that came.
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
		// It was renamed twice, and never had the data under its second name.
		for _, l := range known {
			if l.Deployment == from && l.Volume == v.Name {
				left.From, left.Engine = l.From, l.Engine
			}
		}
		out = append(out, left)
	}
	return out
}

// settled reports whether nobody has to be asked about a volume any more.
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
		return false // the restore line came along with the folder, and the backups have the old name
	}
	return v == nil || v.From != "" || v.Engine != ""
}

// folderOf is the content of a unit on the branch, approved or not; zero when it is
// not there.
func folderOf(u signing.Unit) signing.Hash {
	if u.Since.IsZero() {
		return u.Tree
	}
	return u.Waits
}

// missingFolders lists the deployments that one side has on the branch and the other
// has not, sorted.
func missingFolders(there, here map[string]signing.Unit) []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(there)) {
		if name != signing.ClusterUnit && !folderOf(there[name]).IsZero() && folderOf(here[name]).IsZero() {
			names = append(names, name)
		}
	}
	return names
}

// Advice returns the lines that resolve the wait, for the deployment's compose file.
func (l LeftVolume) Advice() string {
	return fmt.Sprintf("volume %s would begin empty, but the same commit removed deployment %s, which had a volume of that name; "+
		"below volumes.%s in deployments/%s/compose.yaml, write `%s` to go on with its data, or `x-jaco-from: %s` to begin empty",
		l.Volume, l.From, l.Volume, l.Deployment, TakeOverLine(l.Engine), desired.FromNothing)
}

// TakeOverLine returns the line with which a volume in a compose file takes over an existing volume.
func TakeOverLine(engine string) string {
	if from := desired.VolumeFrom(engine); from != "" {
		return "x-jaco-from: " + from
	}
	return "name: " + engine
}

// volumeOf is a volume of a deployment by its declared name, or nil.
func volumeOf(d *desired.Deployment, name string) *desired.Volume {
	i := slices.IndexFunc(d.Volumes, func(v desired.Volume) bool { return v.Name == name })
	if i < 0 {
		return nil
	}
	return &d.Volumes[i]
}
