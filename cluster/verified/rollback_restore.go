package verified

import (
	"errors"
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// No rollback goes back across a restore. The release before the restore may have damaged the data, and would damage
// the restored data too. A tag is refused. For an automatic rollback, see endangersRestore.

// ErrAcrossRestore is returned for a release from before a restore. Its text includes the remedy.
var ErrAcrossRestore = errors.New("a volume was restored after that release, which could damage the restored data " +
	"again; push a fix instead, and keep x-jaco-restore")

// CrossesRestore reports whether the revision in force, or a release after the given release, has restored a volume.
func (r *Rollbacks) CrossesRestore(release signing.Hash) bool {
	a := r.View.Deployments[r.Status.Name]
	all := a.releases(r.Status)
	at := slices.Index(commitsOf(all), release)
	return at >= 0 && slices.ContainsFunc(append(all[:at:at], r.running()), func(later *Accepted) bool {
		return len(RestoredVolumes(all[at].Desired, later.Desired)) > 0
	})
}

// RestoredVolumes returns the Docker names of the volumes that the revision "is" restores in place of data of the
// earlier revision "was".
func RestoredVolumes(was, is *desired.Deployment) (names []string) {
	for _, v := range is.Volumes {
		name := is.EngineVolume(v.Name)
		if !v.Restores() || was.EngineVolume(v.Name) == name {
			continue
		}
		switchesTo := func(s Switch) bool { return s.To.Volume == name && s.From.Volume != name }
		if was.Volume(v.Name) != nil || slices.ContainsFunc(Switches(was, is), switchesTo) {
			names = append(names, name)
		}
	}
	return names
}

// endangersRestore reports whether old, a service of the older revision, must not return while kept, a service of the
// newer revision, stays on a restored volume. That holds for a version that the newer revision has reverted or
// removed. Any other service returns, because its new version may be the cause of the rollback.
func endangersRestore(old *desired.Service, older *Accepted, kept *desired.Service, newer *Accepted) bool {
	if newer.mayRollBackAcrossRestore() || newer.HasSpec(old.Name, old.SpecHash) {
		return false
	}
	restored := RestoredVolumes(older.Desired, newer.Desired)
	isRestored := func(u VolumeUse) bool { return slices.Contains(restored, u.DockerName) }
	if !slices.ContainsFunc(WrittenVolumes(newer.Desired, kept), isRestored) {
		return false
	}
	next := newer.Desired.Service(old.Name)
	return next == nil || older.Previous.WithSpec(old.Name, next.SpecHash) != nil
}
