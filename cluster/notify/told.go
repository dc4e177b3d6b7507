package notify

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// recallEntries is how many recent audit entries are searched for earlier deliveries. An older
// delivery is treated as if it had never happened.
const recallEntries = 16384

// told holds the last delivery to one receiver for each subject.
type told map[string]tale

// tale is the last delivery for one subject.
type tale struct {
	value string
	// index is the raft index of the last recorded delivery, or 0 if there is none. since counts
	// the messages queued after that delivery. The next message's ID is derived from both.
	index uint64
	since int
}

// tellEvent returns the event that records the delivery of f to a receiver.
func tellEvent(receiver string, f fact) cluster.Event {
	sent := cluster.Notification{Receiver: receiver, Subject: f.subject, Value: f.value}
	e := cluster.Event{Type: cluster.EventNotified, Deployment: f.notice.Deployment, Notification: sent, Message: sent.Message()}
	revision := f.notice.Revision
	if f.status.revision != "" {
		revision = f.status.revision
	}
	if id, err := signing.ParseHash(revision); err == nil {
		e.Revision = id
	}
	return e
}

// recall reads the recorded deliveries from the audit log, by receiver name.
func recall(snapshot *cluster.Snapshot) (map[string]told, error) {
	all := map[string]told{}
	head := snapshot.AuditHead().Number
	for e, err := range snapshot.Events(head-min(head, recallEntries), true) {
		if err != nil {
			return all, fmt.Errorf("read what was told: %w", err)
		}
		sent := e.Notification
		if e.Type != cluster.EventNotified || sent == (cluster.Notification{}) {
			continue
		}
		if all[sent.Receiver] == nil {
			all[sent.Receiver] = told{}
		}
		if _, newer := all[sent.Receiver][sent.Subject]; !newer {
			all[sent.Receiver][sent.Subject] = tale{value: sent.Value, index: e.Index}
		}
	}
	return all, nil
}

// book tracks the values that were sent to one receiver, and the values whose settle delay is still
// running.
type book struct {
	told  told
	since map[string]settling // by subject
	begun bool
}

// settling is a value and the time at which it was first observed.
type settling struct {
	value string
	at    time.Time
}

func newBook(known told) *book {
	if known == nil {
		known = told{}
	}
	return &book{told: known, since: map[string]settling{}}
}

// news returns the facts to send, sorted by subject, and marks them as sent. next is the time at
// which the next delayed fact is due, or zero if there is none.
func (b *book) news(facts []fact, now time.Time) (tell []fact, next time.Time) {
	present := map[string]bool{}
	for _, f := range facts {
		f = b.follow(f)
		present[f.subject] = true
		known, ever := b.told[f.subject]
		switch due := b.due(f, known, now); {
		case f.hold || known.value == f.value:
		case f.silent, f.fine && !ever && (f.relief || !b.begun):
			b.told[f.subject] = tale{f.value, known.index, known.since}
		case now.Before(due):
			if next.IsZero() || due.Before(next) {
				next = due
			}
			continue
		default:
			tell = append(tell, b.tell(f))
		}
		delete(b.since, f.subject)
	}
	b.begun = true
	for subject := range b.since {
		if !present[subject] {
			delete(b.since, subject)
		}
	}
	for subject, known := range b.told {
		if present[subject] || !strings.HasPrefix(subject, statusPrefix) {
			continue
		}
		if f := replaced(subject, known.value); f != nil {
			tell = append(tell, b.tell(*f))
		}
		delete(b.told, subject)
	}
	slices.SortFunc(tell, func(a, b fact) int { return strings.Compare(a.subject, b.subject) })
	return tell, next
}

// follow keeps a change's status on the commit that was first reported as awaiting approval. Later
// pushes can cause the change to be approved at a different commit. After the approval, follow
// appends that commit's hash to the value so that later passes still find the match.
func (b *book) follow(f fact) fact {
	approved := " for " + short(f.status.revision)
	for subject, known := range b.told {
		if !strings.HasPrefix(subject, statusPrefix) || subject == f.subject || unitOf(subject) != unitOf(f.subject) {
			continue
		}
		switch {
		case f.follows && known.value == f.value:
		case f.content != "" && (known.value == waitsFor(f.content) || strings.HasSuffix(known.value, approved)):
			f.value += approved
		default:
			continue
		}
		f.subject, f.status.revision = subject, strings.TrimPrefix(subject, unitOf(subject))
		return f
	}
	return f
}

// due returns the earliest time at which f may be sent. It starts the settle delay if f's value is
// new.
func (b *book) due(f fact, known tale, now time.Time) time.Time {
	if f.settle == 0 || f.hold || f.silent || known.value == f.value {
		return now
	}
	if b.since[f.subject].value != f.value {
		b.since[f.subject] = settling{f.value, now}
	}
	return b.since[f.subject].at.Add(f.settle)
}

// tell marks f as sent and returns it with its previous delivery attached.
func (b *book) tell(f fact) fact {
	known := b.told[f.subject]
	f.after = known
	b.told[f.subject] = tale{value: f.value, index: known.index, since: known.since + 1}
	return f
}

// recorded stores the raft index at which f's delivery was recorded, unless the subject's value has
// changed since.
func (b *book) recorded(f fact, index uint64) {
	if known, ok := b.told[f.subject]; ok && known.value == f.value {
		b.told[f.subject] = tale{value: f.value, index: index}
	}
}

// driftTold returns a delivery that marks all drift up to the given audit entry as reported.
func driftTold(number uint64) tale { return tale{value: strconv.FormatUint(number, 10)} }

// number returns the number of the last audit entry whose drift was reported, or 0 if there is
// none.
func (t told) number() uint64 {
	n, err := strconv.ParseUint(t[driftSubject].value, 10, 64)
	if err != nil {
		return 0
	}
	return n
}
