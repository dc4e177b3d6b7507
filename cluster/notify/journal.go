package notify

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// journalReceiver is the name of the receiver that records each fault and its end as an event, even in a cluster
// without channels. No channel can have that name.
const journalReceiver = "(events)"

// journalSender sends nothing, because the record of the delivery is the event; see deliveryEvent.
type journalSender struct{}

func (journalSender) send(context.Context, message) error { return nil }

// journalFacts returns the faults to record. It omits outages, for which package traffic records events.
func journalFacts(in input) []fact {
	return slices.DeleteFunc(faultFacts(&in), func(f fact) bool { return f.fault.Kind == status.FaultOutage })
}

// journalEventType returns the type of the event for a fact of journalFacts.
func journalEventType(f fact) cluster.EventType {
	if f.value == faultEnded {
		return cluster.EventFaultEnded
	}
	return cluster.EventFault
}
