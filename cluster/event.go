package cluster

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// EventType is the stable name of a kind of Event.
type EventType string

// The event types.
const (
	EventDriftCorrected     EventType = "drift-corrected"     // a container was manually removed, stopped or changed
	EventEngineLost         EventType = "engine-lost"         // the Docker engine is not responding
	EventEngineBack         EventType = "engine-back"         // the engine is responding again
	EventVolumePruned       EventType = "volume-pruned"       // a volume was removed after a signed commit gave it up
	EventLeaderMisbehaviour EventType = "leader-misbehaviour" // a node refused a claim or an assignment
	EventConverged          EventType = "converged"
	EventDegraded           EventType = "degraded"
	EventRolledBack         EventType = "taken-back" // a revision failed and was rolled back
	EventJobFailed          EventType = "job-failed"
	EventJobLeftOut         EventType = "job-left-out" // a job run was skipped because the previous run was still in progress
	EventAwaitingApproval   EventType = "awaiting-approval"
	EventInvalid            EventType = "invalid"          // an approved revision of a deployment does not compile
	EventClockOff           EventType = "clock-off"        // a node's clock differs from the other nodes' by more than a few seconds
	EventStopUnconfirmed    EventType = "stop-unconfirmed" // a replica was stopped although a node may still have been sending it traffic
	EventDrained            EventType = "drained"          // a draining node has no replicas left to move
	EventUpgraded           EventType = "upgraded"         // a node runs the jacod version that a commit requests
	EventUpgradeFailed      EventType = "upgrade-failed"   // a node abandoned the upgrade to that version
	EventMoved              EventType = "moved"            // a replica is moving, to rebalance or to relieve a node under pressure
	EventFailedOver         EventType = "failed-over"      // a lost node's volume is restored from a backup on another node
	EventMassLoss           EventType = "mass-loss"        // too many nodes went down at once, so rescheduling is paused
	EventVoters             EventType = "voters"           // the set of raft voters changed
	EventRecovered          EventType = "recovered"        // disaster recovery made a node the only voter after quorum was lost
	EventPolicyOutdated     EventType = "policy-outdated"  // a running revision does not satisfy the new trust policy, or was approved by a compromised key
	EventReanchored         EventType = "reanchored"       // an operator reanchored a node to a rewritten git history
	// EventFirewallRepaired reports that an outside change to a node's firewall was found and
	// corrected.
	EventFirewallRepaired EventType = "firewall-repaired"
	// EventMeshRepaired reports that an outside change to a node's WireGuard interface, bridges or
	// routes was found and corrected.
	EventMeshRepaired EventType = "mesh-repaired"
	// EventRetried reports that a rolled-back revision rolls out again with new registry credentials.
	EventRetried EventType = "retried"
	// EventRunRefused reports why a tag that requests a job run did not start a run.
	EventRunRefused EventType = "run-refused"
	// EventNotified records a delivered notification, so that a later leader does not repeat it.
	EventNotified EventType = "notified"
	// EventNotNotified reports which receiver could not be notified, and why.
	EventNotNotified EventType = "not-notified"
)

// Event is an occurrence that is recorded in the audit log and changes no state.
type Event struct {
	Type       EventType
	Node       string
	Deployment string
	Service    string
	Replica    string
	Revision   signing.Hash
	Message    string

	// Snapshot.Events derives the fields below for the events of old logs, which lack them.

	// Timing is set in an EventLeaderMisbehaviour that is about the timestamp of a claim.
	Timing ClaimTiming `json:",omitzero"`
	// Notification is set in an EventNotified, an EventFault and an EventFaultEnded.
	Notification Notification `json:",omitzero"`
	// Epoch is set in an EventRecovered. It is the number of the new epoch, which increases with
	// each disaster recovery.
	Epoch uint64 `json:",omitzero"`
}

// ClaimTiming is the result of a node's comparison of a claim's timestamp with its own clock.
type ClaimTiming struct {
	Claim uint64 // the claim's number
	// Timely is false if the node refuses the claim because of its timestamp. Timely is true if the
	// node withdraws that refusal after finding that its own clock was wrong.
	Timely bool
	Detail string // human-readable
}

// Notification records that a notification was delivered to Receiver. Subject identifies the thing
// that the notification was about, and Value is the state that was reported.
type Notification struct {
	Receiver string
	Subject  string
	Value    string
}

// RecordEvents writes events to the audit log. Apply returns ErrInvalid if there are no events or
// an event has no type.
type RecordEvents struct {
	Events []Event
}

// Kind implements Command.
func (*RecordEvents) Kind() CommandKind { return KindRecordEvents }

// apply only validates the events. They change no table, and are stored only in the audit
// entry that applier.record writes.
func (c *RecordEvents) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if len(c.Events) == 0 {
		return fmt.Errorf("%w: no events", ErrInvalid)
	}
	for _, e := range c.Events {
		if e.Type == "" {
			return fmt.Errorf("%w: an event needs a type", ErrInvalid)
		}
	}
	if t.rules().recoveryCancelsActions && slices.ContainsFunc(c.Events, func(e Event) bool { return e.Type == EventRecovered }) {
		return t.cancelActions()
	}
	return nil
}

// The events for changes under a verified_in rule.
const (
	// EventPromoted reports that a change was approved with a receipt from another environment.
	EventPromoted EventType = "promoted"
	// EventPromotionOverridden reports that the root signers let a change go without a receipt.
	EventPromotionOverridden EventType = "promotion-overridden"
)

// EventManualExec reports that a command was started in a container with docker exec.
const EventManualExec EventType = "docker-exec"

// The events for a service whose replicas fail their requests; see package traffic.
const (
	EventRequestsFailing   EventType = "requests-failing"
	EventRequestsRecovered EventType = "requests-recovered"
	EventURLsMissing       EventType = "urls-missing"
)

// The events for the other faults of a deployment; see status.Fault.
const (
	EventFault      EventType = "fault"
	EventFaultEnded EventType = "fault-ended"
)

// EventReplicaReplaced reports that a replica is stopped and replaced, because it stays unhealthy.
const EventReplicaReplaced EventType = "replica-replaced"

// EventBooted reports that a node has started again after its machine was shut down or lost power.
const EventBooted EventType = "booted"
