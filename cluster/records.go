package cluster

import "time"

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
	t := &applier{tables: s.current().begin()}
	err := firstError(
		putAll(t, positions(), []position{{Index: index, Time: at}}), putAll(t, metas(), []Meta{r.Meta}),
		putAll(t, nodes(), r.Nodes), putAll(t, replicas(), r.Replicas), putAll(t, services(), r.Services),
		putAll(t, deployments(), r.Deployments), putAll(t, meshNodes(), r.MeshNodes), putAll(t, meshSlices(), r.Slices),
		putAll(t, volumes(), r.Volumes), putAll(t, inventories(), r.Inventories), putAll(t, tagRequests(), r.RunRequests),
		putAll(t, hostPaths(), r.HostPaths),
	)
	if err != nil {
		return nil, err
	}
	s.commit(t.tables)
	return s, nil
}

// putAll returns a function that stores the records in a table.
func putAll[T any](t *applier, into table[T], records []T) func() error {
	return inOrder(records, func(v T) error { return into.put(t.tables, v) })
}
