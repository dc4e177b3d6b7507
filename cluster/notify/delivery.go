package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// historyEntries is how many recent audit entries are searched for earlier deliveries. An older
// delivery is treated as if it had never happened.
const historyEntries = 16384

// deliveries maps each subject, such as "deployment/shop", to the last message that was sent about
// it to one receiver.
type deliveries map[string]delivery

// delivery is the last delivery for one subject.
type delivery struct {
	value string
	// index is the raft index of the last recorded delivery, or 0 if no delivery was recorded.
	index uint64
	// queued counts the messages that were queued after the last recorded delivery. The ID of the
	// next message is derived from this count and the raft index.
	queued int
}

// deliveryEvent returns the event that records the delivery of f to a receiver.
func deliveryEvent(receiver string, f fact) cluster.Event {
	sent := cluster.Notification{Receiver: receiver, Subject: f.subject, Value: f.value}
	e := cluster.Event{Type: cluster.EventNotified, Deployment: f.notice.Deployment, Notification: sent, Message: sent.Message()}
	if receiver == journalReceiver {
		e.Type = journalEventType(f)
		e.Message = f.notice.Text
	}
	revision := f.notice.Revision
	if f.status.revision != "" {
		revision = f.status.revision
	}
	if id, err := signing.ParseHash(revision); err == nil {
		e.Revision = id
	}
	return e
}

// loadDeliveries reads the recorded deliveries from the audit log, by receiver name.
func loadDeliveries(snapshot *cluster.Snapshot) (map[string]deliveries, error) {
	all := map[string]deliveries{}
	head := snapshot.AuditHead().Number
	for e, err := range snapshot.Events(head-min(head, historyEntries), true) {
		if err != nil {
			return all, fmt.Errorf("read earlier notifications from the audit log: %w", err)
		}
		sent := e.Notification
		if sent == (cluster.Notification{}) {
			continue
		}
		if all[sent.Receiver] == nil {
			all[sent.Receiver] = deliveries{}
		}
		if _, newer := all[sent.Receiver][sent.Subject]; !newer {
			all[sent.Receiver][sent.Subject] = delivery{value: sent.Value, index: e.Index}
		}
	}
	return all, nil
}

// tracker decides which facts are new to one receiver. It remembers the values that were sent, and
// the values that are held back until fact.delay has passed.
type tracker struct {
	sent    deliveries
	delayed map[string]delayedValue // by subject
	// commits holds the subjects in sent that are commit statuses, by unit.
	commits map[string][]string
	open    openFaults
	started bool
}

// delayedValue is a value and the time at which it may be sent.
type delayedValue struct {
	value      string
	due        time.Time
	deployment string // "" if the fact is about no deployment
}

func newTracker(known deliveries) *tracker {
	t := &tracker{sent: deliveries{}, delayed: map[string]delayedValue{}, commits: map[string][]string{},
		open: openFaults{}}
	for subject, last := range known {
		t.set(subject, last)
	}
	return t
}

// set stores the last delivery for a subject.
func (t *tracker) set(subject string, last delivery) {
	if _, known := t.sent[subject]; !known {
		if unit, _, isStatus := splitStatusSubject(subject); isStatus {
			t.commits[unit] = append(t.commits[unit], subject)
		}
	}
	t.sent[subject] = last
	t.open.set(subject, last.value)
}

// selectNew returns the facts to send now, sorted by subject, and marks them as sent. The facts must
// include all that the scope covers. The second result is the time at which the next delayed fact is due,
// or zero if no fact is delayed.
func (t *tracker) selectNew(facts []fact, of scope, now time.Time) (send []fact, next time.Time) {
	present := map[string]bool{}
	for _, f := range facts {
		f = t.keepOnPendingCommit(f)
		present[f.subject] = true
		known, ever := t.sent[f.subject]
		reportsFirstSuccess := t.started && !f.recoveryOnly
		isHealthyBaseline := f.healthy && !ever && !reportsFirstSuccess
		countsAsSent := f.unsubscribed || f.isCovered || isHealthyBaseline
		switch due := t.dueTime(f, known, now); {
		case f.keepLast || known.value == f.value:
		case countsAsSent:
			t.set(f.subject, delivery{f.value, known.index, known.queued})
		case now.Before(due):
			continue
		default:
			send = append(send, t.markSent(f))
		}
		delete(t.delayed, f.subject)
	}
	t.started = true
	for subject, d := range t.delayed {
		if !present[subject] && (of == nil || of[d.deployment]) {
			delete(t.delayed, subject)
		} else if next.IsZero() || d.due.Before(next) {
			next = d.due
		}
	}
	units := of.units()
	if of == nil {
		units = slices.Collect(maps.Keys(t.commits))
	}
	for _, unit := range units {
		send = append(send, t.dropReplaced(unit, present)...)
	}
	slices.SortFunc(send, func(a, b fact) int { return strings.Compare(a.subject, b.subject) })
	return send, next
}

// dropReplaced forgets the commit statuses of a unit that are not present any more. It returns the final
// statuses for those that were pending.
func (t *tracker) dropReplaced(unit string, present map[string]bool) (send []fact) {
	t.commits[unit] = slices.DeleteFunc(t.commits[unit], func(subject string) bool {
		if present[subject] {
			return false
		}
		if f := replacedStatus(subject, t.sent[subject].value); f != nil {
			send = append(send, t.markSent(*f))
		}
		delete(t.sent, subject)
		return true
	})
	if len(t.commits[unit]) == 0 {
		delete(t.commits, unit)
	}
	return send
}

// keepOnPendingCommit redirects a commit status to the commit on which the same change was first
// reported as awaiting approval. After later pushes, the change may be approved at a different
// commit, but its status should stay on the first commit.
//
// Once the change is approved, the hash of the later commit is appended to the fact's value, so
// that later evaluations still find the first commit.
func (t *tracker) keepOnPendingCommit(f fact) fact {
	approved := approvedAtSuffix + short(f.status.revision)
	unit, _, isStatus := splitStatusSubject(f.subject)
	if !isStatus {
		return f
	}
	for _, subject := range t.commits[unit] {
		switch known := t.sent[subject]; {
		case subject == f.subject:
			continue
		case f.awaitsApproval && known.value == f.value:
		case f.content != "" && (known.value == approvalValue(f.content) || strings.HasSuffix(known.value, approved)):
			f.value += approved
		default:
			continue
		}
		f.subject = subject
		_, f.status.revision, _ = splitStatusSubject(subject)
		return f
	}
	return f
}

// dueTime returns the earliest time at which f may be sent. It starts the delay if f's value is
// new.
func (t *tracker) dueTime(f fact, known delivery, now time.Time) time.Time {
	needsNoMessage := f.keepLast || f.unsubscribed || known.value == f.value
	if f.delay == 0 || needsNoMessage {
		return now
	}
	if t.delayed[f.subject].value != f.value {
		t.delayed[f.subject] = delayedValue{f.value, now.Add(f.delay), cmp.Or(f.notice.Deployment, f.status.unit)}
	}
	return t.delayed[f.subject].due
}

// markSent marks f as sent and returns it with its previous delivery attached.
func (t *tracker) markSent(f fact) fact {
	known := t.sent[f.subject]
	f.previous = known
	t.set(f.subject, delivery{value: f.value, index: known.index, queued: known.queued + 1})
	return f
}

// markRecorded stores the raft index at which f's delivery was recorded. It does nothing if the
// subject's value has changed in the meantime.
func (t *tracker) markRecorded(f fact, index uint64) {
	if known, ok := t.sent[f.subject]; ok && known.value == f.value {
		t.sent[f.subject] = delivery{value: f.value, index: index}
	}
}

// driftDelivery returns a delivery that marks all drift corrections up to the given audit entry as
// reported.
func driftDelivery(number uint64) delivery { return delivery{value: strconv.FormatUint(number, 10)} }

// lastDriftEntry returns the number of the audit entry up to which drift corrections were reported,
// or 0 if that number is unknown.
func (t deliveries) lastDriftEntry() uint64 {
	n, err := strconv.ParseUint(t[driftSubject].value, 10, 64)
	if err != nil {
		return 0
	}
	return n
}
