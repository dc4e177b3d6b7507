package cluster

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"time"
)

func replicas() table[Replica] {
	return table[Replica]{
		in:         func(t *tables) *rows { return &t.replicas },
		key:        func(r *Replica) string { return r.ID },
		deployment: func(r *Replica) string { return r.Deployment },
		indexes: map[string]func(*Replica) string{
			"node":       func(r *Replica) string { return r.Node },
			"deployment": func(r *Replica) string { return r.Deployment },
			leavingIndex: leavingIndexKey,
		},
	}
}

// replicaIDLength is the length of a replica id. Twelve base32 characters hold 60 bits.
const replicaIDLength = 12

// replicaIDs is the alphabet of replica ids: lower-case base32.
const replicaIDs = "abcdefghijklmnopqrstuvwxyz234567"

// ReplicaID returns the id of a replica: 12 lower-case base32 characters. The id is a hash of the
// arguments, so planning the same replica twice gives the same id. The algorithm must not change,
// because running containers are labelled with these ids.
func ReplicaID(clusterID, deployment, service string, slot int, serial uint64) string {
	h := sha256.New()
	h.Write([]byte("jaco replica v1\x00"))
	for _, s := range []string{clusterID, deployment, service} {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(s))))
		h.Write([]byte(s))
	}
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(slot)))
	h.Write(binary.BigEndian.AppendUint64(nil, serial))
	// Encode the first 60 bits of the hash in base32.
	bits := binary.BigEndian.Uint64(h.Sum(make([]byte, 0, sha256.Size)))
	var id [replicaIDLength]byte
	for i := range id {
		id[i], bits = replicaIDs[bits>>59], bits<<5
	}
	return string(id[:])
}

// ValidReplicaID reports whether id has the form of a result of ReplicaID.
func ValidReplicaID(id string) bool {
	return len(id) == replicaIDLength && strings.Trim(id, replicaIDs) == ""
}

// createReplica records a new assignment. The fields that the node reports start empty.
// TestPlanKeepsEveryField fails if any other field is not copied.
func (t *applier) createReplica(r Replica) error {
	switch {
	case !ValidReplicaID(r.ID):
		return fmt.Errorf("%w: replica id %q", ErrInvalid, r.ID)
	case r.Slot < 1:
		return fmt.Errorf("%w: replica %s: slot %d", ErrInvalid, r.ID, r.Slot)
	case r.Attempt < 0:
		return fmt.Errorf("%w: replica %s: attempt %d", ErrInvalid, r.ID, r.Attempt)
	case r.Revision.IsZero() || r.SpecHash == "": // the audit chain hashes these error texts, so they must not change
		return fmt.Errorf("%w: replica %s says not what to run", ErrInvalid, r.ID)
	case r.Phase != Assigned:
		return fmt.Errorf("%w: replica %s starts as %q", ErrInvalid, r.ID, r.Phase)
	}
	if err := checkKey(ServiceKey{r.Deployment, r.Service}); err != nil {
		return fmt.Errorf("replica %s: %w", r.ID, err)
	}
	if replicas().get(t.tables, r.ID) != nil {
		return fmt.Errorf("replica %s: %w", r.ID, ErrExists)
	}
	if nodes().get(t.tables, r.Node) == nil {
		return fmt.Errorf("%w: replica %s: no node %q", ErrConflict, r.ID, r.Node)
	}
	if err := t.beginRun(&r); err != nil {
		return err
	}
	if !t.rules().keepsRestarts {
		r.Restarts = Restarts{}
	}
	t.changed = true
	return replicas().put(t.tables, Replica{
		ID: r.ID, Deployment: r.Deployment, Service: r.Service, Slot: r.Slot, Serial: r.Serial,
		Node: r.Node, Revision: r.Revision, SpecHash: r.SpecHash, Attempt: r.Attempt, Restarts: r.Restarts,
		Phase: Assigned, CreatedAt: t.now, CreateIndex: t.index, ModifyIndex: t.index, Due: r.Due, Request: r.Request,
	})
}

// stopReplica marks a replica to be stopped.
func (t *applier) stopReplica(id string) error {
	old := replicas().get(t.tables, id)
	if old == nil {
		return fmt.Errorf("%w: no replica %s to stop", ErrConflict, id)
	}
	if old.Stop || old.Phase.Final() {
		return nil
	}
	r := *old
	r.Stop, r.StopIndex = true, t.index
	r.ModifyIndex = t.index
	t.changed = true
	return replicas().put(t.tables, r)
}

// loseReplica marks a replica as Lost because its node is down. A replica in a final phase is left
// unchanged. If the node has come back since the plan was made, loseReplica returns ErrConflict, so
// that the node keeps its replicas.
func (t *applier) loseReplica(id string) error {
	old := replicas().get(t.tables, id)
	if old == nil {
		return fmt.Errorf("%w: no replica %s to lose", ErrConflict, id)
	}
	if node := nodes().get(t.tables, old.Node); node != nil && node.State != NodeDown {
		return fmt.Errorf("%w: replica %s to lose: node %s is %s", ErrConflict, id, node.Name, node.State)
	}
	return t.lose(old, "node "+old.Node+" is down")
}

// loseReplicasOf marks all of a node's replicas as Lost, except those in a final phase.
func (t *applier) loseReplicasOf(node, reason string) error {
	for _, r := range replicas().list(t.tables, indexed("node", node)) {
		if err := t.lose(&r, reason); err != nil {
			return err
		}
	}
	return nil
}

func (t *applier) lose(old *Replica, reason string) error {
	if old.Phase.Final() {
		return nil
	}
	r := *old
	r.Phase, r.Reason, r.ReasonCode, r.FinishedAt, r.ModifyIndex = Lost, reason, "", t.now, t.index
	t.changed = true
	return firstError(
		func() error { return t.markUnclean(r.Node) },
		func() error { return replicas().put(t.tables, r) },
	)
}

// removeReplica deletes the record of a replica, which must be in a final phase.
func (t *applier) removeReplica(id string) error {
	old := replicas().get(t.tables, id)
	if old == nil {
		return fmt.Errorf("%w: no replica %s to remove", ErrConflict, id)
	}
	if !old.Phase.Final() {
		return fmt.Errorf("%w: replica %s is %s and cannot be removed", ErrConflict, id, old.Phase)
	}
	t.changed = true
	return replicas().drop(t.tables, id)
}

func (c *ReportReplicas) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	for _, report := range c.Reports {
		old := replicas().get(t.tables, report.ID)
		if old == nil {
			continue // the replica was removed; the node will see that in the state
		}
		if old.Node != c.Node {
			return fmt.Errorf("%w: node %q reports on replica %s of node %s", ErrInvalid, c.Node, old.ID, old.Node)
		}
		if old.Phase.Final() {
			continue
		}
		r := WithReport(*old, report, t.clockTime())
		if r == *old {
			continue
		}
		r.ModifyIndex = t.index
		t.changed = true
		if err := replicas().put(t.tables, r); err != nil {
			return err
		}
	}
	return nil
}

// WithReports returns a copy of a snapshot in which the replicas are updated with reports that are not in the log.
func WithReports(s *Snapshot, reports []ReplicaReport, now time.Time) *Snapshot {
	t := s.tables.begin()
	t.changes = nil
	for _, report := range reports {
		if r, found := s.Replica(report.ID); found && !r.Phase.Final() {
			_ = replicas().put(t, WithReport(r, report, now)) // fails only for a read-only transaction or a record without a key
		}
	}
	return s.withTables(t)
}

// WithReport returns r updated with a node's report. The parameter now is the time at which the
// report is applied.
func WithReport(r Replica, p ReplicaReport, now time.Time) Replica {
	said := p.Over(ReplicaReport{
		Phase: r.Phase, Reason: r.Reason, ReasonCode: r.ReasonCode, ContainerID: r.ContainerID, ImageDigest: r.ImageDigest, Address: r.Address,
		Addresses: r.Addresses, ExitCode: r.ExitCode, StartedAt: r.StartedAt, Drift: r.Drift, Check: r.Check,
	})
	r.Phase, r.Reason, r.ReasonCode = said.Phase, said.Reason, said.ReasonCode
	r.ExitCode, r.StartedAt, r.Drift = said.ExitCode, said.StartedAt, said.Drift
	r.ContainerID, r.ImageDigest, r.Address, r.Addresses = said.ContainerID, said.ImageDigest, said.Address, said.Addresses
	r.StartPeriod = cmp.Or(p.StartPeriod, r.StartPeriod)
	if p.Ports.Reported && p.Ports != r.Ports {
		r.Ports, r.PortsAt = p.Ports, now
	}
	if said.Check.Responds != r.Check.Responds {
		r.RespondsAt = now
	}
	r.Check = said.Check
	healthy := r.Phase == Healthy || r.Phase == Running && said.NoHealthcheck
	if healthy && r.HealthyAt.IsZero() {
		r.HealthyAt = now
	}
	if r.Phase.Final() {
		r.FinishedAt = now
	}
	return r
}

// Over merges p onto an earlier report. Fields that p leaves empty keep their earlier values. If p
// would move the phase backwards, its phase and reason are ignored, but its other fields still
// apply. The state, DNS and traces all merge reports with this method.
func (p ReplicaReport) Over(earlier ReplicaReport) ReplicaReport {
	if p.Phase == "" {
		p.Check = cmp.Or(p.Check, earlier.Check)
	}
	switch {
	case p.Phase == "" || p.Phase == earlier.Phase:
		p.Phase = earlier.Phase
		if p.Reason == "" {
			p.Reason, p.ReasonCode = earlier.Reason, earlier.ReasonCode
		}
	case earlier.Phase != "" && !earlier.Phase.precedes(p.Phase):
		p.Phase, p.Reason, p.ReasonCode = earlier.Phase, earlier.Reason, earlier.ReasonCode
	}
	p.ContainerID = cmp.Or(p.ContainerID, earlier.ContainerID)
	p.ImageDigest = cmp.Or(p.ImageDigest, earlier.ImageDigest)
	p.Address = cmp.Or(p.Address, earlier.Address)
	p.Addresses = cmp.Or(p.Addresses, earlier.Addresses)
	p.StartPeriod = cmp.Or(p.StartPeriod, earlier.StartPeriod)
	p.ExitCode = cmp.Or(p.ExitCode, earlier.ExitCode)
	if p.StartedAt.IsZero() {
		p.StartedAt = earlier.StartedAt
	}
	if !p.Ports.Reported {
		p.Ports = earlier.Ports
	}
	p.NoHealthcheck = p.NoHealthcheck || earlier.NoHealthcheck
	p.Drift = p.Drift || earlier.Drift
	return p
}

// precedes reports whether a replica may change from phase p to phase q. Phases only advance,
// except that Running, Healthy and Unhealthy may follow each other in any order.
func (p Phase) precedes(q Phase) bool {
	if p.Live() && q.Live() {
		return true
	}
	return p.rank() < q.rank()
}

// rank returns the position of p in a replica's life cycle. Phases of equal rank are alternatives.
func (p Phase) rank() int {
	switch p {
	case Assigned:
		return 0
	case Preparing:
		return 1
	case Starting:
		return 2
	case Running, Healthy, Unhealthy:
		return 3
	case Stopping:
		return 4
	default: // the final phases
		return 5
	}
}
