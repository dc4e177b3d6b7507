package edgefeed

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// refusingEdge reports a ready firewall. If refusal is set, it then ends the connection with that error.
type refusingEdge struct {
	done     <-chan struct{}
	refusal  error
	reported bool
}

func (*refusingEdge) Send(*edgestate.State) error { return nil }
func (*refusingEdge) Close() error                { return nil }

func (e *refusingEdge) Recv() (*edgestate.Report, error) {
	if !e.reported {
		e.reported = true
		return &edgestate.Report{Version: "devel", PID: 100, MeshStatus: edgestate.MeshStatus{Firewall: edgestate.FirewallStatus{Ready: true}}}, nil
	}
	if e.refusal == nil {
		<-e.done
		return nil, context.Canceled
	}
	<-time.After(200 * time.Millisecond)
	return nil, e.refusal
}

func TestRefusingEdgeIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const refusal = "this is the edge of shop-prod, not of n1"
		var log bytes.Buffer
		repairAt := time.Now().Add(time.Minute)
		deps := newFakeState().deps("")
		deps.Logger, deps.Clock = slog.New(slog.NewTextHandler(&log, nil)), time.Now
		deps.Dial = func(ctx context.Context, _ string) (Stream, error) {
			edge := &refusingEdge{done: ctx.Done()}
			if time.Now().Before(repairAt) {
				edge.refusal = errors.New(refusal)
			}
			return edge, nil
		}
		f := New(deps)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go f.connect(ctx)

		wait.Sleep(ctx, edgestate.EdgeGrace)
		for time.Now().Before(repairAt) {
			if problem := f.Problem(); !strings.Contains(problem, refusal) {
				t.Fatalf("%s before the repair, the problem is %q", time.Until(repairAt), problem)
			}
			wait.Sleep(ctx, 70*time.Millisecond)
		}
		wait.Sleep(ctx, 2*edgestate.RecoveryDelay)
		synctest.Wait()
		if problem := f.Problem(); problem != "" {
			t.Errorf("after the repair, the problem is %q", problem)
		}
		if lines := strings.Count(log.String(), "\n"); lines != 2 {
			t.Errorf("the outage caused %d log lines, want 2", lines)
		}
	})
}
