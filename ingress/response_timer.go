package ingress

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// responseTimeoutError is returned when a replica does not send its response header within the
// route's timeout. It reports itself as a timeout, so Caddy responds with 504.
type responseTimeoutError struct {
	limit time.Duration
	// clientStalled is set if the ingress was waiting for more of the request body.
	clientStalled bool
}

func (e *responseTimeoutError) Error() string {
	if e.clientStalled {
		return "the client sent no data for " + e.limit.String()
	}
	return "no response within " + e.limit.String()
}
func (*responseTimeoutError) Timeout() bool   { return true }
func (*responseTimeoutError) Temporary() bool { return false }

var _ net.Error = (*responseTimeoutError)(nil)

// responseTimer enforces a route's timeout for one attempt. It restarts whenever a part of the
// request body is forwarded, so the time of an upload does not count.
type responseTimer struct {
	limit time.Duration
	timer *time.Timer

	mu      sync.Mutex // guards the fields below
	reading bool       // a read of the request body is in progress
	stopped bool
	expired *responseTimeoutError
}

// startResponseTimer starts a timer that aborts r by calling cancel. It replaces r.Body.
func startResponseTimer(r *http.Request, limit time.Duration, cancel context.CancelFunc) *responseTimer {
	t := &responseTimer{limit: limit}
	client, _ := caddyhttp.IdleTimeoutsFromContext(r.Context())
	t.timer = time.AfterFunc(limit, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.stopped || t.expired != nil {
			return
		}
		t.expired = &responseTimeoutError{limit: limit, clientStalled: t.reading}
		cancel()
		if t.reading && client != nil {
			// net/http's transport does not return until the read ends. If the deadline cannot be
			// set, the read ends after Options.BodyIdleTimeout.
			_ = client.SetReadDeadline(time.Unix(1, 0))
		}
	})
	if hasBody(r) {
		r.Body = &timedBody{ReadCloser: r.Body, timer: t}
	}
	return t
}

// stop stops the timer. It returns an error if the timer has already expired.
func (t *responseTimer) stop() *responseTimeoutError {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.timer.Stop()
	return t.expired
}

// recordRead records the start or the end of a read of the request body, and restarts the timer. It
// returns an error if the timer has already expired.
func (t *responseTimer) recordRead(reading bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reading = reading
	if t.expired != nil {
		return t.expired
	}
	if !t.stopped {
		t.timer.Reset(t.limit)
	}
	return nil
}

// timedBody is a request body whose reads restart a responseTimer.
type timedBody struct {
	io.ReadCloser
	timer *responseTimer
}

func (b *timedBody) Read(p []byte) (int, error) {
	if err := b.timer.recordRead(true); err != nil {
		return 0, err
	}
	n, err := b.ReadCloser.Read(p)
	if expired := b.timer.recordRead(false); expired != nil {
		return 0, expired
	}
	return n, err
}
