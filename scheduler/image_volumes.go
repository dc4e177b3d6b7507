package scheduler

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// imageSwitch is an update that keeps the mounts with a service's data, but may change where the service looks for it.
// The service would start empty if the new image declares its VOLUME at another path, or if PGDATA changes.
type imageSwitch struct {
	deployment *desired.Deployment // has the spec to
	from, to   *desired.Service
	// mounts lists the named volumes and host paths that keep their target, and have no new entry in x-jaco-leave-data.
	mounts []verified.DataMount
	// sameData lists those mounts that also keep their storage. It is empty under rules that do not check PGDATA.
	sameData []verified.DataMount
}

// newImageSwitch describes the replacement of an old replica of s. The result has no mounts if there is nothing to check,
// as in a rollback. The parameter newest is the deployment's newest accepted revision.
func newImageSwitch(newest *verified.Accepted, s *service, old *cluster.Replica) imageSwitch {
	was := newest.WithSpec(old.Service, old.SpecHash)
	is := newest.Find(s.revisionOf(s.spec))
	isUpdate := was != nil && is != nil && isLater(is, was)
	if !isUpdate || is.SkipsImageCheck() {
		return imageSwitch{}
	}
	change := imageSwitch{deployment: is.Desired, from: was.Desired.Service(old.Service), to: s.spec}
	checksData := !is.MayChangeDataDirectory()
	changesData := checksData && dataDirectory(change.from, "") != dataDirectory(change.to, "")
	if s.spec.Job || !changesData && !verified.MayChangeImage(change.from, change.to) {
		return change
	}
	earlier := verified.DataMounts(was.Desired, change.from)
	for _, m := range verified.DataMounts(is.Desired, change.to) {
		keepsTarget := slices.ContainsFunc(earlier, func(o verified.DataMount) bool { return o.Target == m.Target })
		isConfirmed := slices.Contains(change.to.LeaveData, m.Target) && !slices.Contains(change.from.LeaveData, m.Target)
		if !keepsTarget || isConfirmed || m.Location() == "" {
			continue
		}
		change.mounts = append(change.mounts, m)
		keepsStorage := func(o verified.DataMount) bool { return o.Target == m.Target && o.Storage == m.Storage }
		if checksData && slices.ContainsFunc(earlier, keepsStorage) {
			change.sameData = append(change.sameData, m)
		}
	}
	return change
}

// dataDirectory returns the PGDATA of a service whose image has the given value, or "".
func dataDirectory(s *desired.Service, ofImage string) string {
	directory := cmp.Or(s.Container.Environment[desired.DataDirectoryVariable], ofImage)
	if directory == "" {
		return ""
	}
	return path.Clean(directory)
}

// directoryProblem describes a change of PGDATA by which the service would leave its data. It returns "" if there is
// none.
func (c imageSwitch) directoryProblem(declared liveness.ImageVolumes) string {
	was := dataDirectory(c.from, declared.OldData)
	is := dataDirectory(c.to, declared.NewData)
	if was == "" || was == is {
		return ""
	}
	for _, m := range slices.Backward(c.sameData) { // the mounts are sorted, so the innermost comes first
		if !desired.PathWithin(was, m.Target) {
			continue
		}
		return cluster.JoinReasons(
			fmt.Sprintf("%s would no longer be %s, where the database has its files in %s",
				desired.DataDirectoryVariable, was, m.Storage),
			fmt.Sprintf("to keep using them, set `%s: %s` in the service's environment",
				desired.DataDirectoryVariable, was),
			fmt.Sprintf("to leave them, add `%s: [%s]` %s",
				desired.LeaveDataField, m.Target, c.deployment.SettingsFile().ServicePlace(c.to.Name)),
			c.usedEntryNote(m.Target))
	}
	return ""
}

// usedEntryNote returns advice if x-jaco-leave-data already has a target, or else "". Each entry acts once.
func (c imageSwitch) usedEntryNote(target string) string {
	if !slices.Contains(c.from.LeaveData, target) {
		return ""
	}
	return fmt.Sprintf("the entry %s was used before, so first push the earlier version without it", target)
}

// volumeProblem describes the mounts that lose their VOLUME while an unmounted VOLUME appears. It returns "" if there
// are none.
func (c imageSwitch) volumeProblem(declared liveness.ImageVolumes) string {
	unmounted := slices.DeleteFunc(slices.Clone(declared.New), func(target string) bool {
		isMounted := slices.ContainsFunc(c.to.Container.Mounts, func(m desired.Mount) bool {
			return m.Target == target
		})
		return isMounted || slices.Contains(declared.Old, target)
	})
	var stranded []verified.DataMount
	for _, m := range c.mounts {
		// The VOLUME may have moved to a parent directory, as in PostgreSQL 18, or the data may have a second mount.
		staysInVolume := slices.ContainsFunc(verified.DataMounts(c.deployment, c.to), func(o verified.DataMount) bool {
			return o.Storage == m.Storage && isWithinAny(o.Target, declared.New)
		})
		if isWithinAny(m.Target, declared.Old) && !staysInVolume {
			stranded = append(stranded, m)
		}
	}
	if len(stranded) == 0 || len(unmounted) == 0 {
		return ""
	}
	return c.describe(stranded, unmounted)
}

func isWithinAny(target string, directories []string) bool {
	return slices.ContainsFunc(directories, func(dir string) bool { return desired.PathWithin(target, dir) })
}

// describe returns the facts and both remedies. Moving a mount needs x-jaco-leave-data too, because the DataGate holds it otherwise.
func (c imageSwitch) describe(stranded []verified.DataMount, unmounted []string) string {
	var places, targets, notes []string
	for _, m := range stranded {
		places = append(places, fmt.Sprintf("%s at %s", m.Storage, m.Target))
		targets = append(targets, m.Target)
		notes = append(notes, c.usedEntryNote(m.Target))
	}
	facts := fmt.Sprintf("image %s no longer declares a VOLUME for %s, and would get an empty volume at %s",
		desired.ShortImage(c.to.Container.Image), strings.Join(places, " and "), strings.Join(unmounted, " and "))
	move := fmt.Sprintf("if the image can read the data there, change the mount's target to %s, and add `%s: [%s]` %s",
		strings.Join(unmounted, " or "), desired.LeaveDataField, strings.Join(targets, ", "), c.deployment.SettingsFile().ServicePlace(c.to.Name))
	return cluster.JoinReasons(append([]string{facts, move, "to start with the empty volume, add only that line"}, notes...)...)
}

// volumeWait returns a reason to keep an old replica running until the VOLUME paths of the new image are known to fit its
// mounts, or else "". The result trouble is true if they do not fit.
func (ic *imageChecker) volumeWait(s *service, old *cluster.Replica) (why string, trouble bool) {
	if ic.in.Images == nil || old == nil {
		return "", false
	}
	change := newImageSwitch(ic.accepted.Deployments[s.key.Deployment], s, old)
	if len(change.mounts) == 0 {
		return "", false
	}
	if beat := ic.reports()[old.Node]; beat != nil && beat.Volumes[old.ID].SpecHash == s.spec.SpecHash {
		why = cmp.Or(change.volumeProblem(beat.Volumes[old.ID]), change.directoryProblem(beat.Volumes[old.ID]))
		return why, why != ""
	}
	if len(ic.fullNodes(s, old)) > 0 { // the node cannot pull the image, and the replica may be able to leave it
		return "", false
	}
	why, _ = ic.imageWait(s, old)
	return cmp.Or(why, "node "+old.Node+" is checking where the image keeps its data"), false
}

// volumeFailure returns a failure message if the new image of s does not fit the mounts of an old replica, or else "".
func (ic *imageChecker) volumeFailure(s *service) string {
	for i := range s.slots {
		if why, trouble := ic.volumeWait(s, s.slots[i].old); trouble {
			return fmt.Sprintf("slot %d was not updated: %s", s.slots[i].number, why)
		}
	}
	return ""
}
