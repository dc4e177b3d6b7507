package edgefeed

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
)

func TestRefusedEventsBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, current := time.Now(), make(chan struct{})
		close(current)
		var attempts []time.Duration
		deps := newFakeState().deps("")
		deps.Current, deps.Jitter = current, func() float64 { return 0.5 }
		deps.Record = func(context.Context, []cluster.Event) error {
			attempts = append(attempts, time.Since(start))
			return errors.New("no leader")
		}
		f := New(deps)
		f.handleReport(new(outageLog), &edgestate.Report{Events: []edgestate.Event{{Number: 1, Event: cluster.Event{Type: cluster.EventMeshRepaired}}}})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		check(t, f.recordEvents(ctx))
		if want := []time.Duration{0, 750 * time.Millisecond, 2250 * time.Millisecond}; !slices.Equal(attempts, want) {
			t.Errorf("attempts at %v, want %v", attempts, want)
		}
	})
}
