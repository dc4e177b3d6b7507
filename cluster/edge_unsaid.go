package cluster

import "fmt"

// Unsaid returns the ReportMesh that brings the node's MeshNode up to date with the edge's report,
// or nil if there is nothing to report. place is the stored MeshNode, and known reports whether it
// exists. clean returns the newest raft index at which the node had no containers of final
// replicas.
//
// dirty reports that containers of lost replicas are still on the node. Another report will then be
// needed even if the state does not change.
func (r *EdgeReport) Unsaid(node string, place MeshNode, known bool, clean func() uint64) (said *ReportMesh, dirty bool) {
	said = &ReportMesh{Node: node}
	if r == nil || r.Port == 0 || r.Mode == "" || len(r.PublicKey) != len(said.PublicKey) {
		return nil, false // the edge has not reported its WireGuard settings yet
	}
	copy(said.PublicKey[:], r.PublicKey)
	said.Port, said.Mode = r.Port, r.Mode
	if known && place.UncleanSince != 0 {
		if at := clean(); at >= place.UncleanSince {
			said.Clean = at
			return said, false
		}
		dirty = true
	}
	if known && place.PublicKey == said.PublicKey && place.Port == said.Port && place.Mode == said.Mode {
		return nil, dirty
	}
	return said, dirty
}

// EventsAfter returns the report's events whose number is greater than number.
func (r *EdgeReport) EventsAfter(number uint64) []EdgeEvent {
	var fresh []EdgeEvent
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
func (e *EdgeEvent) Entry(node string) Event {
	event := e.Event
	event.Node = node // an edge may only report on its own node
	event.Message = fmt.Sprintf("%s (event %d of the edge)", event.Message, e.Number)
	return event
}
