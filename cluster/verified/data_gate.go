package verified

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// releasePeriod is how long a released volume holds new deployments.
const releasePeriod = 24 * time.Hour

// DataGate decides whether a revision may start on the volumes that it declares. The scheduler, the agent, the
// plan and status all use it. It has two rules:
//
//   - Leaving data needs a request. A revision is held if it starts to use a volume that is not current, while
//     a current volume is released. See DataGate.released.
//   - A request acts once. An x-jaco-from or x-jaco-restore line that a released volume already had is no
//     request. See DataGate.isRequest.
//
// The gate can only veto the volume that the signed files select.
type DataGate struct {
	*Bindings
	witness   *Witness
	hostPaths []cluster.HostPath
	// families caches the desired.BaseVolume of each declared volume.
	families map[string]bool
}

// NewDataGate returns the gate for the view of a Witness, which must be as the node accepted it.
func NewDataGate(w *Witness, s DataState) *DataGate {
	return &DataGate{Bindings: NewBindings(w.View, s), witness: w, hostPaths: s.HostPaths}
}

// DataHold is the reason why the newest revision of a deployment must not start.
type DataHold struct {
	// Volumes has the verdict on each volume that lacks a request, in the order of the services.
	Volumes []HeldVolume
	// Awaits lists the released Docker volumes and host paths, sorted.
	Awaits []string
	// Sources lists the other deployments that release one of those volumes in the same change. They keep
	// running their previous revision.
	Sources []string
}

// HeldVolume is a volume on which no replica may start.
type HeldVolume struct {
	// DockerName is "" if the service would start on a host path.
	DockerName string
	// Service is the first service that mounts the volume. It is "" if the approval of another deployment may end the hold.
	Service string
	Verdict Verdict
}

// Verdicts returns the verdict on each volume. The receiver may be nil.
func (h *DataHold) Verdicts() (verdicts []Verdict) {
	for i := 0; h != nil && i < len(h.Volumes); i++ {
		verdicts = append(verdicts, h.Volumes[i].Verdict)
	}
	return verdicts
}

// String returns the verdicts as one message.
func (h *DataHold) String() string {
	var texts []string
	for _, v := range h.Verdicts() {
		texts = append(texts, v.String())
	}
	return cluster.JoinReasons(texts...)
}

// Holds reports whether a Docker volume lacks a request. The receiver may be nil.
func (h *DataHold) Holds(engine string) bool {
	return h != nil && slices.ContainsFunc(h.Volumes, func(v HeldVolume) bool { return v.DockerName == engine })
}

// candidate is a released volume that a new volume may be meant to continue.
type candidate struct {
	*boundVolume
	sameChange bool
	// undecided is set if the volume is still declared, but the same commit changes its deployment, and that
	// change is invalid or not approved yet.
	undecided bool
}

// Check returns the hold on the newest revision of a deployment, or nil if the revision may start. A converged
// revision is not checked again.
func (g *DataGate) Check(deployment string) *DataHold {
	a := g.view.Deployments[deployment]
	if a == nil || a.Desired == nil || len(a.Desired.Volumes)+len(g.all) == 0 || g.status(deployment).Converged == a.Revision {
		return nil
	}
	running := g.running(deployment)
	hold := g.checkNewPaths(running, a.Desired)
	for _, m := range mountPoints(a.Desired) {
		own, declared := g.byName[m.DockerName], a.Desired.Volume(m.Name)
		switch {
		case hold.Holds(m.DockerName), declared == nil, own != nil && own.inUse:
			continue
		case declared.Options["device"] != "": // the compose file shows where the data is, as for a host path
			continue
		case own == nil && (&cluster.Volume{DockerName: m.DockerName}).DeclaredBy(running): // declared earlier, but never used
			continue
		}
		if path := g.releasedPath(running, declared, &m); path != nil && own == nil {
			hold.Volumes, hold.Awaits = append(hold.Volumes, HeldVolume{m.DockerName, m.service, pathVerdict(a.Desired, declared, path)}), append(hold.Awaits, path.Path)
			continue
		}
		released := g.released(a, &m, own)
		if len(released) == 0 || g.isRequest(a, declared, own, released) {
			continue
		}
		held := HeldVolume{m.DockerName, m.service, g.verdict(a, declared, own, released)}
		if released[0].undecided {
			held.Service = ""
		}
		hold.Volumes = append(hold.Volumes, held)
		for _, c := range released {
			hold.Awaits = append(hold.Awaits, c.DockerName)
			isHeld := slices.Contains(g.status(c.Deployment).Awaits, c.DockerName)
			if (c.sameChange || isHeld) && !c.undecided && c.Deployment != deployment {
				hold.Sources = append(hold.Sources, c.Deployment)
			}
		}
	}
	if len(hold.Volumes) == 0 {
		return nil
	}
	slices.Sort(hold.Awaits)
	slices.Sort(hold.Sources)
	hold.Awaits, hold.Sources = slices.Compact(hold.Awaits), slices.Compact(hold.Sources)
	return hold
}

func (g *DataGate) status(deployment string) cluster.DeploymentStatus {
	if s := g.statuses[deployment]; s != nil {
		return *s
	}
	return cluster.DeploymentStatus{}
}

// released returns the volumes that go out of use while revision a mounts m, the most likely predecessor first.
// The parameter own is the data of m, or nil. These volumes count:
//   - the volumes of the same deployment;
//   - the volumes that another deployment releases in the same change;
//   - for a new deployment, the volumes that were released at most releasePeriod before it.
func (g *DataGate) released(a *Accepted, m *mountPoint, own *boundVolume) (found []candidate) {
	status, running := g.status(a.Name), g.running(a.Name)
	for _, v := range g.all {
		c := candidate{boundVolume: v}
		if g.onBranch(v) {
			if c.undecided = own == nil && g.mayBeReleased(a, m, v); c.undecided {
				found = append(found, c)
			}
			continue
		}
		isCurrent := v.inUse || v.Binding.State == cluster.BindingCurrent
		switch {
		case v.DockerName == m.DockerName || !g.isNewer(v, own, m):
		case g.HasSuccessor(v.DockerName) && !sameFamily(v.DockerName, m.DockerName): // another volume restores it
		case v.isAt(m):
			if isCurrent || v.Binding.State == cluster.BindingOrphan && !v.Found() {
				found = append(found, candidate{boundVolume: v, sameChange: g.sameChange(a, v)})
			}
		case !isCurrent:
		case v.Deployment == a.Name || !v.Unnamed() && v.DeclaredBy(running):
			found = append(found, c)
		case v.Unnamed() || !MayShareData(g.view.Environments, a.Name, v.Deployment):
		default:
			c.sameChange = g.sameChange(a, v)
			if c.sameChange || slices.Contains(status.Awaits, v.DockerName) || status.Converged.IsZero() && g.releasedShortlyBefore(a, v) {
				found = append(found, c)
			}
		}
	}
	slices.SortStableFunc(found, func(x, y candidate) int { return g.compare(a, m, y, x) })
	return found
}

// HasSuccessor reports whether the branch declares a Docker volume, its original or one of its restores.
func (g *DataGate) HasSuccessor(engine string) bool {
	if g.families == nil {
		g.families = map[string]bool{}
		for name, declared := range g.declared {
			base := desired.BaseVolume(name)
			g.families[base] = g.families[base] || declared
		}
	}
	return g.families[desired.BaseVolume(engine)]
}

// isNewer reports whether volume v may have later writes than own, which is the volume that m mounts. For example,
// a service used volume a, then b, and a revert returns it to a. Then b is newer. If the mounted volume has no data,
// own is nil, and every volume is newer.
func (g *DataGate) isNewer(v, own *boundVolume, m *mountPoint) bool {
	switch {
	case own == nil:
		return true
	case own.Binding.State != cluster.BindingCurrent:
		return v.inUse || v.UsedAt.After(own.UsedAt)
	case own.Binding.ReleasedAt.IsZero():
		return false
	}
	return !v.Binding.Since.Before(own.Binding.ReleasedAt) || v.isAt(m) && g.lastUse(v).After(own.Binding.ReleasedAt)
}

// MayShareData reports whether a deployment could be meant to continue the data of another deployment. Only the
// environments of one folder connect the cluster's first environment, which is production, to the others.
func MayShareData(environments []string, deployment, other string) bool {
	folder, environment := signing.SplitUnitName(environments, deployment)
	otherFolder, otherEnvironment := signing.SplitUnitName(environments, other)
	return environment == otherEnvironment || folder == otherFolder || folder != deployment && otherFolder != other
}

// releasedShortlyBefore reports whether v was released at most releasePeriod before the first known revision of a.
func (g *DataGate) releasedShortlyBefore(a *Accepted, v *boundVolume) bool {
	added := g.now
	for ; a != nil; a = a.Previous {
		if !a.RequestedAt.IsZero() && a.RequestedAt.Before(added) {
			added = a.RequestedAt
		}
	}
	return v.Binding.ReleasedAt.After(added.Add(-releasePeriod))
}

// sameChange reports whether another deployment has released v together with a revision of a that has not converged.
// For example, one commit removes a database and its volume from deployment shop, and adds the database to
// deployment db. For db, the old volume is then part of the same change.
func (g *DataGate) sameChange(a *Accepted, v *boundVolume) bool {
	if slices.Contains(g.status(v.Deployment).Awaits, v.DockerName) && slices.Contains(g.status(a.Name).Awaits, v.DockerName) {
		return true
	}
	if slices.ContainsFunc(g.view.LeftVolumes, func(l LeftVolume) bool {
		return l.Deployment == a.Name && (l.From == v.Deployment || l.DockerName == v.DockerName)
	}) {
		return true
	}
	for r := g.view.Deployments[v.Deployment]; r != nil && r.Previous != nil; r = r.Previous {
		releases := !v.DeclaredBy(r.Desired) && v.DeclaredBy(r.Previous.Desired)
		isTogether := g.hasOpenRevision(a, func(own *Accepted) bool { return own.Revision == r.Revision || own.Claim == r.Claim })
		if releases || isTogether && v.inUse { // a volume stays in use if the revision that released it was rolled back
			return isTogether
		}
	}
	return false
}

// hasOpenRevision reports whether a revision since the last converged revision matches.
func (g *DataGate) hasOpenRevision(a *Accepted, matches func(*Accepted) bool) bool {
	for converged := g.status(a.Name).Converged; a != nil && a.Revision != converged; a = a.Previous {
		if matches(a) {
			return true
		}
	}
	return false
}

// mayBeReleased reports whether the commit that adds m may also remove v, in a change that this node cannot compile
// yet. A missing approval must not hold unrelated deployments, so v has to look like m.
func (g *DataGate) mayBeReleased(a *Accepted, m *mountPoint, v *boundVolume) bool {
	other := g.view.Deployments[v.Deployment]
	looksAlike := v.Path == m.Path && v.Service == m.service
	if other == nil || v.Deployment == a.Name || !looksAlike || !MayShareData(g.view.Environments, a.Name, v.Deployment) {
		return false
	}
	folder, _ := g.view.Locate(a.Name)
	if otherFolder, _ := g.view.Locate(v.Deployment); folder == otherFolder { // a shared file changes all environments
		return false
	}
	return g.hasOpenRevision(a, func(own *Accepted) bool {
		return other.Invalid != nil && other.Invalid.Revision == own.Revision ||
			slices.ContainsFunc(g.view.Pending, func(p signing.Pending) bool { return p.Unit == v.Deployment && p.Revision == own.Revision })
	})
}

// compare orders two candidates for the mount m of revision a. The more likely predecessor is greater. Among the
// volumes that fit the mount, that is the volume that was in use last.
func (g *DataGate) compare(a *Accepted, m *mountPoint, x, y candidate) int {
	fits := func(c candidate) int {
		return count(c.isAt(m) || c.mountPath() == m.Path || c.Service == m.service && c.Name == m.Name)
	}
	isOfThisChange := func(c candidate) int { return count(c.sameChange || c.inUse && c.Deployment == a.Name) }
	return cmp.Or(
		cmp.Compare(count(!x.undecided), count(!y.undecided)),
		cmp.Compare(fits(x), fits(y)),
		cmp.Compare(isOfThisChange(x), isOfThisChange(y)),
		g.lastUse(x.boundVolume).Compare(g.lastUse(y.boundVolume)),
		cmp.Compare(g.resemblance(a, m, x), g.resemblance(a, m, y)),
		x.Binding.Since.Compare(y.Binding.Since),
	)
}

// resemblance counts the names that a candidate has in common with the mount m of revision a.
func (g *DataGate) resemblance(a *Accepted, m *mountPoint, c candidate) int {
	folder, environment := g.view.Locate(a.Name)
	itsFolder, itsEnvironment := g.view.Locate(c.Deployment)
	sameImage := false
	for d := range g.view.Deployments[c.Deployment].Revisions() {
		s := d.Service(c.Service)
		sameImage = sameImage || s != nil && s.Container.Image == a.Desired.Service(m.service).Container.Image
	}
	return count(c.isAt(m), c.Service == m.service, c.Name == m.Name, environment == itsEnvironment, sameImage,
		strings.Contains(folder, itsFolder) || strings.Contains(itsFolder, folder))
}

// count returns the number of conditions that hold.
func count(conditions ...bool) (n int) {
	for _, holds := range conditions {
		if holds {
			n++
		}
	}
	return n
}

// isRequest reports whether the lines of a volume ask to leave the released volumes. The parameter own is the
// volume's data, or nil.
func (g *DataGate) isRequest(a *Accepted, v *desired.Volume, own *boundVolume, released []candidate) bool {
	engine := v.EngineName(a.Name)
	anyHas := func(line func(candidate) bool) bool { return slices.ContainsFunc(released, line) }
	if restoresNone(v) && own != nil && g.isNewRestoreNone(a, v, released) {
		return true
	}
	hasLaterRestore := engine == desired.BaseVolume(engine) && anyHas(func(c candidate) bool { return sameFamily(c.DockerName, engine) })
	switch {
	case own != nil && hasLaterRestore:
		return false
	case own != nil && own.Binding.State != cluster.BindingOrphan:
		return v.FromEngine() != "" && !v.Restores() && v.From != own.Binding.From
	case v.Restores() && own != nil && !own.Found() && v.Restore.At.IsZero(): // the volume has what was latest then
		return false
	case v.Restores() && own == nil && released[0].inUse && g.witness.usedRestoreLine(a.Name, v):
		return false
	case v.From == desired.FromNothing && g.isNewFrom(a, v, released):
		return true
	case v.Restores():
		wasInOldFolder := slices.ContainsFunc(g.view.LeftVolumes, func(l LeftVolume) bool {
			return l.Deployment == a.Name && l.DockerName != engine && RestoreSuffix(l.DockerName) == RestoreSuffix(engine)
		})
		return !wasInOldFolder && !anyHas(func(c candidate) bool { return RestoreSuffix(c.DockerName) == RestoreSuffix(engine) })
	case v.FromEngine() != "":
		hasRecords := g.witness.Format >= cluster.FormatRelease2
		return own != nil || !hasRecords || g.witness.mayHaveBackups(a.Name, v, !hasLaterRestore)
	}
	return v.Engine != "" || v.CopiesPath() && (g.isNewFrom(a, v, released) || writesFromPath(g.running(a.Name), v))
}

// isNewFrom reports whether the volume's x-jaco-from was written for this change.
func (g *DataGate) isNewFrom(a *Accepted, v *desired.Volume, released []candidate) bool {
	return !slices.ContainsFunc(released, func(c candidate) bool { return c.Binding.From == v.From }) ||
		g.wasEdited(a, v, func(earlier *desired.Volume) bool { return earlier.From != v.From })
}

// isNewRestoreNone reports whether the volume's `x-jaco-restore: none` was written for this change.
func (g *DataGate) isNewRestoreNone(a *Accepted, v *desired.Volume, released []candidate) bool {
	return !slices.ContainsFunc(released, func(c candidate) bool { return c.Binding.RestoreNone }) ||
		g.wasEdited(a, v, func(earlier *desired.Volume) bool { return !restoresNone(earlier) })
}

// wasEdited reports whether an earlier revision has selected the same volume with a different line, and never started.
// That lets a user repeat the value none.
func (g *DataGate) wasEdited(a *Accepted, v *desired.Volume, differs func(*desired.Volume) bool) bool {
	own := g.byName[v.EngineName(a.Name)]
	return g.hasOpenRevision(a, func(earlier *Accepted) bool {
		o := earlier.VolumeOf(v.EngineName(a.Name))
		return o != nil && differs(o) && (own == nil || earlier.RequestedAt.After(own.UsedAt))
	})
}

// RestoreSuffix returns the part of a Docker name that identifies the x-jaco-restore line, or "".
func RestoreSuffix(engine string) string { return engine[len(desired.BaseVolume(engine)):] }

// usedRestoreLine reports whether a commit since the last recovery has returned to an x-jaco-restore line that was
// used before, and whose volume is gone.
func (w *Witness) usedRestoreLine(deployment string, v *desired.Volume) bool {
	name, engine := cluster.DataName{Deployment: deployment, Volume: v.Name}, v.EngineName(deployment)
	exists := slices.ContainsFunc(w.Volumes, func(o cluster.Volume) bool { return o.DockerName == engine && o.GivenUp.IsZero() })
	record := w.record(name)
	return !exists && !w.Predates(name) && w.wasRestored(&record, engine)
}

// mayHaveBackups reports whether the data that x-jaco-from names, and that no node has, may be in the target. Objection
// then decides. The parameter listed also accepts a recorded backup as evidence.
func (w *Witness) mayHaveBackups(deployment string, v *desired.Volume, listed bool) bool {
	name := cluster.DataName{Deployment: deployment, Volume: v.Name}
	record := w.record(name)
	return v.Backup != nil && (w.Predates(name) || listed && slices.ContainsFunc(w.ownEntries(&record), func(e cluster.BackupEntry) bool {
		return e.DockerName == v.EngineName(deployment)
	}))
}
