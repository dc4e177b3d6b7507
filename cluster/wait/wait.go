// Package wait provides the primitives that the daemon's loops use to sleep, to retry and to wake
// each other. It uses the real clock; tests run it in virtual time with testing/synctest.
package wait

import (
	"context"
	"sync"
	"time"
)

// Sleep pauses for d or until ctx is done. It reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-ctx.Done():
		case <-timer.C:
		}
	}
	return ctx.Err() == nil
}

// Wake sends on ch without blocking. With a buffer of one, the receiver wakes once for any number
// of calls that were made while it was busy.
func Wake(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Signal notifies any number of goroutines of a change. The zero value is ready to use. A Signal
// must not be copied after first use.
type Signal struct {
	mu      sync.Mutex // guards changed
	changed chan struct{}
}

// Changed returns a channel that the next Broadcast closes. Call it before reading the watched
// data, so that a change between the read and the wait is not missed.
func (s *Signal) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// Broadcast closes the channel that Changed has returned since the previous Broadcast.
func (s *Signal) Broadcast() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// Backoff computes retry delays that double from Min up to Max. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration
	// Random returns a number in [0, 1), like rand.Float64. If it is set, each delay is shortened by
	// a random amount of up to half, so that nodes that fail together do not retry together.
	Random func() float64

	retries int // calls of Next since the last Reset
}

// Delay returns the delay before retry number n, counted from zero. It is for callers that keep
// their own count of failures.
func (b Backoff) Delay(n int) time.Duration {
	n = max(n, 0)
	// Max is shifted instead of Min, because shifting Min could overflow.
	delay := b.Max
	if b.Min <= b.Max>>n {
		delay = b.Min << n
	}
	if b.Random != nil {
		delay -= time.Duration(b.Random() * float64(delay/2))
	}
	return delay
}

// After returns the delay that follows the given delay, or Min after a delay of 0. It is for callers that
// store their last delay, and it ignores Random.
func (b Backoff) After(previous time.Duration) time.Duration {
	return min(max(2*previous, b.Min), b.Max)
}

// Next returns the delay before the next retry: Min at first, then twice the previous delay.
func (b *Backoff) Next() time.Duration {
	b.retries++
	return b.Delay(b.retries - 1)
}

// Reset makes Next start from Min again.
func (b *Backoff) Reset() { b.retries = 0 }
