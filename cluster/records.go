package cluster

import (
	"cmp"
	"time"
)

// Records holds the tables that plans read and change.
type Records struct {
	Meta        Meta
	Nodes       []Node
	Replicas    []Replica
	Services    []Service
	Deployments []DeploymentStatus
	MeshNodes   []MeshNode
	Slices      []Slice
	Volumes     []Volume
	Inventories []Inventory
	RunRequests []TagRequest
	HostPaths   []HostPath
}

// NewMemoryState returns an in-memory state that starts with the given records, as if an entry with
// the given index and time had just been applied. The records are not validated, and the audit log
// is empty. Tests use it to apply commands in a situation that would take a long log to reach.
func NewMemoryState(r Records, index uint64, at time.Time) (*State, error) {
	s := NewState(NewMemoryObjects(), NewMemorySegments())
	snap, err := s.Read().WithRecords(r, index, at)
	if err != nil {
		return nil, err
	}
	s.commit(snap.tables)
	return s, nil
}

// WithRecords returns a copy of the snapshot that also holds the given records, as if an entry with
// the given index and time had stored them without validation. r.Meta is used only if the snapshot
// has no Meta yet. Neither s nor its State changes.
func (s *Snapshot) WithRecords(r Records, index uint64, at time.Time) (*Snapshot, error) {
	t := &applier{tables: s.tables.begin()}
	err := firstError(
		putAll(t, positions(), []position{{Index: index, Time: at}}), putAll(t, metas(), []Meta{*cmp.Or(s.Meta(), &r.Meta)}),
		putAll(t, nodes(), r.Nodes), putAll(t, replicas(), r.Replicas), putAll(t, services(), r.Services),
		putAll(t, deployments(), r.Deployments), putAll(t, meshNodes(), r.MeshNodes), putAll(t, meshSlices(), r.Slices),
		putAll(t, volumes(), r.Volumes), putAll(t, inventories(), r.Inventories), putAll(t, tagRequests(), r.RunRequests),
		putAll(t, hostPaths(), r.HostPaths),
	)
	return s.withTables(t.tables), err
}

// withTables returns a copy of the snapshot that reads from t, and makes t read-only.
func (s *Snapshot) withTables(t *tables) *Snapshot {
	next := *s
	next.tables, t.stamp = t, nil
	return &next
}

// WithPlan returns a copy of the snapshot in which the next log entry has applied the plan at the
// given time. It writes no audit entry, and neither s nor its State changes. Previews use it.
func (s *Snapshot) WithPlan(p *ApplyPlan, at time.Time) (*Snapshot, error) {
	next, err := s.WithRecords(Records{}, s.Index()+1, at)
	if err != nil {
		return nil, err
	}
	t := &applier{tables: next.tables.begin(), objects: s.objects, index: next.Index(), proposed: at, now: at}
	err = p.apply(t)
	return s.withTables(t.tables), err
}

// putAll returns a function that stores the records in a table.
func putAll[T any](t *applier, into table[T], records []T) func() error {
	return inOrder(records, func(v T) error { return into.put(t.tables, v) })
}
