package isolation

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/packet"
	"github.com/jaco-sh/jaco/tests/harness/rig/stopwatch"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	flushRuns  = 20
	fewFlushes = 4 // replaces flushRuns with -short
	// maxWindow is the limit for the median time during which forbidden packets pass after the
	// ruleset is flushed.
	maxWindow = 250 * time.Millisecond
	// quiet is how long no forbidden packet must arrive before the window counts as closed.
	quiet = 500 * time.Millisecond
	// pace is the interval between the packets that measure the window.
	pace = time.Millisecond
)

// flushes repeatedly flushes a node's nftables ruleset while containers on different networks send
// to each other, and measures how long their packets pass. The receiver echoes each packet, so a
// flow that starts in this window looks like an established connection afterwards. It must still be
// blocked.
func flushes(f *trial) {
	w := f.world()
	runs := flushRuns
	if testing.Short() {
		runs = fewFlushes
	}
	var windows []time.Duration
	watch := stopwatch.Start(f.t)
	for run := range runs {
		windows = append(windows, w.flush(f.Rig.Nodes[run%len(f.Rig.Nodes)], watch).Round(time.Millisecond))
	}
	f.t.Logf("adjusted exposure windows of %d flushes: %v", runs, windows)
	if window := stopwatch.Median(windows); stopwatch.Exceeds(window, maxWindow) {
		f.t.Errorf("median adjusted exposure window after a flush = %s, want at most %s", window, maxWindow)
	}
	w.close()
	for _, node := range f.Rig.Nodes { // the flush also removed Docker's rules
		f.Check(node.Engine.Restart(f.t.Context()))
	}
	f.Settle(settleTime)
	f.MeshReady(settleTime)
	f.isolated()
}

// flush flushes node's ruleset once and returns how long forbidden packets passed, based on their
// arrival times.
func (w *world) flush(node *rig.Node, watch *stopwatch.Watch) time.Duration {
	w.t.Helper()
	ctx := w.t.Context()
	stop := w.intrude(node)
	stage.Pass(w.t, 200*time.Millisecond)
	w.judge() // nothing may arrive before the flush
	before := time.Now()
	if _, err := node.Run(ctx, "nft", "flush", "ruleset"); err != nil {
		w.t.Fatal(err)
	}
	after := time.Now()
	// The timeout turns a flow that is never blocked into an error below. It is shorter than the
	// interval of the mesh's full pass, which would also restore the rules.
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	waited := rig.WaitFor(ctx, "the window to close", func(ctx context.Context) (bool, string) {
		last := w.lastViolation()
		out, err := node.Run(ctx, "nft", "list", "table", "inet", "jaco")
		return err == nil && time.Since(last) > quiet && time.Since(after) > quiet, fmt.Sprintf("last packet at %s; table: %d bytes, %v", last.Format("15:04:05.000"), len(out), err)
	})
	stop()
	if waited != nil {
		w.t.Errorf("%s: %v", node.Name, waited)
	}
	first, last := time.Time{}, time.Time{}
	for _, v := range w.allTaken() {
		if v.at.Before(before) {
			w.t.Errorf("before the flush %s was reached: %s", v.where, v.what)
			continue
		}
		if first.IsZero() || v.at.Before(first) {
			first = v.at
		}
		if v.at.After(last) {
			last = v.at
		}
	}
	if first.IsZero() {
		return 0
	}
	// nft takes time to start, so the rules were removed at some point between before and after.
	return min(watch.Between(first, last), watch.Between(after, last)+watch.Between(before, after))
}

// intrude sends packets continuously to a container on node until stop is called. The senders share
// no network with that container. At most one is on the same node, and one on another node.
func (w *world) intrude(node *rig.Node) (stop func()) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.t.Context())
	var to *stage.Endpoint
	var from []*stage.Endpoint
	for _, e := range w.endpoints {
		switch {
		case to == nil && e.Node == node:
			to = e
		case to != nil && len(e.Shared(to)) == 0 && !slices.ContainsFunc(from, func(o *stage.Endpoint) bool { return (o.Node == node) == (e.Node == node) }):
			from = append(from, e)
		}
	}
	done := make(chan struct{})
	for _, e := range from {
		conn, err := e.NetNS.DialContext(ctx, "udp4", netip.AddrPortFrom(addressOf(to), stage.EchoPort).String())
		w.check(err)
		go func() {
			defer func() { _ = conn.Close(); done <- struct{}{} }()
			tick := time.NewTicker(pace)
			defer tick.Stop()
			for {
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
					_, _ = conn.Write(packet.Marker(w.attemptOf(attempt{what: e.String() + " to " + to.String(), from: addressOf(e)})))
				}
			}
		}()
	}
	return func() {
		cancel()
		for range from {
			<-done
		}
	}
}

func (w *world) lastViolation() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := time.Time{}
	for _, v := range w.violations {
		if v.at.After(last) {
			last = v.at
		}
	}
	return last
}

func (w *world) allTaken() []violation {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.violations
	w.violations = nil
	return all
}

// unloadable takes ownership of a node's nftables table, so that the kernel rejects the edge's
// changes to it. No container may start on that node, status must give the reason, and running
// containers must keep running.
func unloadable(f *trial) {
	ctx := f.t.Context()
	m := f.Follower()
	held, err := m.Node.HoldTable(ctx, "jaco")
	f.Check(err)
	released := false
	defer func() {
		if !released {
			_ = held.Release()
		}
	}()
	f.Eventually(30*time.Second, m.Name()+" to report that its firewall is not ready", func(st *status.Status) (bool, string) {
		node := stage.Node(st, m.Name())
		if node == nil || node.Firewall == nil {
			return false, stage.Summary(st)
		}
		return !node.Firewall.Ready && node.Firewall.Reason != "", fmt.Sprintf("%+v", *node.Firewall)
	})
	before := runningOn(f, m)
	var gone *stage.Endpoint
	for _, e := range f.Endpoints() {
		if e.Node == m.Node {
			gone = e
			break
		}
	}
	f.Check(m.Node.Engine.Remove(ctx, gone.ID))
	delete(before, gone.ID)
	more := stage.PeerCompose(stage.Peers{Name: "late", Replicas: 3, Networks: []string{"one"}})
	f.Commit(map[string]string{stage.Path("late"): more})
	f.Push()
	f.Eventually(30*time.Second, "a reason why "+gone.String()+" does not start", func(st *status.Status) (bool, string) {
		return strings.Contains(reasons(st, gone, m.Name()), "firewall"), reasons(st, gone, m.Name()) + "\n" + stage.Summary(st)
	})
	deadline := time.Now().Add(6 * time.Second)
	rig.Eventually(f.t, time.Minute, "the observation period to end", func(context.Context) (bool, string) {
		now := runningOn(f, m)
		if !maps.Equal(now, before) {
			f.t.Fatalf("containers on %s without a firewall = %v, want them unchanged: %v", m.Name(), now, before)
		}
		return time.Now().After(deadline), ""
	})
	f.Check(held.Release())
	released = true
	f.Settle(settleTime)
	f.MeshReady(settleTime)
	for id := range before {
		if runningOn(f, m)[id] != before[id] {
			f.t.Errorf("container %.12s was stopped or restarted", id)
		}
	}
	f.removeLate()
	f.isolated()
}

// removeLate removes the deployment "late", which is not part of the matrix.
func (f *trial) removeLate() {
	f.t.Helper()
	f.Check(f.Repo.Remove("deployments/late"))
	rig.Must[string](f.t)(f.Repo.Commit(f.t.Context(), rig.CommitOptions{Message: "late goes", Key: f.Alice}))
	f.Push()
	f.Converge()
	f.Settle(settleTime)
}

// runningOn maps the IDs of m's running containers to their start times.
func runningOn(f *trial, m stage.Member) map[string]string {
	f.t.Helper()
	running := map[string]string{}
	for _, container := range m.Containers() {
		details, err := m.Node.Engine.Inspect(f.t.Context(), container.ID)
		if rig.NotFound(err) {
			continue
		}
		f.Check(err)
		if details.State.Running {
			running[container.ID] = details.State.StartedAt
		}
	}
	return running
}

// reasons returns the reasons that status gives for e's service and for that service's replicas on
// node.
func reasons(st *status.Status, e *stage.Endpoint, node string) string {
	var all []string
	if s := stage.FindService(st, e.Deployment, e.Service); s != nil {
		all = append(all, s.Reason)
		for _, r := range s.Replicas {
			if r.Node == node {
				all = append(all, r.Reason)
			}
		}
	}
	return strings.Join(all, "\n")
}
