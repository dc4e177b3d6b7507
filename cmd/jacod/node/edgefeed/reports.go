package edgefeed

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// minReportBackoff and maxReportBackoff bound the delay before retrying a report that the log refused.
const (
	minReportBackoff = time.Second
	maxReportBackoff = 10 * time.Second
)

func (f *Feed) newReportBackoff() wait.Backoff {
	return wait.Backoff{Min: minReportBackoff, Max: maxReportBackoff, Random: f.deps.Jitter}
}

// cleanPollInterval is how often the feed checks whether the containers of lost replicas are gone.
// The check is not urgent, because only the reuse of the containers' addresses waits for it.
const cleanPollInterval = time.Second

// reportMesh keeps this node's mesh record in the cluster state up to date. It reports the edge's
// WireGuard key, port and mode. It also reports when the containers of lost replicas are gone.
func (f *Feed) reportMesh(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-f.deps.Current:
	}
	backoff := f.newReportBackoff()
	for {
		state, _ := f.deps.Changed()
		var report *edgestate.Report
		changed := f.read(func(t *edgestate.Tracker) { report = t.Report() })
		meshNode, known := f.deps.MeshNode()
		update, dirty := report.MeshUpdate(f.deps.Node, meshNode, known, f.deps.Clean)
		if update != nil {
			err := f.deps.ReportMesh(ctx, *update)
			if err != nil && ctx.Err() == nil {
				f.deps.Logger.Warn("cannot report this node's WireGuard settings to the cluster; retrying", "error", err)
				if !wait.Sleep(ctx, backoff.Next()) {
					return nil
				}
				continue
			}
		}
		backoff.Reset()
		var again <-chan time.Time
		if dirty {
			again = time.After(cleanPollInterval)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-state:
		case <-again:
		}
	}
}

// recordEvents writes the edge's events to the audit log, and acknowledges them to the edge.
//
// Delivery is at least once: the edge resends an event if either process exited before the
// acknowledgement. Each event's text includes its number, so duplicates can be recognized and
// skipped.
func (f *Feed) recordEvents(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-f.deps.Current:
	}
	backoff := f.newReportBackoff()
	for {
		var report *edgestate.Report
		var fresh []edgestate.Event
		changed := f.read(func(t *edgestate.Tracker) { report, fresh = t.Report(), t.Report().EventsAfter(t.LastLoggedEvent()) })
		if len(fresh) > 0 {
			if err := f.record(ctx, report, fresh); err != nil && ctx.Err() == nil {
				f.deps.Logger.Warn("cannot write the edge process's repair events to the audit log; retrying", "events", len(fresh), "error", err)
				if !wait.Sleep(ctx, backoff.Next()) {
					return nil
				}
			}
			continue
		}
		backoff.Reset()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// record writes events to the audit log and marks them as recorded.
func (f *Feed) record(ctx context.Context, of *edgestate.Report, fresh []edgestate.Event) error {
	events := make([]cluster.Event, 0, len(fresh))
	var newest, repairs uint64
	for _, e := range fresh {
		newest = max(newest, e.Number)
		event := e.Entry(f.deps.Node)
		if f.deps.Recorded(event) {
			continue
		}
		events = append(events, event)
		if event.Type == cluster.EventFirewallRepaired || event.Type == cluster.EventMeshRepaired {
			repairs++
		}
	}
	if len(events) > 0 {
		if err := f.deps.Record(ctx, events); err != nil {
			if errors.Is(err, cluster.ErrInvalid) {
				// The log will never accept these events. Drop them, so that they do not block
				// later events.
				f.deps.Logger.Error("the cluster rejected the edge process's repair events as invalid; dropping them", "events", events, "error", err)
			} else {
				return err
			}
		}
	}
	f.update(func(t *edgestate.Tracker, _ time.Time) {
		f.repairs += repairs
		t.MarkEventsLogged(of, newest)
	})
	return nil
}

// stepsOfRouteChange is how many steps of the traffic index are reported at once after a change of the edge's state, because
// "jaco status --wait" waits for them. The edge learns of a local replica before the log does, which takes a second step.
const stepsOfRouteChange = 2

// confirmTraffic triggers a heartbeat when the edge has applied a traffic change that the leader
// may be waiting for (edgestate.TrafficStatus.ShowsProgress).
func (f *Feed) confirmTraffic(ctx context.Context) error {
	previous := new(edgestate.TrafficStatus)
	var lastState *edgestate.State
	awaitedSteps := 0
	for {
		var now *edgestate.TrafficStatus
		var state *edgestate.State
		changed := f.read(func(t *edgestate.Tracker) { now, state = t.Traffic(), t.Desired() })
		hasRoutes := state != nil && len(state.Routes) > 0
		if state != lastState && hasRoutes {
			lastState, awaitedSteps = state, stepsOfRouteChange
		}
		isAwaited := hasRoutes && (now.Claim > previous.Claim || now.Index > previous.Index && awaitedSteps > 0)
		if isAwaited {
			awaitedSteps--
		}
		if isAwaited || now.ShowsProgress(previous, f.deps.LastRelease()) {
			f.deps.Beat()
		}
		previous = now
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}
