package notifications

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/notify"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// BenchmarkNotify reports the median CPU time from the convergence of one deployment until a webhook has
// received the notification. It also reports the time for the whole status, which a notifier computes at
// most once a minute while deployments change.
func BenchmarkNotify(b *testing.B) {
	for b.Loop() {
		for _, size := range []int{10, 1000} {
			measure(b, size)
		}
	}
}

func measure(b *testing.B, size int) {
	b.Helper()
	const updates = 21
	received := make(chan struct{}, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			received <- struct{}{}
		}
	}))
	defer server.Close()
	f := newFleet(b, size, server.URL)
	ctx, stop := context.WithCancel(b.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	notifier := notify.New(notify.Config{
		State: f, Views: f, Statuses: f, Content: func(string) string { return "" }, Transport: notify.NewTransport(), Now: time.Now,
		Record: func(context.Context, []cluster.Event) (uint64, error) { return 1, nil }, Logger: slog.New(slog.DiscardHandler),
	})
	running.Go(func() { _ = notifier.Run(ctx) }) // always returns nil
	var times []time.Duration
	for i := range updates {
		f.accept(i%10, byte(i+2))
		f.converge()
		debug.FreeOSMemory() // or the runtime would release the scheduler's garbage during the measurement
		before := stage.IdleCPUTime(b, os.Getpid())
		f.publish()
		select {
		case <-received:
		case <-time.After(time.Minute):
			b.Fatalf("no notification for %+v", f.StatusOf([]string{fmt.Sprintf("app%04d", i%10)}).Deployments)
		}
		times = append(times, stage.CPUTime(b, os.Getpid())-before)
	}
	slices.Sort(times)
	b.ReportMetric(times[updates/2].Seconds()*1000, fmt.Sprint("cpu-ms/notification-", size))
	before := stage.CPUTime(b, os.Getpid())
	f.Status()
	b.ReportMetric((stage.CPUTime(b, os.Getpid())-before).Seconds()*1000, fmt.Sprint("cpu-ms/whole-", size))
}

// fleet is a real cluster state that the real scheduler drives. The notifier sees only what is published.
type fleet struct {
	*clustertest.Rig
	view    verified.View
	changed wait.Signal

	mu        sync.Mutex // guards the field below
	published diagnosis.Input
}

func newFleet(b *testing.B, size int, url string) *fleet {
	b.Helper()
	f := &fleet{Rig: clustertest.Initialized(b), view: verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{}}}
	f.view.Cluster.Notifications = &desired.Notifications{Channels: []desired.Channel{
		{Name: "ops", Type: desired.SlackChannel, URL: url, Events: []desired.NoticeKind{desired.NoticeConverged}},
	}}
	for i, n := range f.State.Read().Nodes() {
		f.Must(&cluster.ReportMesh{Node: n.Name, PublicKey: [32]byte{byte(1 + i)}, Port: 51820, Mode: "kernel"})
		f.Must(&cluster.ReportVolumes{Node: n.Name, Complete: true})
	}
	for i := range size {
		f.accept(i, 1)
	}
	f.converge()
	f.publish()
	return f
}

// accept adds a revision of a deployment with three services of one replica each.
func (f *fleet) accept(number int, revision byte) {
	name, compose := fmt.Sprintf("app%04d", number), "services:\n"
	for _, service := range []string{"api", "web", "worker"} {
		compose += fmt.Sprintf("  %s: {image: 'web:%d', deploy: {update_config: {monitor: 0s}}}\n", service, revision)
	}
	d := rig.Must[*desired.Deployment](f.T)(desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte(compose)}}, name, "deployments/"+name))
	f.view.Deployments = maps.Clone(f.view.Deployments)
	f.view.Deployments[name] = &verified.Accepted{Name: name, Revision: signing.Hash{revision}, Desired: d, Previous: f.view.Deployments[name]}
}

// converge applies plans, and reports that the replicas have followed them.
func (f *fleet) converge() {
	for {
		in := scheduler.InputOf(f.State.Read(), &f.view, f.Now)
		in.MaxCreates = scheduler.DefaultConfig().MaxCreates
		plan := scheduler.Compute(in).Plan
		if plan == nil {
			return
		}
		f.Must(plan)
		for _, r := range f.State.Read().Replicas() {
			report := cluster.ReplicaReport{ID: r.ID, Phase: cluster.Running, ContainerID: r.ID, NoHealthcheck: true, StartedAt: f.Now}
			if r.Stop {
				report.Phase = cluster.Stopped
			}
			if r.Phase != report.Phase {
				f.Must(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{report}})
			}
		}
	}
}

func (f *fleet) publish() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.published = diagnosis.Input{Snapshot: f.State.Read(), View: new(f.view), Now: f.Now}
	f.changed.Broadcast()
}

func (f *fleet) input() diagnosis.Input {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.published
}

func (f *fleet) Read() *cluster.Snapshot  { return f.input().Snapshot }
func (f *fleet) View() *verified.View     { return f.input().View }
func (f *fleet) Changed() <-chan struct{} { return f.changed.Changed() }
func (f *fleet) Status() *status.Status   { return scheduler.Status(f.input()) }

func (f *fleet) StatusOf(deployments []string) *status.Status {
	return scheduler.StatusOf(f.input(), deployments)
}
