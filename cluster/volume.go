package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Volume records one copy of a volume on the engine of one node. The record determines where the
// services that use the volume must run. It is kept as long as the data may exist, even after those
// services are removed.
type Volume struct {
	Node       string
	DockerName string // the volume's name on the engine
	// Deployment is the deployment that declared the volume, and Name is the volume's name in the
	// compose file. Both are "" for a volume that JACO did not create. An unnamed volume has a
	// Deployment but no Name.
	Deployment string
	Name       string
	// Service and Slot identify the volume's last user.
	Service string
	Slot    int
	// Target is where an unnamed volume is mounted.
	Target string

	State     VolumeState
	Since     time.Time // when State last changed
	CreatedAt time.Time // when the record was created
	UsedAt    time.Time // when a replica last began or stopped using it; zero if none has since CreatedAt
	Size      int64     // bytes at the last measurement; 0 before the first
	// HasData is true if a replica has run on the volume, or the volume was found on its node.
	// Otherwise the volume is empty.
	HasData bool
	// Empty is true if the node's last check found no file in the volume. The
	// check can be a minute old, so it may hold a change, but must never permit one.
	Empty bool
	// GivenUp is the commit whose Give-Up trailer discarded the data, or zero. No replica starts on
	// a discarded copy, and no service waits for it.
	GivenUp signing.Hash
	// GiveUpIndex is the raft index up to which Give-Up commit trailers have been handled for this
	// volume. A trailer in a claim at or before that index does not discard the volume's current
	// content.
	GiveUpIndex uint64
	// Fenced is true if the node has promised to stop the volume's writers when it loses contact
	// with the cluster (ReportFencing).
	Fenced bool
	VolumeCopy
	Lineage
	Binding Binding
	Backing Backing

	CreateIndex uint64
	ModifyIndex uint64
}

// VolumeState is the state of a volume on its node's engine.
type VolumeState string

// The states of a volume.
const (
	// VolumePlanned is a volume that will be created for the first replica that uses it. It holds
	// no data. The replica starts only after the state has changed to VolumePresent.
	VolumePlanned VolumeState = "planned"
	VolumePresent VolumeState = "held"    // the volume exists on the engine
	VolumeMissing VolumeState = "missing" // the volume has disappeared from the engine
	// VolumeCopying is an incomplete copy, on which no replica starts. If the copy was abandoned,
	// its Source is empty.
	VolumeCopying VolumeState = "copying"
	// VolumeSuperseded is the old copy that remains after the data was moved to another node, or
	// restored there from a backup.
	VolumeSuperseded VolumeState = "superseded"
)

// PinsService reports whether a service that declares the volume has to run where this copy is.
func (v *Volume) PinsService() bool {
	return (v.State == VolumePresent || v.State == VolumeMissing) && v.GivenUp.IsZero() && !v.FailingOver()
}

// FailingOver reports whether this copy's node was lost and a backup is being restored on another
// node. No replica starts on this copy during the restore. If the restore succeeds, this copy is
// superseded. If the lost node returns first, this copy is used again.
func (v *Volume) FailingOver() bool { return v.Step == CopyLost }

// IsCopy reports whether the volume is an incomplete or superseded copy.
func (v *Volume) IsCopy() bool { return v.State == VolumeCopying || v.State == VolumeSuperseded }

// Unnamed reports whether the volume has no name in a compose file. Such a volume belongs to one
// mount path in one slot of a service.
func (v *Volume) Unnamed() bool { return v.Target != "" }

// CoveredBy reports whether a service mounts something else at the path of an unnamed volume.
func (v *Volume) CoveredBy(s *desired.Service) bool {
	return slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool {
		return m.Target == v.Target && (m.Kind != desired.VolumeMount || m.Volume != "")
	})
}

// VolumeKey returns a volume's key in its table and in Expectation.
func VolumeKey(node, engine string) string { return node + "/" + engine }

// Inventory records that a node has reported all its volumes since it joined. From then on, a
// volume that has no Volume record is known not to exist on that node.
type Inventory struct {
	Node string
	At   time.Time

	ModifyIndex uint64
}

// Limits on a node's volume reports.
const (
	MaxVolumeReports = 16384 // per command; a complete report must fit in one command
	maxVolumeName    = 255
	maxVolumeTarget  = 4096
)

// KindReportVolumes is the kind of ReportVolumes.
const KindReportVolumes CommandKind = "volumes-reported"

// ReportVolumes reports the volumes on a node's Docker Engine. A reported volume in the state
// VolumeMissing returns to VolumePresent. If Complete is set, a volume in the state VolumePresent that is
// not reported changes to VolumeMissing.
//
// Apply returns ErrInvalid for an invalid name or more than MaxVolumeReports volumes. It returns
// ErrConflict if the node is not a member.
type ReportVolumes struct {
	Node     string
	Volumes  []VolumeReport
	Complete bool
	// Removed lists the engine names of volumes that the node removed as instructed by a signed
	// commit. Their records are deleted.
	Removed []string
	// Paths holds checks of host paths. Complete does not apply to them.
	Paths []PathReport
}

// VolumeReport describes one volume of a node. Deployment, Name, Service, Slot and Target have the
// same meaning as in Volume, and come from the volume's labels.
type VolumeReport struct {
	DockerName string
	Deployment string
	Name       string
	Service    string
	Slot       int
	Target     string
	Size       int64 // 0 if not measured
	// Generation is the copy's generation (see VolumeCopy), and Partial is true if the copy is
	// incomplete.
	Generation uint64
	Partial    bool
	// Restored is set for a volume that a failover restored; see VolumeCopy.
	Restored time.Time
	// Parent and AsOf are the name and time of the backup that the volume was just restored
	// from.
	Parent string
	AsOf   time.Time
	// Backing is zero if the report does not include it.
	Backing Backing
	// Content is PathEmpty, PathFilled, or "" if the report does not include it.
	Content PathContent
}

// Kind implements Command.
func (*ReportVolumes) Kind() CommandKind { return KindReportVolumes }

func volumes() table[Volume] {
	return table[Volume]{
		in:         func(t *tables) *rows { return &t.volumes },
		key:        func(v *Volume) string { return VolumeKey(v.Node, v.DockerName) },
		deployment: func(v *Volume) string { return v.Deployment },
		indexes: map[string]func(*Volume) string{
			"node":       func(v *Volume) string { return v.Node },
			"engine":     func(v *Volume) string { return v.DockerName },
			"deployment": func(v *Volume) string { return v.Deployment },
		},
	}
}

func inventories() table[Inventory] {
	return table[Inventory]{
		in:  func(t *tables) *rows { return &t.inventories },
		key: func(i *Inventory) string { return i.Node },
	}
}

// check validates the fields of a volume, independently of the state.
func (v *Volume) check() error {
	switch {
	case v.DockerName == "" || len(v.DockerName) > maxVolumeName || strings.Contains(v.DockerName, "/"):
		return fmt.Errorf("%w: volume name of %d characters on node %q", ErrInvalid, len(v.DockerName), v.Node)
	case len(v.Target) > maxVolumeTarget:
		return fmt.Errorf("%w: volume %s: path of %d characters", ErrInvalid, v.DockerName, len(v.Target))
	case len(v.Path) > maxVolumeTarget || len(v.Parent) > 2*maxVolumeName:
		return fmt.Errorf("%w: volume %s: its path or parent is too long", ErrInvalid, v.DockerName)
	case len(v.Backing.Device) > maxVolumeTarget || len(v.Backing.Driver) > maxVolumeTarget:
		return fmt.Errorf("%w: volume %s: its driver or device is too long", ErrInvalid, v.DockerName)
	case v.Slot < 0 || v.Size < 0:
		return fmt.Errorf("%w: volume %s: slot %d, size %d", ErrInvalid, v.DockerName, v.Slot, v.Size)
	case v.State != VolumePlanned && v.State != VolumePresent && v.State != VolumeMissing && !v.IsCopy():
		return fmt.Errorf("%w: volume %s: state %q", ErrInvalid, v.DockerName, v.State)
	}
	return checkName("node", v.Node)
}

// putVolume creates or replaces a volume's record. An identical record changes nothing.
func (t *applier) putVolume(v Volume) error {
	if err := v.check(); err != nil {
		return err
	}
	v.CreatedAt, v.Since, v.CreateIndex, v.ModifyIndex = t.now, t.now, t.index, t.index
	if old := volumes().get(t.tables, VolumeKey(v.Node, v.DockerName)); old != nil {
		v.CreatedAt, v.CreateIndex, v.ModifyIndex = old.CreatedAt, old.CreateIndex, old.ModifyIndex
		if v.State == old.State {
			v.Since = old.Since
		}
		if v == *old {
			return nil
		}
		v.ModifyIndex = t.index
	}
	t.changed = true
	return volumes().put(t.tables, v)
}

func (c *ReportVolumes) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if len(c.Volumes)+len(c.Removed) > MaxVolumeReports {
		return fmt.Errorf("%w: node %s tells of %d volumes at once", ErrInvalid, c.Node, len(c.Volumes)+len(c.Removed))
	}
	if nodes().get(t.tables, c.Node) == nil {
		return fmt.Errorf("%w: no node %q to have volumes", ErrConflict, c.Node)
	}
	told := make(map[string]bool, len(c.Volumes))
	for i := range c.Volumes {
		told[c.Volumes[i].DockerName] = true
		if err := t.putVolume(t.reported(c, &c.Volumes[i])); err != nil {
			return err
		}
	}
	for _, engine := range c.Removed {
		if err := t.forgetVolume(c.Node, engine); err != nil {
			return err
		}
	}
	for _, r := range c.Paths {
		if err := t.reportPath(c.Node, r); err != nil {
			return err
		}
	}
	if !c.Complete {
		return nil
	}
	if err := t.markVolumesMissing(c.Node, told); err != nil {
		return err
	}
	return t.putInventory(c.Node)
}

// reported returns the record of a volume after a node's report. The labels in the report determine
// the owner only if there is no record yet.
//
// UsedAt is set for a new volume if c.Complete is false, because that volume is about to be used. A
// new volume in a complete report was used at an unknown time, and must not appear newer than a
// copy that is in use.
func (t *applier) reported(c *ReportVolumes, r *VolumeReport) Volume {
	lineage := t.rules().hasLineage
	v := Volume{
		Node: c.Node, DockerName: r.DockerName, Deployment: r.Deployment, Name: r.Name, Service: r.Service, Slot: r.Slot, Target: r.Target,
	}
	// The scheduler records a named volume before a node creates it. A named volume without a
	// record was therefore created outside JACO, and may hold data.
	v.HasData = c.Complete || r.Target == ""
	if !c.Complete {
		v.UsedAt = t.now
	}
	if inventories().get(t.tables, c.Node) != nil {
		v.GiveUpIndex = t.index // the volume is new, so no earlier Give-Up refers to it
	}
	if lineage {
		v.Origin = OriginFound
		if !v.HasData && r.Generation == 0 {
			v.Origin = OriginEmpty
		}
	}
	old := volumes().get(t.tables, VolumeKey(c.Node, r.DockerName))
	if old != nil {
		v = *old
	}
	if lineage && v.State == VolumeMissing {
		// The volume was put back manually and may hold anything, so it starts a new branch. If the
		// cluster never used the copy before, it still counts as unused.
		v.Lineage = Lineage{Origin: OriginFound, Written: !v.Found(), Path: v.Path}
	}
	if t.rules().moveEndsGiveUp && r.Generation > v.Generation {
		v.GivenUp = signing.Hash{} // after a recovery: a move has replaced the data that was given up
	}
	planned := v.State == VolumePlanned
	switch {
	case v.IsCopy():
	case old == nil && lineage && !r.Restored.IsZero():
		v.State, v.Origin = VolumeCopying, OriginBackup // its failover was cancelled
	case r.Partial && v.State != VolumePresent:
		v.State = VolumeCopying
	default:
		v.State = VolumePresent
	}
	// A report cannot change the history of a recorded copy.
	if old == nil || !lineage {
		v.Generation = max(v.Generation, r.Generation)
	}
	if !r.Restored.IsZero() && !v.IsCopy() && (planned || !lineage) {
		v.Restored = r.Restored
	}
	if planned && !r.AsOf.IsZero() {
		v.Origin, v.Parent, v.AsOf = OriginBackup, r.Parent, r.AsOf
	}
	if r.Backing != (Backing{}) {
		v.Backing = r.Backing
	}
	if r.Content != "" {
		v.Empty = r.Content == PathEmpty
	}
	if r.Size != 0 && !v.IsFollowing() {
		v.Size = r.Size
	}
	return v
}

// markVolumesMissing updates the records of the volumes that are absent from a node's complete
// report. The map told holds the reported names. An absent volume is normally marked as missing.
// The exceptions are:
//   - The record of a discarded, superseded or abandoned copy is deleted.
//   - A copy in progress is left unchanged.
//   - A planned volume is left unchanged, unless it was discarded.
func (t *applier) markVolumesMissing(node string, told map[string]bool) error {
	for _, v := range volumes().list(t.tables, indexed("node", node)) {
		var err error
		switch {
		case told[v.DockerName] || v.State == VolumePlanned && v.GivenUp.IsZero() || v.IsFollowing():
			continue
		case v.FailingOver() && v.GivenUp.IsZero() && t.rules().hasLineage:
			v.State = VolumeMissing // keep the record, or the replacement would start empty
			err = t.putVolume(v)
		case !v.GivenUp.IsZero() || v.IsCopy():
			err = t.forgetVolume(node, v.DockerName)
		default:
			v.State = VolumeMissing
			err = t.putVolume(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *applier) forgetVolume(node, engine string) error {
	key := VolumeKey(node, engine)
	if volumes().get(t.tables, key) == nil {
		return nil
	}
	t.changed = true
	return volumes().drop(t.tables, key)
}

// putInventory records that a node has reported all its volumes. Only the first such report changes
// the state.
func (t *applier) putInventory(node string) error {
	if inventories().get(t.tables, node) != nil {
		return nil
	}
	t.changed = true
	return inventories().put(t.tables, Inventory{Node: node, At: t.now, ModifyIndex: t.index})
}

// dropNodeVolumes clears a node's Inventory, its checks of host paths and the Fenced flag of its
// volumes. It is called when the node is removed or replaced by another machine. The volume records
// remain until a new node of that name reports its volumes.
func (t *applier) dropNodeVolumes(node string) error {
	for _, v := range volumes().list(t.tables, indexed("node", node)) {
		if !v.Fenced {
			continue
		}
		v.Fenced = false // the node that made the promise is gone
		if err := t.putVolume(v); err != nil {
			return err
		}
	}
	if err := t.dropNodePaths(node); err != nil {
		return err
	}
	return inventories().drop(t.tables, node)
}

// Volumes lists the volumes of all nodes, by node and name.
func (s *Snapshot) Volumes() []Volume { return volumes().list(s.tables, allRecords()) }

// VolumeCopies returns the records of an engine volume on all nodes.
func (s *Snapshot) VolumeCopies(engine string) []Volume {
	return volumes().list(s.tables, indexed("engine", engine))
}

// VolumesOnNode lists the volumes of a node.
func (s *Snapshot) VolumesOnNode(node string) []Volume {
	return volumes().list(s.tables, indexed("node", node))
}

// HasInventory reports whether a node has reported all its volumes.
func (s *Snapshot) HasInventory(node string) bool {
	_, told := find(s, inventories(), node)
	return told
}

// UnnamedElsewhere checks whether a replica may start with a new, empty unnamed volume at the given
// mount path. It returns "" if the replica may, and the reason otherwise. The replica must not
// start in two cases:
//   - Another node holds the slot's volume for that path.
//   - Some node has not reported its volumes yet.
func (s *Snapshot) UnnamedElsewhere(r Replica, target string) string {
	for _, v := range s.Volumes() {
		if v.Node != r.Node && v.Target == target && v.PinsService() && v.Deployment == r.Deployment && v.Service == r.Service && v.Slot == r.Slot {
			return fmt.Sprintf("the replica's volume %s is on node %s", v.DockerName, v.Node)
		}
	}
	for _, n := range s.Nodes() {
		if !s.HasInventory(n.Name) {
			return fmt.Sprintf("node %s has not reported its volumes yet, and may hold the volume for %s: start its Docker Engine, or remove the node", n.Name, target)
		}
	}
	return ""
}

// Inventories lists the nodes that have reported all their volumes.
func (s *Snapshot) Inventories() []Inventory { return inventories().list(s.tables, allRecords()) }

// describe returns the message of the command's audit record.
func (c *ReportVolumes) describe(r *AuditRecord) string {
	r.Node = c.Node
	if len(c.Paths) > 0 && len(c.Volumes)+len(c.Removed) == 0 && !c.Complete {
		return describePaths(c.Node, c.Paths)
	}
	names := make([]string, len(c.Volumes))
	for i := range c.Volumes {
		names[i] = c.Volumes[i].DockerName
	}
	text := fmt.Sprintf("node %s has volumes %s", c.Node, ListNames(names))
	switch {
	case c.Complete && len(names) == 0:
		text = fmt.Sprintf("node %s has no volumes", c.Node)
	case c.Complete:
		text += " and no others"
	}
	if len(c.Removed) > 0 {
		text += "; it removed " + ListNames(c.Removed)
	}
	return text
}

// DeclaredBy reports whether d contains the volume, either by name or as an unnamed volume of one
// of its services.
func (v *Volume) DeclaredBy(d *desired.Deployment) bool {
	if d == nil {
		return false
	}
	if s := d.Service(v.Service); v.Unnamed() && v.Deployment == d.Name && s != nil && !v.CoveredBy(s) {
		return true
	}
	return slices.ContainsFunc(d.Volumes, func(o desired.Volume) bool { return d.EngineVolume(o.Name) == v.DockerName })
}
