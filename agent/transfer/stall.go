package transfer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// ErrStalled is returned when the stream stays open but makes no progress.
var ErrStalled = errors.New("the other node stopped responding")

const (
	// pullTimeout is how long a pass waits for the source node. It doubles after each stalled pass,
	// up to maxPullTimeout, so that a slow source eventually succeeds.
	pullTimeout    = 2 * time.Minute
	maxPullTimeout = 64 * time.Minute
	// firstResponseDelay is added to the wait for the first response: the source first flushes
	// its disk, or waits up to five minutes for the volume's writers to stop.
	firstResponseDelay = 5 * time.Minute
	// serveTimeout is how long the source waits for the other node during the last pass. The
	// volume's service stays stopped during that wait.
	serveTimeout = 10 * time.Minute
	// keepAliveInterval is the longest time for which the source compares blocks without sending one.
	keepAliveInterval = 10 * time.Second
)

// watchdog cancels a pass that has been blocked on its stream for too long without progress. Time
// spent on the local disk, outside of calls to the stream, does not count.
type watchdog struct {
	cancel context.CancelCauseFunc

	mu      sync.Mutex // guards the fields below
	timeout time.Duration
	blocked int // calls to the stream that have not returned
	timer   *time.Timer
}

// newWatchdog returns a watchdog. When the timeout expires, the watchdog calls the cancel function
// with an error that wraps ErrStalled.
func newWatchdog(timeout time.Duration, cancel context.CancelCauseFunc) *watchdog {
	w := &watchdog{cancel: cancel, timeout: timeout}
	w.timer = time.AfterFunc(timeout, w.expire)
	w.timer.Stop()
	return w
}

func (w *watchdog) expire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancel(fmt.Errorf("%w: no data for %v", ErrStalled, w.timeout))
}

func (w *watchdog) setTimeout(timeout time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timeout = timeout
}

// enter, leave and progress each restart the watchdog's timeout. Call enter before each call to the
// stream, and leave after it. Call progress during local work that the other node is waiting for.
func (w *watchdog) enter()    { w.restart(1) }
func (w *watchdog) leave()    { w.restart(-1) }
func (w *watchdog) progress() { w.restart(0) }

func (w *watchdog) restart(delta int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.blocked += delta; w.blocked > 0 {
		w.timer.Reset(w.timeout)
	} else {
		w.timer.Stop()
	}
}

// watchedRequests is the receiving node's stream under a watchdog.
type watchedRequests struct {
	Requests
	watchdog *watchdog
	timeout  time.Duration // applies after the first response
}

func (s watchedRequests) Send(m *jacov1.CopyRequest) error {
	s.watchdog.enter()
	defer s.watchdog.leave()
	return s.Requests.Send(m)
}

func (s watchedRequests) Recv() (*jacov1.CopyResponse, error) {
	s.watchdog.enter()
	defer s.watchdog.leave()
	defer s.watchdog.setTimeout(s.timeout)
	return s.Requests.Recv()
}

// watchedAnswers is the source's stream under a watchdog.
type watchedAnswers struct {
	Answers
	watchdog *watchdog
}

func (s watchedAnswers) Send(m *jacov1.CopyResponse) error {
	s.watchdog.enter()
	defer s.watchdog.leave()
	return s.Answers.Send(m)
}

func (s watchedAnswers) Recv() (*jacov1.CopyRequest, error) {
	s.watchdog.enter()
	defer s.watchdog.leave()
	return s.Answers.Recv()
}
