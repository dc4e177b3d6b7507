package wait_test

import (
	"context"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		for _, tc := range []struct {
			sleep, elapsed time.Duration
			active         bool
		}{
			{0, 0, true},
			{time.Minute, time.Minute, true},
			{time.Minute, 30 * time.Second, false},
			{0, 0, false},
		} {
			start := time.Now()
			if active := wait.Sleep(ctx, tc.sleep); active != tc.active || time.Since(start) != tc.elapsed {
				t.Errorf("Sleep(%v) = %t after %v, want %t after %v", tc.sleep, active, time.Since(start), tc.active, tc.elapsed)
			}
		}
	})
}

func TestWakeMergesCalls(t *testing.T) {
	ch := make(chan struct{}, 1)
	wait.Wake(ch)
	wait.Wake(ch)
	if len(ch) != 1 {
		t.Errorf("%d wake-ups are pending, want 1", len(ch))
	}
}

func TestSignalWakesEarlierWaitersOnly(t *testing.T) {
	closed := func(ch <-chan struct{}) bool {
		select {
		case <-ch:
			return true
		default:
			return false
		}
	}
	var s wait.Signal
	s.Broadcast()
	first, second := s.Changed(), s.Changed()
	if closed(first) {
		t.Error("the channel is closed before Broadcast")
	}
	s.Broadcast()
	if !closed(first) || !closed(second) {
		t.Error("Broadcast left a waiter blocked")
	}
	if closed(s.Changed()) {
		t.Error("Changed returned a closed channel after Broadcast")
	}
}

func TestBackoffJitter(t *testing.T) {
	for random, want := range map[float64]time.Duration{0: 4 * time.Second, 0.5: 3 * time.Second} {
		b := wait.Backoff{Min: time.Second, Max: 4 * time.Second, Random: func() float64 { return random }}
		if got := b.Delay(9); got != want {
			t.Errorf("delay with random number %v = %s, want %s", random, got, want)
		}
	}
}

func TestBackoff(t *testing.T) {
	b := wait.Backoff{Min: time.Second, Max: 5 * time.Second}
	got := []time.Duration{b.Next(), b.Next(), b.Next(), b.Next(), b.Next()}
	b.Reset()
	got = append(got, b.Next())
	want := []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 5 * time.Second, 5 * time.Second, time.Second}
	if !slices.Equal(got, want) {
		t.Errorf("delays = %v, want %v", got, want)
	}
	for _, n := range []int{34, 63, 64, math.MaxInt} {
		if got := b.Delay(n); got != b.Max {
			t.Errorf("Delay(%d) = %v, want %v", n, got, b.Max)
		}
	}
}
