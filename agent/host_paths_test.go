package agent

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// pathReporter applies the reports of a pathChecker to a real state.
type pathReporter struct {
	Reporter
	t       *testing.T
	state   *cluster.State
	reports int
}

func (r *pathReporter) Volumes(_ context.Context, report *cluster.ReportVolumes) error {
	r.reports++
	r.apply(report)
	return nil
}

func (r *pathReporter) apply(c cluster.Command) {
	data, err := cluster.Encode(cluster.Entry{Time: time.Unix(2e9, 0), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: c})
	if err == nil {
		err = r.state.Apply(r.state.Read().Index()+1, data).Err
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

func TestPathChecker(t *testing.T) {
	reporter := &pathReporter{t: t}
	start := func(recovered time.Time, paths []cluster.HostPath) {
		var err error
		if reporter.state, err = cluster.NewMemoryState(cluster.Records{
			Meta: cluster.Meta{ID: "0123456789abcdef", Format: cluster.FormatNewest, ActionsFrom: recovered, Recovered: !recovered.IsZero()}, Nodes: []cluster.Node{{Name: "n1"}}, HostPaths: paths,
		}, 1, time.Unix(2e9, 0)); err != nil {
			t.Fatal(err)
		}
	}
	content := cluster.PathEmpty
	c := &pathChecker{node: "n1", reporter: reporter, log: slog.New(slog.DiscardHandler), inspect: func(context.Context, string) cluster.PathContent { return content }}
	var view *verified.View
	commit := func(claim uint64, path string) {
		db := desired.Service{Name: "db", Container: desired.Container{Mounts: []desired.Mount{
			{Kind: desired.BindMount, Source: path}, {Kind: desired.BindMount, Source: "/srv/conf", ReadOnly: true}, {Kind: desired.BindMount, Source: "/dev/dri"},
		}}}
		view = &verified.View{Claim: claim, Deployments: map[string]*verified.Accepted{"shop": {Desired: &desired.Deployment{Services: []desired.Service{db}}}}}
	}
	// check runs the checker twice, because a report causes another check.
	check := func(step string, reports int, want cluster.PathContent, missing bool, wantDelay time.Duration) {
		t.Helper()
		reporter.reports = 0
		c.check(t.Context(), view, reporter.state.Read())
		delay := c.check(t.Context(), view, reporter.state.Read())
		paths := reporter.state.Read().HostPaths()
		if reporter.reports != reports || delay != wantDelay || len(paths) != 1 || paths[0].Content != want || paths[0].Missing != missing {
			t.Fatalf("%s: %d reports, next check in %s, records %+v", step, reporter.reports, delay, paths)
		}
	}

	start(time.Time{}, nil)
	commit(1, "/srv/old")
	check("first check", 1, cluster.PathEmpty, false, 0)
	commit(2, "/srv/db")
	check("another path", 1, cluster.PathEmpty, false, 0)
	commit(3, "/srv/db")
	check("a commit before the first start", 1, cluster.PathEmpty, false, 0)

	record := reporter.state.Read().HostPaths()[0]
	record.Writers = []cluster.PathWriter{{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "db"}, Slot: 1}}
	reporter.apply(&cluster.ApplyPlan{HostPaths: []cluster.HostPath{record}})
	check("a writer is placed", 0, cluster.PathEmpty, false, maxPathPollInterval)
	content = cluster.PathFilled
	check("the writer has written", 1, cluster.PathFilled, false, 0)
	content = cluster.PathEmpty
	commit(4, "/srv/db")
	check("the service has emptied its path", 0, cluster.PathFilled, false, 0)

	start(time.Unix(2e9, 0), reporter.state.Read().HostPaths())
	check("a recovery on an empty machine", 1, cluster.PathEmpty, true, pathRetryDelay)
	content = cluster.PathFilled
	check("the data is put back", 1, cluster.PathFilled, false, 0)
}

func TestEmptyHostPathIsCheckedSoonAfterAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writer := cluster.PathWriter{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "db"}}
		state := &fakeState{replicas: map[string]cluster.Replica{}, changed: make(chan struct{}), view: &verified.View{}}
		state.extra.paths = []cluster.HostPath{{Node: "n1", Path: "/srv/db", Content: cluster.PathEmpty, Claim: 1, Writers: []cluster.PathWriter{writer}}}
		var checks atomic.Int64
		c := &pathChecker{node: "n1", state: state, views: state, inspect: func(context.Context, string) cluster.PathContent {
			checks.Add(1)
			return cluster.PathEmpty
		}}
		go c.run(t.Context(), nil)
		checksIn := func(d time.Duration) int64 {
			checks.Store(0)
			<-time.After(d)
			synctest.Wait()
			return checks.Load()
		}
		checksIn(5 * time.Second) // the image is pulled
		state.mu.Lock()
		state.replicas["a"] = cluster.Replica{ID: "a", Node: "n1", Deployment: "shop", Service: "db", StartedAt: time.Now()}
		state.changedLocked()
		state.mu.Unlock()
		for second := range 20 {
			if checksIn(time.Second) == 0 {
				t.Fatalf("no check in second %d after the start", second)
			}
		}
		checksIn(time.Hour)
		if n := checksIn(time.Hour); n != 60 {
			t.Errorf("%d checks in the second hour, want 60", n)
		}
	})
}

// pathEngine is an engine on which every host path has the same content.
type pathEngine struct {
	emptyHost
	content cluster.PathContent
}

func (e *pathEngine) InspectPath(context.Context, string) cluster.PathContent { return e.content }

func TestEmptiedHostPathWaitsAfterReboot(t *testing.T) {
	for last, waits := range map[cluster.Phase]bool{cluster.Failed: true, cluster.Stopped: false} {
		replica := cluster.Replica{ID: "a", Node: "n1", Deployment: "shop", Service: "db", StartedAt: noon, Phase: last}
		writer := cluster.PathWriter{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "db"}}
		state := &fakeState{replicas: map[string]cluster.Replica{"a": replica}}
		state.extra.paths = []cluster.HostPath{{Node: "n1", Path: "/srv/db", Content: cluster.PathFilled, Claim: 1, Writers: []cluster.PathWriter{writer}}}
		host := &pathEngine{content: cluster.PathEmpty}
		x := &executor{host: host, state: state, cfg: Config{Node: "n1"}}
		if err := x.checkHostPaths(t.Context(), &action{replica: replica}); (err != nil) != waits {
			t.Errorf("after a replica that is %s: error %v", last, err)
		}
		for _, host.content = range []cluster.PathContent{cluster.PathFilled, cluster.PathEmpty} { // the service may empty it later
			if err := x.checkHostPaths(t.Context(), &action{replica: replica}); err != nil {
				t.Errorf("%s: %v", host.content, err)
			}
		}
	}
}

// TestReplicaFromBeforeRecoveryWaitsForData starts a replica that a restored state had already assigned to this node's name.
func TestReplicaFromBeforeRecoveryWaitsForData(t *testing.T) {
	for name, test := range map[string]struct {
		record  cluster.HostPath
		created time.Time
		waits   bool
	}{
		"not checked yet":       {cluster.HostPath{Content: cluster.PathFilled, Claim: 1}, noon, true},
		"reported missing":      {cluster.HostPath{Content: cluster.PathEmpty, Claim: 1, Era: noon, Missing: true}, noon, true},
		"empty in the backup":   {cluster.HostPath{Content: cluster.PathEmpty, Claim: 1, Era: noon}, noon.Add(-time.Hour), true},
		"placed after recovery": {cluster.HostPath{Content: cluster.PathEmpty, Claim: 1, Era: noon}, noon.Add(time.Hour), false},
	} {
		stopped := cluster.Replica{ID: "a", Node: "n1", Deployment: "shop", Service: "db", StartedAt: noon.Add(-time.Hour), Phase: cluster.Stopped}
		next := cluster.Replica{ID: "b", Node: "n1", Deployment: "shop", Service: "db", CreatedAt: test.created}
		h := test.record
		h.Node, h.Path, h.Writers = "n1", "/srv/db", []cluster.PathWriter{{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "db"}}}
		state := &fakeState{replicas: map[string]cluster.Replica{"a": stopped, "b": next}}
		state.extra.paths, state.extra.recovered = []cluster.HostPath{h}, noon
		host := &pathEngine{content: cluster.PathEmpty}
		x := &executor{host: host, state: state, cfg: Config{Node: "n1"}}
		if err := x.checkHostPaths(t.Context(), &action{replica: next}); (err != nil) != test.waits {
			t.Errorf("%s: error %v", name, err)
		}
		host.content = cluster.PathFilled
		if err := x.checkHostPaths(t.Context(), &action{replica: next}); err != nil {
			t.Errorf("%s: after a file was created: %v", name, err)
		}
	}
}

func TestMountedFileIsReported(t *testing.T) {
	records := cluster.Records{Meta: cluster.Meta{ID: "0123456789abcdef", Format: cluster.FormatNewest},
		Nodes: []cluster.Node{{Name: "n1"}}}
	state, err := cluster.NewMemoryState(records, 1, time.Unix(2e9, 0))
	if err != nil {
		t.Fatal(err)
	}
	c := &pathChecker{
		node: "n1", reporter: &pathReporter{t: t, state: state}, log: slog.New(slog.DiscardHandler),
		inspect: func(context.Context, string) cluster.PathContent { return cluster.PathFile },
	}
	mounts := []desired.Mount{{Kind: desired.BindMount, Source: "/srv/settings.php"}}
	wiki := &desired.Deployment{Services: []desired.Service{{Name: "web", Container: desired.Container{Mounts: mounts}}}}
	for _, want := range []cluster.PathContent{cluster.PathFilled, cluster.PathEmpty} {
		view := &verified.View{Claim: 1, Deployments: map[string]*verified.Accepted{"wiki": {Desired: wiki}}}
		c.check(t.Context(), view, state.Read())
		if paths := state.Read().HostPaths(); len(paths) != 1 || paths[0].Content != want || !paths[0].IsFile {
			t.Errorf("the records are %+v", paths)
		}
		c.inspect = func(context.Context, string) cluster.PathContent { return cluster.PathEmpty }
	}
}

// TestHeldRevisionIsWatched checks that a node polls the paths of a held revision until they have content, and
// that it does not poll the empty path of a revision that is only starting.
func TestHeldRevisionIsWatched(t *testing.T) {
	db := desired.Service{Name: "db"}
	db.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: "/srv/new"}}
	shop := &verified.Accepted{Name: "shop", Claim: 2, Desired: &desired.Deployment{Services: []desired.Service{db}}}
	shop.Revision[0] = 2
	view := &verified.View{Claim: 2, Deployments: map[string]*verified.Accepted{"shop": shop}}
	for _, test := range []struct {
		name    string
		awaits  []string
		content cluster.PathContent
		want    time.Duration
	}{
		{"held", []string{"/srv/old"}, cluster.PathEmpty, pathRetryDelay},
		{"held and filled", []string{"/srv/old"}, cluster.PathFilled, 0},
		{"starting", nil, cluster.PathEmpty, 0},
	} {
		state, err := cluster.NewMemoryState(cluster.Records{
			Meta:        cluster.Meta{ID: "0123456789abcdef", Format: cluster.FormatNewest},
			Nodes:       []cluster.Node{{Name: "n1"}},
			Deployments: []cluster.DeploymentStatus{{Name: "shop", Hold: cluster.Hold{Awaits: test.awaits}}},
		}, 1, time.Unix(2e9, 0))
		if err != nil {
			t.Fatal(err)
		}
		c := &pathChecker{
			node:     "n1",
			reporter: &pathReporter{t: t, state: state},
			inspect:  func(context.Context, string) cluster.PathContent { return test.content },
		}
		c.check(t.Context(), view, state.Read())
		if got := c.check(t.Context(), view, state.Read()); got != test.want {
			t.Errorf("%s: next check in %s, want %s", test.name, got, test.want)
		}
	}
}
