package scheduler

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// The records of a sim, such as m.nodes and m.replicas, are a copy of a real cluster.State. Plans and
// reports are applied to that state, and the copy is then refreshed. A pointer to a record stays
// valid. A test may edit the copy to arrange a situation, and the next command starts from a state
// with those edits.

// propose applies a command as the next log entry, and returns the error if it is refused.
func (m *sim) propose(c cluster.Command) error {
	m.storeEdits()
	defer m.refresh()
	return m.applyEntry(c, m.state.Date(c, m.now))
}

// must is like propose, but fails the test if the command is refused.
func (m *sim) must(c cluster.Command) {
	if err := m.propose(c); err != nil {
		m.t.Fatalf("%s is refused: %v", c.Kind(), err)
	}
}

// mustEarlier is like must, but does not advance the log's time. It is for commands that a real node
// would have sent before the test's current step.
func (m *sim) mustEarlier(commands ...cluster.Command) {
	m.storeEdits()
	for _, c := range commands {
		m.mustApplyEntry(c, m.state.Read().Time())
	}
	m.refresh()
}

// applyEntry encodes and applies a log entry. Unlike propose, it ignores the sim's copy of the records.
func (m *sim) applyEntry(c cluster.Command, at time.Time) error {
	if err := m.state.Permits(c); err != nil {
		return err
	}
	data, err := cluster.Encode(cluster.Entry{Time: at, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "leader"}, Command: c})
	if err != nil {
		return err
	}
	m.index++
	return m.state.Apply(m.index, data).Err
}

func (m *sim) mustApplyEntry(c cluster.Command, at time.Time) {
	if err := m.applyEntry(c, at); err != nil {
		m.t.Fatalf("%s is refused: %v", c.Kind(), err)
	}
}

// sendReport applies a node's report on r. It refreshes only r, so that reports stay cheap in a sim
// with thousands of replicas.
func (m *sim) sendReport(r *cluster.Replica, report cluster.ReplicaReport) {
	if stored, _ := m.state.Read().Replica(r.ID); stored != *r {
		m.storeEdits()
	}
	report.ID = r.ID
	if report.Reason != "" && report.ReasonCode == "" {
		report.ReasonCode = cluster.ReplicaOther
	}
	m.mustApplyEntry(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{report}}, m.now)
	if stored, found := m.state.Read().Replica(r.ID); found {
		*r = stored
	}
}

// storeEdits replaces the state if the test has edited the sim's copy of the records.
func (m *sim) storeEdits() {
	r := cluster.Records{
		Meta:  cluster.Meta{ID: "0123456789abcdef", Format: cluster.FormatNewest, Pool: m.mesh.pool},
		Nodes: copyRecords(m.nodes), Replicas: copyRecords(m.replicas), Services: copyRecords(m.services), Deployments: copyRecords(m.statuses),
		MeshNodes: copyRecords(m.mesh.nodes), Slices: m.mesh.slices, Volumes: copyRecords(m.volumes.records), RunRequests: m.requests,
	}
	for _, name := range slices.Sorted(maps.Keys(m.volumes.inventoried)) {
		if m.volumes.inventoried[name] {
			r.Inventories = append(r.Inventories, cluster.Inventory{Node: name})
		}
	}
	at := epoch.Add(-time.Second)
	if m.state != nil {
		snap := m.state.Read()
		if holds(snap, r) {
			return
		}
		at, r.HostPaths = snap.Time(), snap.HostPaths()
	}
	state, err := cluster.NewMemoryState(r, m.index, at)
	if err != nil {
		m.t.Fatalf("cannot store the edited records: %v", err)
	}
	m.state = state
}

// holds reports whether a state has exactly the given records.
func holds(s *cluster.Snapshot, r cluster.Records) bool {
	return s.Meta().Pool == r.Meta.Pool &&
		slices.Equal(s.Nodes(), r.Nodes) && slices.Equal(s.Replicas(), r.Replicas) &&
		slices.Equal(s.Slices(), r.Slices) && slices.Equal(s.Volumes(), r.Volumes) &&
		equalRecords(s.Services(), r.Services) && equalRecords(s.DeploymentStatuses(), r.Deployments) &&
		equalRecords(s.MeshNodes(), r.MeshNodes) && equalRecords(s.TagRequests(), r.RunRequests) &&
		slices.EqualFunc(s.Inventories(), r.Inventories, func(a, b cluster.Inventory) bool { return a.Node == b.Node })
}

func equalRecords[T any](a, b []T) bool { return len(a)+len(b) == 0 || reflect.DeepEqual(a, b) }

// copyRecords returns the records in the order of their keys.
func copyRecords[T any](records map[string]*T) []T {
	out := make([]T, 0, len(records))
	for _, key := range slices.Sorted(maps.Keys(records)) {
		out = append(out, *records[key])
	}
	return out
}

// refresh copies the state's records to the sim.
func (m *sim) refresh() {
	s := m.state.Read()
	refreshRecords(m.nodes, s.Nodes(), func(n *cluster.Node) string { return n.Name })
	refreshRecords(m.replicas, s.Replicas(), func(r *cluster.Replica) string { return r.ID })
	refreshRecords(m.services, s.Services(), func(s *cluster.Service) string { return s.Deployment + "/" + s.Name })
	refreshRecords(m.statuses, s.DeploymentStatuses(), func(d *cluster.DeploymentStatus) string { return d.Name })
	refreshRecords(m.mesh.nodes, s.MeshNodes(), func(n *cluster.MeshNode) string { return n.Node })
	refreshRecords(m.volumes.records, s.Volumes(), func(v *cluster.Volume) string { return cluster.VolumeKey(v.Node, v.DockerName) })
	m.mesh.slices, m.requests = s.Slices(), s.TagRequests()
	clear(m.volumes.inventoried)
	for _, i := range s.Inventories() {
		m.volumes.inventoried[i.Node] = true
	}
}

// refreshRecords makes records hold exactly the stored values, and reuses the existing pointers.
func refreshRecords[T any](records map[string]*T, stored []T, keyOf func(*T) string) {
	present := make(map[string]bool, len(stored))
	for i := range stored {
		key := keyOf(&stored[i])
		if present[key] = true; records[key] == nil {
			records[key] = new(T)
		}
		*records[key] = stored[i]
	}
	for key := range records {
		if !present[key] {
			delete(records, key)
		}
	}
}

// apply applies a plan, and returns the error if the state machine refuses it or checkPlan fails.
func (m *sim) apply(p *cluster.ApplyPlan) error {
	if err := m.checkPlan(p); err != nil {
		return err
	}
	serials := map[string]uint64{}
	for _, k := range p.DropService {
		if key := k.Deployment + "/" + k.Service; m.services[key] != nil {
			serials[key] = m.services[key].NextSerial
		}
	}
	if err := m.propose(p); err != nil {
		return err
	}
	for key, serial := range serials {
		m.dropped, m.serials[key] = m.index, serial
	}
	for i := range p.Create {
		m.created = append(m.created, p.Create[i].SpecHash)
	}
	return nil
}

// checkPlan finds mistakes that the state machine tolerates or cannot see: redundant actions, reused
// replica IDs, and the release of addresses that a container still has.
func (m *sim) checkPlan(p *cluster.ApplyPlan) error {
	for _, id := range p.Lose {
		if r := m.replicas[id]; r != nil && r.Phase.Final() {
			return fmt.Errorf("cannot lose %s: %+v", id, r)
		}
	}
	for _, id := range p.Stop {
		if r := m.replicas[id]; r != nil && (r.Stop || r.Phase.Final() || slices.Contains(p.Lose, id)) {
			return fmt.Errorf("cannot stop %s: %+v", id, r)
		}
	}
	for i := range p.Create {
		r := &p.Create[i]
		if was := m.serials[r.Deployment+"/"+r.Service]; r.Serial < was {
			return fmt.Errorf("%s/%s.%d#%d may reuse an ID from before the service was dropped at serial %d", r.Deployment, r.Service, r.Slot, r.Serial, was)
		}
	}
	for _, s := range m.mesh.slices {
		if !slices.Contains(p.DropSlices, cluster.SliceKey{Network: s.Network, Node: s.Node, Serial: s.Serial}) {
			continue
		}
		for id, node := range m.containers {
			if node == s.Node && s.Prefix.Contains(m.addresses[id].In(s.Network)) {
				return fmt.Errorf("slice %s holds the container of %s", &s, id)
			}
		}
	}
	return nil
}
