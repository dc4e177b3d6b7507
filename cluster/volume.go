package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Volume is one data set: a volume on the engine of one node. Its record lasts
// for as long as the data may, whatever becomes of the services that used it, and
// says where they are to run.
type Volume struct {
	Node   string
	Engine string // the engine's name
	// Deployment and Name are who declared it, and how its file calls it. Both are
	// "" for a volume that JACO did not make; Name alone for an unnamed one.
	Deployment string
	Name       string
	// Service and Slot are who used it last.
	Service string
	Slot    int
	// Target is where an unnamed volume is mounted.
	Target string

	State     VolumeState
	Since     time.Time // when State last changed
	CreatedAt time.Time // when the record was made
	UsedAt    time.Time // when a replica was last placed on it; zero: before it was recorded
	Size      int64     // bytes, as measured last; 0: not yet
	// Begun says that a replica has run on it, or that it was found on its node: without
	// that there is nothing in it.
	Begun bool
	// GivenUp is the commit that gave the data up; zero: none did. Nothing starts on
	// such a volume any more, and nothing waits for it.
	GivenUp signing.Hash
	// Heard is the raft index of the newest claim whose word on this volume was
	// considered: an earlier one says nothing of what the volume holds now.
	Heard uint64
	// Fenced says that its node has promised to stop who writes to it when it has lost the cluster
	// (ReportFencing).
	Fenced bool
	VolumeCopy
	Lineage

	CreateIndex uint64
	ModifyIndex uint64
}

// VolumeState is what a node's engine has of a volume.
type VolumeState string

// The states of a volume.
const (
	// VolumePlanned is to be made by the first replica that gets it. It holds
	// nothing: a replica starts on it only once the record says that it is held.
	VolumePlanned VolumeState = "planned"
	VolumeHeld    VolumeState = "held"    // it is on the engine
	VolumeMissing VolumeState = "missing" // it was on the engine, and is there no more
	// VolumeCopying is a copy that is not whole: nothing starts on it. One that nobody wants any
	// more has no Source.
	VolumeCopying VolumeState = "copying"
	// VolumeSuperseded is what was left behind when its data was moved to another node, or began
	// there from a backup.
	VolumeSuperseded VolumeState = "superseded"
)

// Binds reports whether a service that declares the volume has to run where this copy is.
func (v *Volume) Binds() bool {
	return (v.State == VolumeHeld || v.State == VolumeMissing) && v.GivenUp.IsZero() && !v.FailingOver()
}

// FailingOver reports whether the node of this copy was lost and a backup is being restored on
// another node. Nothing starts on the copy meanwhile. It is superseded once the restore has
// succeeded, and used again if its node returns first.
func (v *Volume) FailingOver() bool { return v.Step == CopyLost }

// IsCopy reports whether the volume is a copy that is not the data: not yet, or no more.
func (v *Volume) IsCopy() bool { return v.State == VolumeCopying || v.State == VolumeSuperseded }

// Unnamed reports whether no file names the volume: it is of one slot of a service,
// and of one path there.
func (v *Volume) Unnamed() bool { return v.Target != "" }

// CoveredBy reports whether a service mounts something else at the path of an unnamed volume.
func (v *Volume) CoveredBy(s *desired.Service) bool {
	return slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool {
		return m.Target == v.Target && (m.Kind != desired.VolumeMount || m.Volume != "")
	})
}

// VolumeKey is a volume's key in its table and in Expectation.
func VolumeKey(node, engine string) string { return node + "/" + engine }

// Inventory says that a node has told of all its volumes since it was admitted:
// what is not recorded of it is not there.
type Inventory struct {
	Node string
	At   time.Time

	ModifyIndex uint64
}

// Bounds of what a node may tell of its volumes.
const (
	MaxVolumeReports = 16384 // in one command: all that a node has
	maxVolumeName    = 255
	maxVolumeTarget  = 4096
)

// KindReportVolumes is the kind of ReportVolumes.
const KindReportVolumes CommandKind = "volumes-reported"

// ReportVolumes is what a node's engine has of volumes. One that is recorded as
// missing is held again; with Complete, one that is recorded as held and is not
// among them is missing. ErrInvalid: a bad name, or more than MaxVolumeReports.
// ErrConflict: the node is no member, or the format does not have volumes yet.
type ReportVolumes struct {
	Node     string
	Volumes  []VolumeReport
	Complete bool
	// Removed are the engine's names of volumes that the node removed because a
	// signed commit said so: their records go.
	Removed []string
}

// VolumeReport is one volume of a node. Fields but Engine are those of Volume, as
// far as its labels tell.
type VolumeReport struct {
	Engine     string
	Deployment string
	Name       string
	Service    string
	Slot       int
	Target     string
	Size       int64 // 0: not measured
	// Generation is that of the copy that it is, and Partial says that the copy is not whole.
	// Both are told from FormatCopies on.
	Generation uint64
	Partial    bool
	// Restored is as in VolumeCopy, of a volume that was filled in the place of data that is lost. It
	// is told from FormatFailover on.
	Restored time.Time
	// Parent and AsOf are the name and time of the backup that the volume was just restored
	// from. They are reported from FormatLineage on.
	Parent string
	AsOf   time.Time
}

// Kind implements Command.
func (*ReportVolumes) Kind() CommandKind { return KindReportVolumes }

func volumes() table[Volume] {
	return table[Volume]{
		name: "volume",
		key:  func(v *Volume) string { return VolumeKey(v.Node, v.Engine) },
		indexes: map[string]func(*Volume) string{
			"node":   func(v *Volume) string { return v.Node },
			"engine": func(v *Volume) string { return v.Engine },
		},
	}
}

func inventories() table[Inventory] {
	return table[Inventory]{name: "inventory", key: func(i *Inventory) string { return i.Node }}
}

// check refuses what no state would make right.
func (v *Volume) check() error {
	switch {
	case v.Engine == "" || len(v.Engine) > maxVolumeName || strings.Contains(v.Engine, "/"):
		return fmt.Errorf("%w: volume name of %d characters on node %q", ErrInvalid, len(v.Engine), v.Node)
	case len(v.Target) > maxVolumeTarget:
		return fmt.Errorf("%w: volume %s: path of %d characters", ErrInvalid, v.Engine, len(v.Target))
	case len(v.Path) > maxVolumeTarget || len(v.Parent) > 2*maxVolumeName:
		return fmt.Errorf("%w: volume %s: its path or parent is too long", ErrInvalid, v.Engine)
	case v.Slot < 0 || v.Size < 0:
		return fmt.Errorf("%w: volume %s: slot %d, size %d", ErrInvalid, v.Engine, v.Slot, v.Size)
	case v.State != VolumePlanned && v.State != VolumeHeld && v.State != VolumeMissing && !v.IsCopy():
		return fmt.Errorf("%w: volume %s: state %q", ErrInvalid, v.Engine, v.State)
	}
	return checkName("node", v.Node)
}

// putVolume writes a volume whole; one that says nothing new changes nothing.
func (t *tx) putVolume(v Volume) error {
	if err := t.needFormat(FormatVolumes); err != nil {
		return err
	}
	if v.IsCopy() || v.VolumeCopy != (VolumeCopy{}) {
		if err := t.needFormat(FormatCopies); err != nil {
			return err
		}
	}
	if v.Fenced || !v.Restored.IsZero() {
		if err := t.needFormat(FormatFailover); err != nil {
			return err
		}
	}
	if v.Lineage != (Lineage{}) {
		if err := t.needFormat(FormatLineage); err != nil {
			return err
		}
	}
	if err := v.check(); err != nil {
		return err
	}
	v.CreatedAt, v.Since, v.CreateIndex, v.ModifyIndex = t.now, t.now, t.index, t.index
	if old := volumes().get(t.Txn, VolumeKey(v.Node, v.Engine)); old != nil {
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
	return volumes().put(t.Txn, v)
}

func (t *tx) reportVolumes(c *ReportVolumes) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if len(c.Volumes)+len(c.Removed) > MaxVolumeReports {
		return fmt.Errorf("%w: node %s tells of %d volumes at once", ErrInvalid, c.Node, len(c.Volumes)+len(c.Removed))
	}
	if nodes().get(t.Txn, c.Node) == nil {
		return fmt.Errorf("%w: no node %q to have volumes", ErrConflict, c.Node)
	}
	told := make(map[string]bool, len(c.Volumes))
	for i := range c.Volumes {
		told[c.Volumes[i].Engine] = true
		if err := t.putVolume(t.reported(c, &c.Volumes[i])); err != nil {
			return err
		}
	}
	for _, engine := range c.Removed {
		if err := t.forgetVolume(c.Node, engine); err != nil {
			return err
		}
	}
	if !c.Complete {
		return nil
	}
	if err := t.missVolumes(c.Node, told); err != nil {
		return err
	}
	return t.putInventory(c.Node)
}

// reported returns the record of a volume after a node's report. The labels in the report name
// its owner only if there is no record yet. A new volume that is reported on its own is about to
// be used; one in a complete inventory was used at an unknown time, and must not seem newer than
// a copy in use.
func (t *tx) reported(c *ReportVolumes, r *VolumeReport) Volume {
	lineage := t.hasLineage()
	v := Volume{
		Node: c.Node, Engine: r.Engine, Deployment: r.Deployment, Name: r.Name, Service: r.Service, Slot: r.Slot, Target: r.Target,
	}
	// The scheduler records a named volume before a node creates it, so this one has another creator.
	v.Begun = c.Complete || r.Target == ""
	if !c.Complete {
		v.UsedAt = t.now
	}
	if inventories().get(t.Txn, c.Node) != nil {
		v.Heard = t.index // it is new, so no earlier Give-Up refers to it
	}
	if lineage {
		v.Origin = OriginFound
		if !v.Begun && r.Generation == 0 {
			v.Origin = OriginEmpty
		}
	}
	old := volumes().get(t.Txn, VolumeKey(c.Node, r.Engine))
	if old != nil {
		v = *old
	}
	if lineage && v.State == VolumeMissing {
		// The volume was put back manually, and may hold anything. It gets a new branch. A copy that
		// was only ever reported does not become a used one this way.
		v.Lineage = Lineage{Origin: OriginFound, Written: !v.Found(), Path: v.Path}
	}
	planned := v.State == VolumePlanned
	switch {
	case v.IsCopy():
	case old == nil && lineage && !r.Restored.IsZero():
		v.State, v.Origin = VolumeCopying, OriginBackup // its failover was cancelled
	case r.Partial && v.State != VolumeHeld:
		v.State = VolumeCopying
	default:
		v.State = VolumeHeld
	}
	// From FormatLineage on a report cannot change the history of a copy that is recorded.
	if old == nil || !lineage {
		v.Generation = max(v.Generation, r.Generation)
	}
	if !r.Restored.IsZero() && !v.IsCopy() && (planned || !lineage) {
		v.Restored = r.Restored
	}
	if planned && !r.AsOf.IsZero() {
		v.Origin, v.Parent, v.AsOf = OriginBackup, r.Parent, r.AsOf
	}
	if r.Size != 0 && !v.Follows() {
		v.Size = r.Size
	}
	return v
}

// missVolumes marks what a node should have and has not. Of what was given up, or
// never made, nothing is left to remember.
func (t *tx) missVolumes(node string, told map[string]bool) error {
	for _, v := range volumes().list(t.Txn, "node", node) {
		var err error
		switch {
		case told[v.Engine] || v.State == VolumePlanned && v.GivenUp.IsZero() || v.Follows():
			continue
		case v.FailingOver() && v.GivenUp.IsZero() && t.hasLineage():
			v.State = VolumeMissing // the record stays, or the replacement would start empty
			err = t.putVolume(v)
		case !v.GivenUp.IsZero() || v.IsCopy():
			err = t.forgetVolume(node, v.Engine)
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

func (t *tx) forgetVolume(node, engine string) error {
	key := VolumeKey(node, engine)
	if volumes().get(t.Txn, key) == nil {
		return nil
	}
	t.changed = true
	return volumes().drop(t.Txn, key)
}

// putInventory notes that a node has told of all that it has; that it did so before
// is not news.
func (t *tx) putInventory(node string) error {
	if inventories().get(t.Txn, node) != nil {
		return nil
	}
	t.changed = true
	return inventories().put(t.Txn, Inventory{Node: node, At: t.now, ModifyIndex: t.index})
}

// leaveVolumes is for a node that goes, or is another machine from now on: what it
// had stays recorded, until the one that comes says what it has.
func (t *tx) leaveVolumes(node string) error {
	for _, v := range volumes().list(t.Txn, "node", node) {
		if !v.Fenced {
			continue
		}
		v.Fenced = false // whoever promised it is gone
		if err := t.putVolume(v); err != nil {
			return err
		}
	}
	return inventories().drop(t.Txn, node)
}

// Volumes lists the volumes of all nodes, by node and name.
func (s *Snapshot) Volumes() []Volume { return volumes().list(s.tx, keyIndex) }

// VolumesOnNode lists the volumes of a node.
func (s *Snapshot) VolumesOnNode(node string) []Volume { return volumes().list(s.tx, "node", node) }

// Told reports whether a node has told of all its volumes.
func (s *Snapshot) Told(node string) bool {
	_, told := find(s, inventories(), node)
	return told
}

// UnnamedElsewhere says why a replica must not begin with an empty volume that no file
// names: another node has what its slot kept at that path, or has yet to tell what it
// has. "" when it may.
func (s *Snapshot) UnnamedElsewhere(r Replica, target string) string {
	for _, v := range s.Volumes() {
		if v.Node != r.Node && v.Target == target && v.Binds() && v.Deployment == r.Deployment && v.Service == r.Service && v.Slot == r.Slot {
			return fmt.Sprintf("its volume %s is on node %s", v.Engine, v.Node)
		}
	}
	for _, n := range s.Nodes() {
		if !s.Told(n.Name) {
			return fmt.Sprintf("node %s has not told yet which volumes it has, and may have the one of %s: start its engine, or remove the node", n.Name, target)
		}
	}
	return ""
}

// Inventories lists the nodes that have told of all their volumes.
func (s *Snapshot) Inventories() []Inventory { return inventories().list(s.tx, keyIndex) }

// describe says for the audit log what a node told of its volumes.
func (c *ReportVolumes) describe() string {
	names := make([]string, len(c.Volumes))
	for i := range c.Volumes {
		names[i] = c.Volumes[i].Engine
	}
	text := fmt.Sprintf("node %s has volumes %s", c.Node, some(names))
	switch {
	case c.Complete && len(names) == 0:
		text = fmt.Sprintf("node %s has no volumes", c.Node)
	case c.Complete:
		text += " and no others"
	}
	if len(c.Removed) > 0 {
		text += "; it removed " + some(c.Removed)
	}
	return text
}
