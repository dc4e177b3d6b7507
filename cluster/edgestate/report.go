package edgestate

import (
	"net/netip"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
)

// Report is the status that the edge process sends to jacod. The edge sends the complete report
// whenever its status changes. The report is sent as JSON, so fields may be added but never
// renamed.
type Report struct {
	Version string `json:"version"` // the version of the edge's binary
	PID     int    `json:"pid"`
	// EnforcesLogins is always set. Without it, jacod 0.8.0 would report the edge as outdated.
	EnforcesLogins bool `json:"enforces_logins,omitempty"`
	// Applied is the Index of the State that DNS, the firewall and the mesh have applied.
	Applied uint64 `json:"applied"`
	// Names is the Index of the State that DNS answers and routes reflect.
	Names uint64 `json:"names"`
	// Named lists the stopping replicas whose address clients may have cached from a DNS answer. It
	// is sorted.
	Named []string `json:"named,omitempty"`
	// Busy lists the stopping replicas with requests in flight through the ingress. It is sorted.
	Busy []string `json:"busy,omitempty"`
	// Responses is set in one report for each sample that the ingress takes.
	Responses traffic.Sample `json:"responses,omitempty"`
	// PublicKey, Port and MeshStatus.Mode are the values to record in MeshNode.
	PublicKey []byte `json:"public_key"`
	Port      uint16 `json:"port"`
	// Problem is why the edge cannot work at all, such as missing network privileges or no
	// WireGuard support. It is "" if the edge works.
	Problem string `json:"problem,omitempty"`
	// MeshStatus is forwarded to the leader in heartbeats. Here, Peers has all results of the last
	// probe round.
	MeshStatus
	// Networks reports the readiness of each slice (a network's subnet on this node). A slice is
	// ready once its bridge has the right subnet, and the firewall rules that isolate the slice
	// were read back from the kernel.
	Networks []SliceStatus `json:"networks"`
	// Events lists the events that jacod has not acknowledged yet, sorted by number.
	Events []Event `json:"events,omitempty"`
	// ResumedFrom is the Summary of the configuration that the edge had when jacod connected, or
	// nil if it had none. It is set only in the first report on a connection.
	ResumedFrom *State `json:"kept,omitempty"`
}

// SliceStatus reports whether containers may start on a slice (a network's subnet on this node).
type SliceStatus struct {
	Network string       `json:"network"` // Slice.Network
	Serial  int          `json:"serial"`
	Prefix  netip.Prefix `json:"prefix"`
	Ready   bool         `json:"ready"`
	Reason  string       `json:"reason,omitempty"` // why the slice is not ready
	// Reach is the Network.ReachKey that the verified rules enforce.
	Reach string `json:"reach,omitempty"`
}

// Event is an event from the edge for the audit log. Numbers are consecutive, even across
// restarts of the edge.
type Event struct {
	Number uint64        `json:"number"`
	Event  cluster.Event `json:"event"`
}

// MeshUpdate returns the ReportMesh command that brings the node's MeshNode record up to date with
// the edge's report, or nil if there is nothing to report. The parameter stored is the current
// record, and known is true if that record exists. The function clean returns the newest raft index
// at which the node had no containers of ended replicas.
//
// The result dirty is true if containers of lost replicas are still on the node. Another update
// will then be needed even if the cluster state does not change.
func (r *Report) MeshUpdate(node string, stored cluster.MeshNode, known bool, clean func() uint64) (update *cluster.ReportMesh, dirty bool) {
	update = &cluster.ReportMesh{Node: node}
	if r == nil || r.Port == 0 || r.Mode == "" || len(r.PublicKey) != len(update.PublicKey) {
		return nil, false // the edge has not reported its WireGuard settings yet
	}
	copy(update.PublicKey[:], r.PublicKey)
	update.Port, update.Mode = r.Port, r.Mode
	if known && stored.UncleanSince != 0 {
		if at := clean(); at >= stored.UncleanSince {
			update.Clean = at
			return update, false
		}
		dirty = true
	}
	if known && stored.PublicKey == update.PublicKey && stored.Port == update.Port && stored.Mode == update.Mode {
		return nil, dirty
	}
	return update, dirty
}

// EventsAfter returns the report's events that follow the event with the given number.
func (r *Report) EventsAfter(number uint64) []Event {
	var fresh []Event
	if r != nil {
		for _, e := range r.Events {
			if e.Number > number {
				fresh = append(fresh, e)
			}
		}
	}
	return fresh
}

// Entry returns the event as it is stored in the audit log. The message includes the event's
// number, so that a duplicate can be detected if the edge sends the event again.
func (e *Event) Entry(node string) cluster.Event {
	event := e.Event
	event.Node = node // an edge may only report on its own node
	event.Message = cluster.EdgeEventMessage(event.Message, e.Number)
	return event
}
