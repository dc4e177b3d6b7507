package cluster

import "fmt"

// SlotMove describes a voluntary move of a replica to another node, either to balance the replicas
// or to relieve a node under pressure. A SlotMove is also used when a replica must stop before its
// replacement starts. It then names the replacement's node, so that the node can pull the image
// first.
//
// The move is stored in the service's Rollout, where a new leader, the destination node and status
// all read it.
type SlotMove struct {
	State    MoveState
	Slot     int
	From, To string // node names
	// Why is the cause of the move, or of its failure, for display.
	Why string
	// ForPressure is set if the move relieves a node under pressure. A failed move clears it.
	ForPressure bool
}

// MoveState is the progress of a SlotMove. The values are stored in the log and must not change.
type MoveState string

// The states of a move.
const (
	Moving     MoveState = "moving"
	Moved      MoveState = "moved"
	MovingBack MoveState = "moving-back" // the replica failed on the new node
	MovedBack  MoveState = "moved-back"
	NotMoved   MoveState = "not-moved" // the replacement did not start, and the old replica keeps running
	// Prepares means that the destination pulls the image before an update or a drain stops the replica.
	Prepares MoveState = "preparing"
)

// moveVerbs has the display text of each state.
var moveVerbs = map[MoveState]string{
	Moving:     "is moving",
	Moved:      "moved",
	MovingBack: "is moving back",
	MovedBack:  "moved back",
	NotMoved:   "did not move",
	Prepares:   "is preparing to move",
}

// String describes the move for display: "slot 2 is moving from n1 to n3: why".
func (m SlotMove) String() string {
	return fmt.Sprintf("slot %d %s from %s to %s: %s", m.Slot, moveVerbs[m.State], m.From, m.To, m.Why)
}

// Active reports whether the move is in progress. m may be nil.
func (m *SlotMove) Active() bool {
	return m != nil && (m.State == Moving || m.State == MovingBack || m.State == Prepares)
}

// Move returns a copy of the service's current or last move, or nil if the rollout is not about a move.
func (r *Rollout) Move() *SlotMove {
	m := r.SlotMove
	if m == (SlotMove{}) {
		m = parseLegacySlotMove(r.Reason)
	}
	active := m.Active()
	if m.State == "" || active && r.State != RolloutProgressing || !active && r.State != RolloutDone {
		return nil
	}
	move := m // allocates only if there is a move
	return &move
}

// SetMove records a move, and its description as the rollout's reason.
func (r *Rollout) SetMove(m SlotMove) { r.Reason, r.SlotMove = m.String(), m }

// SetReason replaces the rollout's reason, and clears its move.
func (r *Rollout) SetReason(text string) { r.Reason, r.SlotMove = text, SlotMove{} }

// CanaryNote returns the reason of a finished rollout that was not a move. Only a canary sets that reason.
func (r *Rollout) CanaryNote() string {
	if r.State != RolloutDone || r.Move() != nil {
		return ""
	}
	return r.Reason
}

// MovesTo returns the services that have a replica moving to the node.
func (s *Snapshot) MovesTo(node string) []Service {
	return services().list(s.tables, indexed(moveTargetIndex, node))
}

// moveTargetIndex is the index of services by moveTarget.
const moveTargetIndex = "move-target"

// moveTarget returns the node to which a replica of the service is moving, or "".
func moveTarget(s *Service) string {
	if m := s.Rollout.Move(); m.Active() {
		return m.To
	}
	return ""
}

// DescribeMove describes the move that involves a replica, with its cause. It returns "" if the replica
// has ended or is not part of a move.
func (r *Rollout) DescribeMove(replica *Replica) string {
	m := r.Move()
	switch {
	case m == nil || m.Slot != replica.Slot || r.SpecHash != replica.SpecHash || replica.Phase.Final():
	case replica.Node == m.To && m.State != NotMoved:
		return fmt.Sprintf("%s from %s: %s", moveVerbs[m.State], m.From, m.Why)
	case replica.Node == m.From:
		return fmt.Sprintf("%s to %s: %s", moveVerbs[m.State], m.To, m.Why)
	}
	return ""
}
