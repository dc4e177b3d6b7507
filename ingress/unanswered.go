package ingress

import (
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/traffic"
)

// waitingRequests holds the requests for which a backend has not begun its response yet. A timer for each request would
// cost allocations, so TakeResponses checks them instead.
type waitingRequests struct {
	mu   sync.Mutex              // guards the field below
	sent map[*exchange]time.Time // when each request was sent
}

func (w *waitingRequests) add(x *exchange, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.sent == nil {
		w.sent = map[*exchange]time.Time{}
	}
	w.sent[x] = now
}

// remove ends a request's wait, and returns how long the backend has had the whole request. The result is zero if the
// request has already counted as unanswered.
func (w *waitingRequests) remove(x *exchange, now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	sent, found := w.sent[x]
	if !found {
		return 0
	}
	delete(w.sent, x)
	return x.waited(sent, now)
}

// countOverdue counts and removes the requests that have waited for traffic.UnansweredTimeout. They are not cancelled. It
// reports whether other requests still wait.
func (b *backend) countOverdue(failures *failureCounter, now time.Time) (remain bool) {
	w := &b.waiting
	w.mu.Lock()
	defer w.mu.Unlock()
	for x, sent := range w.sent {
		if x.waited(sent, now) >= traffic.UnansweredTimeout {
			b.count(x, statusUnanswered)
			failures.add(x, statusUnanswered)
			x.isOverdue = true
			delete(w.sent, x)
		}
	}
	return len(w.sent) > 0
}

// waited returns how long a request that was sent at the given time has waited. The time of an upload is the client's, and
// does not count.
func (x *exchange) waited(sent, now time.Time) time.Duration {
	if x.uploading.Load() {
		return 0
	}
	if uploaded := x.uploadedAt.Load(); uploaded != 0 {
		return min(now.Sub(sent), now.Sub(time.Unix(0, uploaded)))
	}
	return now.Sub(sent)
}
