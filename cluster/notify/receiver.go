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
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/signing"
)

const (
	// maxQueue limits the queue of one receiver. When the queue is full, the oldest message is
	// dropped.
	maxQueue = 256
	// The retry delay starts at minRetryDelay and doubles with each consecutive failure, up to
	// maxRetryDelay.
	minRetryDelay = time.Second
	maxRetryDelay = 5 * time.Minute
	// maxMessageAge is the age after which a message is no longer retried.
	maxMessageAge = 24 * time.Hour
	// failuresToRecord is the number of consecutive failures at which an audit event is recorded.
	// Fewer failures are only logged, because they may be transient. An event is always recorded
	// when retries of a message stop.
	failuresToRecord = 3
	recordTimeout    = 10 * time.Second
)

// sender delivers a message. Its errors contain no secrets, and wrap errPermanent if retrying the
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
type clusterInfo struct {
	id, name     string
	branch       string
	environments []string
}

// qualify returns the name of a unit with its environment, such as shop@staging. It returns the name
// unchanged on a cluster without environments.
func (c clusterInfo) qualify(unit string) string {
	return signing.QualifiedName(signing.SplitUnitName(c.environments, unit))
}

// qualifiedName returns the cluster's name with its first environment, if it has any.
func (c clusterInfo) qualifiedName() string {
	_, first := signing.SplitUnitName(c.environments, "")
	return signing.QualifiedName(c.name, first)
}

// errPermanent marks a permanent error, which is not retried.
var errPermanent = errors.New("permanent failure")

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
	info   clusterInfo // used only by the notifier's loop
	record func(ctx context.Context, events []cluster.Event) (index uint64, err error)
	now    func() time.Time
	logger *slog.Logger
	wake   chan struct{}

	mu      sync.Mutex // guards the fields below
	tracker *tracker
	queue   []message
}

// enqueueNew queues the facts that are new to the receiver. It returns the time at which the next
// delayed fact is due, or the zero time if no fact is delayed.
func (r *receiver) enqueueNew(facts func(input) []fact, in input, now time.Time) (next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	in.open = r.tracker.open
	send, next := r.tracker.selectNew(facts(in), in.scope, now)
	for _, f := range send {
		r.enqueueLocked(message{fact: f, id: messageID(r.info.id, r.name, f), at: now, info: r.info})
	}
	if len(send) > 0 {
		wait.Wake(r.wake)
	}
	return next
}

// dueDeployments returns the deployment of each delayed fact that is due, or "" for a fact about none.
func (r *receiver) dueDeployments(now time.Time) (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range r.tracker.delayed {
		if !now.Before(d.due) {
			names = append(names, d.deployment)
		}
	}
	return names
}

// enqueueLocked appends m to the queue and drops older messages with the same subject, which are
// now outdated. Older drift messages stay, because each reports different corrections.
func (r *receiver) enqueueLocked(m message) {
	if m.subject != driftSubject {
		r.queue = slices.DeleteFunc(r.queue, func(o message) bool { return o.subject == m.subject })
	}
	if m.fault.Kind != "" && m.value != faultEnded { // the news that the deployment is healthy is outdated too
		r.queue = slices.DeleteFunc(r.queue,
			func(o message) bool { return o.subject == deploymentPrefix+m.notice.Deployment })
	}
	if len(r.queue) == maxQueue {
		r.logger.Warn("notification queue is full; dropping the oldest notification", "receiver", r.name, "subject", r.queue[0].subject)
		r.queue = slices.Delete(r.queue, 0, 1)
	}
	r.queue = append(r.queue, m)
}

// messageID derives a message's ID from the fact and its previous delivery. Leaders that know the
// same delivery history compute the same ID.
func messageID(cluster, receiver string, f fact) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "jaco notification 1\x00%s\x00%s\x00%s\x00%s\x00%d\x00%d",
		cluster, receiver, f.subject, f.value, f.previous.index, f.previous.queued))
	return "msg_" + hex.EncodeToString(sum[:16])
}

// peek returns the oldest queued message without removing it.
func (r *receiver) peek() (message, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 {
		return message{}, false
	}
	return r.queue[0], true
}

// dequeue removes m from the queue. A newer message that has replaced m stays queued.
func (r *receiver) dequeue(m message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = slices.DeleteFunc(r.queue, func(o message) bool { return o.id == m.id })
}

// run sends the queued messages in order until ctx is done.
func (r *receiver) run(ctx context.Context) {
	failures := 0
	for ctx.Err() == nil {
		m, queued := r.peek()
		if !queued {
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
			r.dequeue(m)
			r.recordDelivery(ctx, m)
			continue
		}
		failures++
		final := errors.Is(err, errPermanent) || r.now().Sub(m.at) > maxMessageAge
		r.logger.Warn("cannot deliver a notification", "receiver", r.name, "subject", m.subject, "value", m.value, "failures", failures, "final", final, "error", err)
		if final || failures == failuresToRecord {
			r.recordFailure(ctx, m, err)
		}
		if final {
			r.dequeue(m)
			continue
		}
		if !wait.Sleep(ctx, retryDelay(failures, err)) {
			return
		}
	}
}

// retryDelay returns the delay after the given number of consecutive failures. A server can request
// a longer delay with Retry-After, which is honored up to one hour.
func retryDelay(failures int, err error) time.Duration {
	delay := wait.Backoff{Min: minRetryDelay, Max: maxRetryDelay}.Delay(failures - 1)
	if asked, ok := errors.AsType[*retryError](err); ok {
		delay = max(delay, min(asked.after, time.Hour))
	}
	return delay
}

// recordDelivery records the delivery of m in the raft log.
func (r *receiver) recordDelivery(ctx context.Context, m message) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	index, err := r.record(ctx, []cluster.Event{deliveryEvent(r.name, m.fact)})
	if err != nil {
		r.logger.Debug("cannot record a delivered notification in the audit log", "receiver", r.name, "error", err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tracker.markRecorded(m.fact, index)
}

// recordFailure records an audit event for the failed delivery of m.
func (r *receiver) recordFailure(ctx context.Context, m message, cause error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	event := deliveryEvent(r.name, m.fact)
	event.Type, event.Notification = cluster.EventNotNotified, cluster.Notification{}
	event.Message = fmt.Sprintf("cannot notify %s of %s (%s): %s", r.name, m.subject, m.value, cause)
	if _, err := r.record(ctx, []cluster.Event{event}); err != nil {
		r.logger.Debug("cannot record a failed notification in the audit log", "receiver", r.name, "error", err)
	}
}
