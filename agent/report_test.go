package agent

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// reportCounter accepts and counts reports without applying them.
type reportCounter struct {
	Reporter
	taken atomic.Int64
}

func (c *reportCounter) Report(context.Context, *cluster.ReportReplicas) error {
	c.taken.Add(1)
	return nil
}

// TestReportThatTheStateLacksIsSentAgain covers a dishonest leader that recreates a replica with
// its old ID while the node's engine hangs, so that the node misses the deletion. Without a resend,
// the deployment would never converge (simulator seed 2421).
func TestReportThatTheStateLacksIsSentAgain(t *testing.T) {
	for _, phase := range []cluster.Phase{cluster.Rejected, cluster.Healthy} {
		t.Run(string(phase), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader := &reportCounter{}
				r := newReporter(leader, Config{}, slog.New(slog.DiscardHandler))
				go func() { _ = r.run(t.Context()) }()
				want := func(reports ...cluster.ReplicaReport) {
					r.setPending(time.Now(), reports, nil, map[string]bool{"a": true}, nil)
				}
				taken := func(after time.Duration, n int64, when string) {
					t.Helper()
					<-time.After(after) // virtual time
					synctest.Wait()
					if got := leader.taken.Load(); got != n {
						t.Fatalf("%s: %d reports, want %d", when, got, n)
					}
				}
				report := cluster.ReplicaReport{ID: "a", Phase: phase}

				want(report)
				taken(0, 1, "at first")
				want(report)
				taken(reportResendDelay-time.Second, 1, "while the state may be late")
				taken(time.Second, 2, "when the state still lacks it")
				want(report)
				want()
				taken(time.Hour, 2, "when the state has caught up")
			})
		})
	}
}

// reportRefuser refuses reports, and records when they arrived.
type reportRefuser struct {
	Reporter
	start    time.Time
	attempts []time.Duration
}

func (r *reportRefuser) Report(context.Context, *cluster.ReportReplicas) error {
	r.attempts = append(r.attempts, time.Since(r.start))
	return errors.New("no leader")
}

func TestReportRetriesHaveJitter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := &reportRefuser{start: time.Now()}
		r := newReporter(leader, Config{}, slog.New(slog.DiscardHandler))
		r.backoff.Random = func() float64 { return 0.5 }
		r.setPending(time.Now(), []cluster.ReplicaReport{{ID: "a", Phase: cluster.Healthy}}, nil, map[string]bool{"a": true}, nil)
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_ = r.run(ctx)
		if want := []time.Duration{0, 75 * time.Millisecond, 225 * time.Millisecond}; !slices.Equal(leader.attempts, want) {
			t.Errorf("attempts at %v, want %v", leader.attempts, want)
		}
	})
}

func TestOverdueReports(t *testing.T) {
	r, start := newReporter(nil, Config{}, slog.New(slog.DiscardHandler)), time.Now()
	reports := []cluster.ReplicaReport{{ID: "a", Phase: cluster.Healthy}, {ID: "b", Phase: cluster.Healthy}}
	r.setPending(start, reports, nil, map[string]bool{"a": true, "b": true}, nil)
	r.acked["b"] = ack{reports[1], start}
	if early, late := r.overdue(start.Add(time.Second)), r.overdue(start.Add(reportOverdue)); len(early) > 0 || !slices.Equal(late, []string{"a"}) {
		t.Errorf("overdue at first: %v, and later: %v", early, late)
	}
}
