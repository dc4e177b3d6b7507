package notify

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

const (
	// maxQueue limits the queue of one receiver. When it is full, the oldest message is dropped.
	maxQueue = 256
	// The retry delay starts at firstRetry and doubles with each consecutive failure, up to
	// lastRetry.
	firstRetry = time.Second
	lastRetry  = 5 * time.Minute
	// giveUp is the age after which a message is no longer retried.
	giveUp = 24 * time.Hour
	// failuresToRecord is the number of consecutive failures at which an audit event is recorded,
	// so that a transient failure is only logged. Giving up on a message is always recorded.
	failuresToRecord = 3
	recordTimeout    = 10 * time.Second
)

// sender delivers a message. Its errors contain no secrets, and wrap errFinal if retrying the
// message cannot succeed.
type sender interface {
	send(ctx context.Context, m message) error
}

// message is a fact that is queued for a receiver.
type message struct {
	fact
	// id is stable across retries and leader changes, so receivers can detect duplicates.
	id   string
	at   time.Time // when the message was queued
	info clusterInfo
}

// clusterInfo identifies the cluster in messages.
type clusterInfo struct{ id, name string }

// errFinal marks a permanent error, which is not retried.
var errFinal = errors.New("not tried again")

// retryError is an error with the retry delay that the receiver requested.
type retryError struct {
	err   error
	after time.Duration
}

// Error implements error.
func (e *retryError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e *retryError) Unwrap() error { return e.err }

// receiver queues and delivers the messages for one channel or for the forge.
type receiver struct {
	name   string
	sender sender
	info   clusterInfo
	record func(ctx context.Context, events []cluster.Event) (index uint64, err error)
	now    func() time.Time
	logger *slog.Logger
	wake   chan struct{}

	mu    sync.Mutex // guards the fields below
	book  *book
	queue []message
}

// take queues the facts that are new to the receiver. It returns the time at which the next delayed
// fact is due, or the zero time if there is none.
func (r *receiver) take(facts []fact, now time.Time) (next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	tell, next := r.book.news(facts, now)
	for _, f := range tell {
		r.enqueueLocked(message{fact: f, id: messageID(r.info.id, r.name, f), at: now, info: r.info})
	}
	if len(tell) > 0 {
		select {
		case r.wake <- struct{}{}:
		default:
		}
	}
	return next
}

// enqueueLocked appends m to the queue and drops older messages with the same subject, which are
// now outdated. Older drift messages stay, because each reports different corrections.
func (r *receiver) enqueueLocked(m message) {
	if m.subject != driftSubject {
		r.queue = slices.DeleteFunc(r.queue, func(o message) bool { return o.subject == m.subject })
	}
	if len(r.queue) == maxQueue {
		r.logger.Warn("too many notifications wait; the oldest is dropped", "receiver", r.name, "subject", r.queue[0].subject)
		r.queue = slices.Delete(r.queue, 0, 1)
	}
	r.queue = append(r.queue, m)
}

// messageID derives a message's ID from the fact and its previous delivery. Leaders that know the
// same delivery history compute the same ID.
func messageID(cluster, receiver string, f fact) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "jaco notification 1\x00%s\x00%s\x00%s\x00%s\x00%d\x00%d", cluster, receiver, f.subject, f.value, f.after.index, f.after.since))
	return "msg_" + hex.EncodeToString(sum[:16])
}

// first returns the oldest queued message without removing it.
func (r *receiver) first() (message, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 {
		return message{}, false
	}
	return r.queue[0], true
}

// done removes m from the queue. A newer message that has replaced m stays queued.
func (r *receiver) done(m message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = slices.DeleteFunc(r.queue, func(o message) bool { return o.id == m.id })
}

// run sends the queued messages in order until ctx is done.
func (r *receiver) run(ctx context.Context) {
	failures := 0
	for ctx.Err() == nil {
		m, waits := r.first()
		if !waits {
			select {
			case <-ctx.Done():
			case <-r.wake:
			}
			continue
		}
		err := r.sender.send(ctx, m)
		switch {
		case ctx.Err() != nil: // the receiver was stopped; its successor sends the message
			return
		case err == nil:
			failures = 0
			r.done(m)
			r.tell(ctx, m)
			continue
		}
		failures++
		final := errors.Is(err, errFinal) || r.now().Sub(m.at) > giveUp
		r.logger.Warn("a notification was not taken", "receiver", r.name, "subject", m.subject, "value", m.value, "failures", failures, "final", final, "error", err)
		if final || failures == failuresToRecord {
			r.complain(ctx, m, err)
		}
		if final {
			r.done(m)
			continue
		}
		if !pause(ctx, retryAfter(failures, err)) {
			return
		}
	}
}

// retryAfter returns the delay after the given number of consecutive failures. If the receiver
// requested a longer delay, that is used, up to one hour.
func retryAfter(failures int, err error) time.Duration {
	const enough = 10 // doublings to exceed lastRetry; the cap prevents an overflow
	wait := min(lastRetry, firstRetry<<min(failures-1, enough))
	var asked *retryError
	if errors.As(err, &asked) {
		wait = max(wait, min(asked.after, time.Hour))
	}
	return wait
}

// tell records the delivery of m in the raft log.
func (r *receiver) tell(ctx context.Context, m message) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	index, err := r.record(ctx, []cluster.Event{tellEvent(r.name, m.fact)})
	if err != nil {
		r.logger.Debug("it is not recorded who was told", "receiver", r.name, "error", err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.book.recorded(m.fact, index)
}

// complain records an audit event for the failed delivery of m.
func (r *receiver) complain(ctx context.Context, m message, cause error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	event := tellEvent(r.name, m.fact)
	event.Type, event.Notification = cluster.EventNotNotified, cluster.Notification{}
	event.Message = fmt.Sprintf("%s was not told %s %s: %s", r.name, m.subject, m.value, cause)
	if _, err := r.record(ctx, []cluster.Event{event}); err != nil {
		r.logger.Debug("it is not recorded who was not told", "receiver", r.name, "error", err)
	}
}

// pause sleeps for d. It returns false if ctx is done first.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
