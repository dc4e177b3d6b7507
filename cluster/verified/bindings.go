package verified

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Bindings holds the cluster.Binding of each volume that has data. It starts from the stored bindings, derives
// the missing ones from the other records, and applies what the replicas and the view have changed since.
type Bindings struct {
	view     *View
	now      time.Time
	statuses map[string]*cluster.DeploymentStatus
	byName   map[string]*boundVolume
	all      []*boundVolume  // sorted by Docker name
	declared map[string]bool // the Docker names that the branch declares
	written  map[string]bool // the Docker names to which a service of the branch writes
}

// boundVolume is the best copy of a volume, with the volume's up-to-date binding.
type boundVolume struct {
	cluster.Volume
	inUse bool // a replica that is not being stopped has started on it
}

// mountPoint is a volume as one service mounts it.
type mountPoint struct {
	deployment, service string
	VolumeUse
}

// NewBindings computes the bindings. The view must be as the node accepted it.
func NewBindings(view *View, s HoldState) *Bindings {
	b := &Bindings{
		view: view, now: s.Now, byName: map[string]*boundVolume{}, declared: map[string]bool{}, written: map[string]bool{},
		statuses: make(map[string]*cluster.DeploymentStatus, len(s.Statuses)),
	}
	for i := range s.Statuses {
		b.statuses[s.Statuses[i].Name] = &s.Statuses[i]
	}
	b.indexDeclared()
	b.load(s.Volumes)
	b.applyReplicas(s.Replicas, s.Volumes)
	for _, v := range b.all {
		b.applyView(v)
	}
	return b
}

// Of returns the binding of a Docker volume. It is zero if the volume has no data.
func (b *Bindings) Of(engine string) cluster.Binding {
	if v := b.byName[engine]; v != nil {
		return v.Binding
	}
	return cluster.Binding{}
}

// indexDeclared collects the volumes that stay in use. A deployment that only reads an external volume does
// not keep that volume in use.
func (b *Bindings) indexDeclared() {
	for _, a := range b.view.Deployments {
		if a.Desired == nil || a.Leaving || len(a.Desired.Volumes) == 0 {
			continue
		}
		for _, m := range mountPoints(a.Desired) {
			b.declared[m.DockerName] = b.declared[m.DockerName] || !m.External || !m.ReadOnly
			b.written[m.DockerName] = b.written[m.DockerName] || !m.ReadOnly
		}
	}
}

// mountPoints lists the named volumes of each service.
func mountPoints(d *desired.Deployment) (points []mountPoint) {
	for i := range d.Services {
		for _, u := range VolumesOf(d, &d.Services[i]) {
			points = append(points, mountPoint{d.Name, d.Services[i].Name, u})
		}
	}
	return points
}

// onBranch reports whether the newest revision of a deployment that stays keeps the volume in use. Readers keep only a volume
// that has never had a writer.
func (b *Bindings) onBranch(v *boundVolume) bool {
	if b.written[v.DockerName] {
		return true
	}
	a := b.view.Deployments[v.Deployment]
	stays := a != nil && !a.Leaving
	if !b.declared[v.DockerName] && (!stays || !v.DeclaredBy(a.Desired)) {
		return false
	}
	followsWriters := stays && !a.MayLeaveData()
	return !followsWriters || v.Binding.Writer == (cluster.Writer{}) || writesVolume(a.Desired, &v.Volume)
}

// running returns the revision of a deployment that has last worked, or nil.
func (b *Bindings) running(deployment string) *desired.Deployment {
	a, s := b.view.Deployments[deployment], b.statuses[deployment]
	switch {
	case a == nil || s == nil:
		return nil
	case a.Revision == s.Converged:
		return a.Desired
	}
	if target := a.RollbackTarget(withoutStarting(*s, a.Revision)); target != nil {
		return target.Desired
	}
	return nil
}

// load indexes the volumes that have data.
func (b *Bindings) load(records []cluster.Volume) {
	stored, hasSuccessor := map[string]cluster.Binding{}, map[string]bool{}
	for i := range records {
		if v := &records[i]; v.PinsService() && !v.HasData {
			hasSuccessor[v.DockerName] = true
		}
	}
	for i := range records {
		v := &records[i]
		if isPreviewVolume(v.DockerName) {
			continue
		}
		if v.Binding.State != "" && !v.Binding.Since.Before(stored[v.DockerName].Since) {
			stored[v.DockerName] = v.Binding
		}
		// A superseded copy counts, because no replica may have started on its successor yet.
		hasData := v.HasData && (v.PinsService() || v.FailingOver() || v.State == cluster.VolumeSuperseded && hasSuccessor[v.DockerName])
		if best := b.byName[v.DockerName]; hasData && (best == nil || represents(v, &best.Volume)) {
			b.byName[v.DockerName] = &boundVolume{Volume: *v}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.byName)) {
		b.all = append(b.all, b.byName[name])
	}
	for _, v := range b.all {
		if v.Binding = stored[v.DockerName]; v.Binding.State == "" {
			v.Binding = b.derive(v)
			b.deriveLines(v)
		}
	}
}

// derive returns the binding of a volume that has no stored binding. Releases before 0.5 stored none.
func (b *Bindings) derive(v *boundVolume) cluster.Binding {
	running, place := b.running(v.Deployment), v.mountPoint()
	isRecent := v.UsedAt.After(b.now.Add(-releasePeriod))
	for d := range b.view.Deployments[v.Deployment].Revisions() {
		isRecent = isRecent || v.DeclaredBy(d)
	}
	switch {
	case v.DeclaredBy(running):
		return cluster.Binding{State: cluster.BindingCurrent, Since: v.CreatedAt}
	case v.Found() && !v.Unnamed() && !slices.ContainsFunc(b.view.LeftVolumes, func(l LeftVolume) bool { return l.DockerName == v.DockerName }):
		return cluster.Binding{State: cluster.BindingOrphan, Since: v.UsedAt}
	case slices.ContainsFunc(b.all, func(o *boundVolume) bool { return o.UsedAt.After(v.UsedAt) && o.isAt(&place) && !o.Found() }):
		return cluster.Binding{State: cluster.BindingReplaced, Since: v.UsedAt}
	case running != nil && !isRecent:
		return cluster.Binding{State: cluster.BindingOrphan, Since: v.UsedAt}
	}
	return cluster.Binding{State: cluster.BindingCurrent, Since: v.CreatedAt, ReleasedAt: v.UsedAt}
}

// deriveLines sets the lines of a derived binding from the newest known revision that has run on the volume.
func (b *Bindings) deriveLines(v *boundVolume) {
	for d := range b.view.Deployments[v.Deployment].Revisions() {
		mayNotHaveRun := d == b.view.Deployments[v.Deployment].Desired && b.declared[v.DockerName]
		if v.DeclaredBy(d) && !mayNotHaveRun {
			v.setLines(d)
			return
		}
	}
	if slices.ContainsFunc(b.view.LeftVolumes, func(l LeftVolume) bool { return l.DockerName == v.DockerName && l.BeganEmpty }) {
		v.Binding.From = desired.FromNothing
	}
}

// mountPoint returns where the volume was mounted last.
func (v *boundVolume) mountPoint() mountPoint {
	return mountPoint{v.Deployment, v.Service, VolumeUse{DockerName: v.DockerName, Name: v.Name, Path: v.mountPath()}}
}

func (v *boundVolume) mountPath() string { return cmp.Or(v.Path, v.Target) }

// isAt reports whether the volume is a restore of the mounted volume or its original, has its name in the same
// deployment, or was mounted at the same path of the same service.
func (v *boundVolume) isAt(m *mountPoint) bool {
	samePath := v.Service == m.service && m.Path != "" && v.mountPath() == m.Path
	if v.Unnamed() && m.Name == "" { // the unnamed volumes of two slots
		return false
	}
	return v.Deployment == m.deployment && (v.Name == m.Name || samePath) || sameFamily(v.DockerName, m.DockerName)
}

// sameFamily reports whether two Docker volumes have the same desired.BaseVolume.
func sameFamily(a, b string) bool {
	// BaseVolume is slow, and removes nothing before the first dot.
	stemA, _, _ := strings.Cut(a, ".")
	stemB, _, _ := strings.Cut(b, ".")
	return stemA == stemB && desired.BaseVolume(a) == desired.BaseVolume(b)
}

// applyReplicas binds the volumes on which replicas have started, in the order of their creation.
func (b *Bindings) applyReplicas(replicas []cluster.Replica, records []cluster.Volume) {
	unnamed := map[string][]*cluster.Volume{} // by deployment
	for i := range records {
		if v := &records[i]; v.Unnamed() && v.PinsService() {
			unnamed[v.Deployment] = append(unnamed[v.Deployment], v)
		}
	}
	hasVolumes := map[string]bool{}
	for name, a := range b.view.Deployments {
		for d := range a.Revisions() {
			if !d.IsPreview() && (len(d.Volumes) > 0 || unnamed[name] != nil) {
				hasVolumes[name] = true
			}
		}
	}
	var started []*cluster.Replica
	for i := 0; i < len(replicas) && len(hasVolumes) > 0; i++ {
		if r := &replicas[i]; !r.StartedAt.IsZero() && hasVolumes[r.Deployment] {
			started = append(started, r)
		}
	}
	slices.SortFunc(started, func(x, y *cluster.Replica) int {
		return cmp.Or(x.CreatedAt.Compare(y.CreatedAt), cmp.Compare(x.Serial, y.Serial), cmp.Compare(x.ID, y.ID))
	})
	for _, r := range started {
		spec, a := b.view.Spec(r.Deployment, r.Service, r.SpecHash)
		if spec == nil || a.Desired.IsPreview() {
			continue
		}
		for _, u := range VolumesOf(a.Desired, spec) {
			if v := b.find(r, u, records); v != nil {
				b.bind(v, r, a.Desired, mountPoint{r.Deployment, r.Service, u})
			}
		}
		for _, record := range unnamed[r.Deployment] {
			v := b.byName[record.DockerName]
			if v != nil && record.Service == r.Service && record.Slot == r.Slot && record.Node == r.Node && !record.CoveredBy(spec) {
				b.bind(v, r, a.Desired, v.mountPoint())
			}
		}
	}
}

// find returns the volume that a started replica mounts. It adds the volume if its record does not show the start
// yet, or if the log has no volume records. It returns nil if the volume has lost its data since.
func (b *Bindings) find(r *cluster.Replica, u VolumeUse, records []cluster.Volume) *boundVolume {
	if v := b.byName[u.DockerName]; v != nil {
		return v
	}
	v := &boundVolume{Volume: cluster.Volume{
		Node: r.Node, DockerName: u.DockerName, Deployment: r.Deployment, Name: u.Name, Service: r.Service, State: cluster.VolumePresent,
		HasData: true, UsedAt: r.CreatedAt, Lineage: cluster.Lineage{Path: u.Path, Written: true},
	}}
	at := slices.IndexFunc(records, func(o cluster.Volume) bool { return o.Node == r.Node && o.DockerName == u.DockerName })
	if at < 0 && r.Phase.Final() || at >= 0 && !records[at].PinsService() {
		return nil
	}
	at, _ = slices.BinarySearchFunc(b.all, u.DockerName, func(o *boundVolume, name string) int { return cmp.Compare(o.DockerName, name) })
	b.byName[u.DockerName], b.all = v, slices.Insert(b.all, at, v)
	return v
}

// bind makes a volume current if a replica of revision d has started on it since its binding last changed.
func (b *Bindings) bind(v *boundVolume, r *cluster.Replica, d *desired.Deployment, at mountPoint) {
	v.inUse = v.inUse || !r.Phase.Final() && !r.Stop
	wasCurrent := v.Binding.State == cluster.BindingCurrent
	returned := !v.Binding.ReleasedAt.IsZero() && r.CreatedAt.After(v.Binding.ReleasedAt) && b.onBranch(v)
	if wasCurrent && !returned || !wasCurrent && !r.CreatedAt.After(v.Binding.Since) {
		return
	}
	v.Binding = cluster.Binding{State: cluster.BindingCurrent, Since: r.CreatedAt, Writer: v.Binding.Writer}
	v.setLines(d)
	for _, old := range b.replacedBy(&at, d, !wasCurrent) {
		old.Binding.State, old.Binding.Since, old.Binding.ReleasedAt = cluster.BindingReplaced, r.CreatedAt, time.Time{}
		if b.onBranch(old) { // a rollback has left it, and the newest revision still asks for it
			old.Binding.State = cluster.BindingOrphan
		}
	}
}

// replacedBy returns the current volumes that a mount of revision d takes the place of. If none was at the same
// place, a volume that is new to the deployment and has a request replaces the volume that the deployment released last.
func (b *Bindings) replacedBy(at *mountPoint, d *desired.Deployment, isNew bool) (replaced []*boundVolume) {
	var last *boundVolume
	for _, old := range b.all {
		switch {
		case old.Binding.State != cluster.BindingCurrent || old.DockerName == at.DockerName:
		case old.isAt(at) && !old.DeclaredBy(d):
			replaced = append(replaced, old)
		case old.Deployment == at.deployment && !old.DeclaredBy(d) && (last == nil || b.lastUse(old).After(b.lastUse(last))):
			last = old
		}
	}
	if replaced == nil && last != nil && isNew && at.Explicit {
		return []*boundVolume{last}
	}
	return replaced
}

// lastUse returns when a volume was last part of a deployment that ran.
func (b *Bindings) lastUse(v *boundVolume) time.Time {
	switch {
	case v.inUse:
		return b.now
	case v.Binding.State != cluster.BindingCurrent:
		return v.UsedAt
	case v.Binding.ReleasedAt.IsZero():
		return b.now
	}
	return v.Binding.ReleasedAt
}

// applyView records whether the branch has released a current volume, and the lines with which it runs.
func (b *Bindings) applyView(v *boundVolume) {
	if v.Binding.State != cluster.BindingCurrent {
		return
	}
	running := b.running(v.Deployment)
	runs := v.DeclaredBy(running)
	if runs {
		v.setLines(running)
	}
	switch onBranch := b.onBranch(v); {
	case onBranch && (v.inUse || runs):
		v.Binding.ReleasedAt = time.Time{}
	case !onBranch && v.Binding.ReleasedAt.IsZero():
		v.Binding.ReleasedAt = b.now
	}
}

// setLines copies the volume's x-jaco-from and `x-jaco-restore: none`, and its writer, from a revision to its binding.
func (v *boundVolume) setLines(d *desired.Deployment) {
	v.Binding.Writer = cmp.Or(writerOf(d, &v.Volume), v.Binding.Writer)
	for i := range d.Volumes {
		if declared := &d.Volumes[i]; declared.EngineName(d.Name) == v.DockerName {
			v.Binding.From, v.Binding.RestoreNone = declared.From, restoresNone(declared)
		}
	}
}

func restoresNone(v *desired.Volume) bool { return v.Restore != nil && v.Restore.Abandoned }

// represents reports whether the copy v describes its volume better than another copy. A service may start on any copy
// that JACO has never used, so an empty one counts.
func represents(v, other *cluster.Volume) bool {
	if v.Found() && other.Found() && v.Empty != other.Empty {
		return v.Empty
	}
	return cluster.CompareCopies(v, other) > 0
}
