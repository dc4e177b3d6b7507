package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// legacyEvents returns events whose typed fields match their legacy messages.
func legacyEvents() []Event {
	return []Event{
		{Type: EventLeaderMisbehaviour, Message: "claim 3 refused (wrong-time): it is back-dated: by 9 min", Timing: ClaimTiming{Claim: 3, Detail: "it is back-dated: by 9 min"}},
		{Type: EventLeaderMisbehaviour, Message: "claim 3 was made when it says: the clock was wrong", Timing: ClaimTiming{Claim: 3, Timely: true, Detail: "the clock was wrong"}},
		{Type: EventNotified, Message: "told ops: deployment/shop degraded 1a2b", Notification: Notification{Receiver: "ops", Subject: "deployment/shop", Value: "degraded 1a2b"}},
		{Type: EventRecovered, Message: "epoch 12: node n1 goes on alone from entry 7 of the log", Epoch: 12},

		{Type: EventLeaderMisbehaviour, Message: "claim 3 refused (unsigned): claim 3 refused (wrong-time): quoted"},
		{Type: EventLeaderMisbehaviour, Message: "claim 03 refused (wrong-time): not a number that a node writes"},
		{Type: EventLeaderMisbehaviour, Message: "log refused (wrong-time): no claim"},
		{Type: EventNotified}, {Type: EventNotified, Message: "told ops"}, {Type: EventNotified, Message: "told ops: x"}, {Type: EventNotified, Message: "ops: x y"},
		{Type: EventRecovered, Message: "epoch 12"}, {Type: EventRecovered, Message: "12: x"},
		{Type: EventConverged, Message: "told ops: x y"}, {Type: EventConverged, Message: "epoch 1: x"},
	}
}

// TestEventsOfOldLogs checks that readers get the typed fields of events that were stored as sentences.
func TestEventsOfOldLogs(t *testing.T) {
	r := initializedAt(t, FormatRelease2)
	r.must(&RecordEvents{Events: each(legacyEvents(), Event.withoutTypedFields)})
	r.must(&SetFormat{Format: FormatNewest})
	var got []Event
	for e, err := range r.state.Read().Events(0, false) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, e.Event)
	}
	if diff := cmp.Diff(legacyEvents(), got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTypedFieldsWinOverText(t *testing.T) {
	event := Event{Type: EventRecovered, Message: "epoch 1: x", Epoch: 2}
	if got := event.WithLegacyFields(); got != event {
		t.Errorf("got %+v, want %+v", got, event)
	}
	node := Node{Reason: "jacod is stopping; its clock is right", Cause: NodeSilent}
	if got := node.WithLegacyFields(); got != node {
		t.Errorf("got %+v, want %+v", got, node)
	}
}
