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

// TestEventFieldsInEveryFormat checks that readers get the same typed fields before and after
// formatTypedReasons.
func TestEventFieldsInEveryFormat(t *testing.T) {
	for _, format := range []uint32{FormatRelease1, FormatRelease2, FormatRelease3} {
		r := initialized(t)
		r.must(&SetFormat{Format: format})
		written := &RecordEvents{Events: legacyEvents()}
		command := r.state.Downgrade(written)
		if got, want := FormatOf(command) == formatTypedReasons, format == FormatRelease3; got != want {
			t.Errorf("in format %d the command needs format %d", format, FormatOf(command))
		}
		if diff := cmp.Diff(legacyEvents(), written.Events); diff != "" {
			t.Errorf("Downgrade changed its argument:\n%s", diff)
		}
		r.must(command)
		var got []Event
		for e, err := range r.state.Read().Events(0, false) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, e.Event)
		}
		if diff := cmp.Diff(legacyEvents(), got); diff != "" {
			t.Errorf("format %d (-want +got):\n%s", format, diff)
		}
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
