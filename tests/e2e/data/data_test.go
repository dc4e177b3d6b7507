package data

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "data") }

// plainEngine is the number of the node whose engine runs without live-restore, which is Docker's
// default. Restarting that engine stops its containers.
const plainEngine = 3

// situation is one scenario of TestDatabases. All databases run with all their data both before and
// after it.
type situation struct {
	name string
	run  func(*testing.T, *fleet)
	long bool // skipped with -short
}

// TestDatabases runs all situations on one cluster with one set of clients. The most disruptive
// situations come last.
func TestDatabases(t *testing.T) {
	f := newFleet(t, standard())
	for _, s := range []situation{
		{name: "a second writer is seen", run: secondWriter},
		{name: "another environment", long: true, run: func(_ *testing.T, f *fleet) {
			f.change("Greet", func(d *database) { d.env = "hello" })
			f.settle()
		}},
		{name: "another image", run: func(_ *testing.T, f *fleet) {
			f.change("Update", func(d *database) { d.tag = "2" })
			f.settle()
		}},
		{name: "the server is killed", run: func(_ *testing.T, f *fleet) {
			f.each(func(_ context.Context, s server) error { return syscall.Kill(s.pid, syscall.SIGKILL) })
			f.settle()
		}},
		{name: "docker restart", long: true, run: func(_ *testing.T, f *fleet) {
			f.each(func(ctx context.Context, s server) error {
				return s.node.Engine.Do(ctx, http.MethodPost, "/containers/"+s.id+"/restart", nil, nil)
			})
			f.settle()
		}},
		{name: "docker rm", run: func(_ *testing.T, f *fleet) {
			f.each(func(ctx context.Context, s server) error {
				return s.node.Engine.Do(ctx, http.MethodDelete, "/containers/"+s.id+"?force=1", nil, nil)
			})
			f.settle()
		}},
		{name: "engines are restarted", run: enginesRestart},
		{name: "the service is renamed", long: true, run: func(_ *testing.T, f *fleet) {
			f.change("Rename the service", func(d *database) { d.service = "postgres" }, "shop")
			f.settle()
		}},
		{name: "a backup job is added", run: backupJob},
		{name: "the deployment is removed and reverted", run: removeAndRevert},
		{name: "a constraint contradicts the data", run: contradiction},
		{name: "two replicas have two data sets", run: twoReplicas},
		{name: "the node loses its power", run: powerFailure},
		{name: "the node is removed", run: nodeRemoved},
		{name: "the node joins anew", run: nodeReturns},
		{name: "the node's state is wiped", run: nodeWiped, long: true},
		{name: "the folder is renamed", run: renameFolder},
		{name: "a cluster is formed anew", run: formedAnew, long: true},
	} {
		recovered := true
		t.Run(s.name, func(t *testing.T) {
			if s.long {
				stage.Full(t)
			}
			f.In(t)
			defer func() {
				if t.Failed() {
					recovered = false
					f.recover()
					recovered = true
				}
			}()
			s.run(t, f)
		})
		if !recovered {
			t.Fatalf("the databases did not recover after %q; skipping the remaining steps", s.name)
		}
	}
}

// newFleet creates a cluster, deploys the databases and waits until their clients write.
func newFleet(t *testing.T, databases map[string]database) *fleet {
	c := stage.NewCluster(t, stage.ClusterConfig{
		Transport: stage.HTTP,
		Engine:    func(number int, config *rig.EngineConfig) { config.NoLiveRestore = number == plainEngine },
	})
	buildImages(c)
	f := &fleet{Cluster: c, databases: databases, told: map[string]bool{}}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for name, d := range f.databases {
		for slot := range d.replicas {
			client := newClient(c.Rig.Nodes, name, slot+1)
			f.clients = append(f.clients, client)
			running.Go(func() { client.run(ctx) })
		}
	}
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
	f.grantHostPaths()
	f.push("Deploy databases", nil)
	f.settle()
	return f
}

// recover resets the fleet after a failed situation, so that the next situation reports only its
// own failures. It powers on all nodes that are still members, redeploys the standard databases,
// and resets the affected clients.
func (f *fleet) recover() {
	f.T.Helper()
	for _, m := range f.Members() {
		if m.Node.Off() && stage.Node(f.Any().Status(), m.Name()) != nil {
			f.Check(m.Node.PowerOn(f.T.Context()))
		}
	}
	f.Start()
	for _, c := range f.clients {
		if c.where() == "store" {
			c.follow("shop")
		}
	}
	if !maps.Equal(f.databases, standard()) {
		f.databases = standard()
		f.push("Begin anew", nil)
	}
	f.await(func(c *client) bool {
		if f.harm(c) != "" {
			c.forget()
			f.tellWriters()
		}
		return false
	}, nil)
}

// servers returns the servers of all databases. It fails the test unless there is one per client.
func (f *fleet) servers() []server {
	f.T.Helper()
	var all []server
	for name := range f.databases {
		all = append(all, rig.Must[[]server](f.T)(serversOf(f.T.Context(), f.Rig.Nodes, name, 0))...)
	}
	if len(all) != len(f.clients) {
		f.T.Fatal(fmt.Sprintf("%d servers run, want %d: %v%s", len(all), len(f.clients), all, f.Tail(20)))
	}
	return all
}

// each calls do on all servers concurrently and waits until all of them have been replaced. The
// wait is needed because a reply can still arrive shortly after its server has died.
func (f *fleet) each(do func(context.Context, server) error) {
	f.T.Helper()
	servers := f.servers()
	done := make(chan error)
	for _, s := range servers {
		go func() { done <- do(f.T.Context(), s) }()
	}
	var errs error
	for range servers {
		errs = errors.Join(errs, <-done)
	}
	f.Check(errs)
	rig.Eventually(f.T, settleTime, "replacement servers to run", func(ctx context.Context) (bool, string) {
		var now []server
		for name := range f.databases {
			some, err := serversOf(ctx, f.Rig.Nodes, name, 0)
			if err != nil {
				return false, err.Error()
			}
			now = append(now, some...)
		}
		old := slices.ContainsFunc(now, func(s server) bool {
			return slices.ContainsFunc(servers, func(before server) bool { return before.id == s.id })
		})
		return len(now) == len(servers) && !old, fmt.Sprint(now)
	}, f)
}

// home returns the only server of a deployment.
func (f *fleet) home(deployment string) server {
	f.T.Helper()
	servers := rig.Must[[]server](f.T)(serversOf(f.T.Context(), f.Rig.Nodes, deployment, 0))
	if len(servers) != 1 {
		f.T.Fatal(fmt.Sprintf("%s has %d servers, want one", deployment, len(servers)))
	}
	return servers[0]
}

// secondWriter manually starts a second database on the shop's volume. This proves that the suite's
// detection of concurrent writers works.
func secondWriter(t *testing.T, f *fleet) {
	engine := f.home("shop").node.Engine
	var made struct{ ID string }
	f.Check(engine.Do(t.Context(), http.MethodPost, "/containers/create", map[string]any{
		"Image": plainImage + ":1", "Env": []string{"DEPLOYMENT=intruder"},
		"HostConfig": map[string]any{"Binds": []string{shopVolume + ":/data"}},
	}, &made))
	defer func() { f.Check(engine.Remove(t.Context(), made.ID)) }()
	f.Check(engine.Do(t.Context(), http.MethodPost, "/containers/"+made.ID+"/start", nil, nil))
	rig.Eventually(t, settleTime, "the second writer to be detected", func(context.Context) (bool, string) {
		all := strings.Join(f.secondWriters(), "\n")
		return strings.Contains(all, " of intruder at "), all
	}, f)
	f.settle("shop")
}

func enginesRestart(t *testing.T, f *fleet) {
	plain := f.Rig.Nodes[plainEngine-1]
	if !slices.ContainsFunc(f.servers(), func(s server) bool { return s.node == plain }) {
		t.Errorf("no database runs on %s, the node whose engine stops containers when it restarts", plain.Name)
	}
	done := make(chan error)
	for _, node := range f.Rig.Nodes {
		go func() { done <- node.Engine.Restart(t.Context()) }()
	}
	var errs error
	for range f.Rig.Nodes {
		errs = errors.Join(errs, <-done)
	}
	f.Check(errs)
	f.settle()
}

// backupJob adds a second service that mounts the volume. It must be placed on the node that has
// the data.
func backupJob(t *testing.T, f *fleet) {
	f.change("Back up", func(d *database) { d.backup = true }, "shop")
	f.settle()
	home := f.home("shop")
	containers := rig.Must[[]rig.Container](t)(home.node.Engine.Containers(t.Context(), "sh.jaco.deployment=shop", "sh.jaco.service="+backupService))
	if len(containers) != 1 {
		t.Fatalf("%d backup jobs run on %s, which has the data; want 1%s", len(containers), home.node.Name, f.Tail(20))
	}
	want := "data set " + f.of([]string{"shop"})[0].dataSet()
	if sees := rig.Must[string](t)(home.node.Engine.Exec(t.Context(), containers[0].ID, "/database", "look")); sees != want {
		t.Errorf("the backup job sees %s, want %s", sees, want)
	}
}

func removeAndRevert(t *testing.T, f *fleet) {
	before := maps.Clone(f.databases)
	delete(f.databases, "shop")
	f.push("Remove the shop", nil)
	rig.Eventually(t, settleTime, "shop to be removed", func(ctx context.Context) (bool, string) {
		servers, err := serversOf(ctx, f.Rig.Nodes, "shop", 0)
		return err == nil && len(servers) == 0, fmt.Sprint(servers, err)
	}, f)
	rig.Must[string](t)(f.Repo.Git(t.Context(), "revert", "--no-edit", "-S", "HEAD"))
	f.databases = before
	f.deliver()
	f.settle()
}

// contradiction constrains the database to a node that does not have its data. The data must stay
// where it is, and status must report the conflict. Removing the constraint must restore the
// previous state.
func contradiction(t *testing.T, f *fleet) {
	home := f.home("shop").node
	other := f.Rig.Nodes[0]
	if other == home {
		other = f.Rig.Nodes[1]
	}
	f.change("Move the shop", func(d *database) { d.node = other.Name }, "shop")
	f.says("shop", home.Name, "jaco_shop_data")
	f.unharmed()
	f.change("Leave the shop", func(d *database) { d.node = "" }, "shop")
	f.settle()
	if now := f.home("shop").node; now != home {
		t.Errorf("shop runs on %s, want %s, which has its data", now.Name, home.Name)
	}
}

func twoReplicas(t *testing.T, f *fleet) {
	clients := f.of([]string{"pair"})
	if a, b := clients[0].dataSet(), clients[1].dataSet(); a == b {
		t.Errorf("both replicas use data set %s, want different ones", a)
	}
	servers := rig.Must[[]server](t)(serversOf(t.Context(), f.Rig.Nodes, "pair", 0))
	if len(servers) != 2 || servers[0].node == servers[1].node {
		t.Fatalf("replicas = %v, want them on two nodes", servers)
	}
	if all := f.Any().Jaco("status", "-o", "json"); !strings.Contains(all, "jaco_pair_data") {
		t.Error("status does not mention the per-replica volume jaco_pair_data")
	}
}

// renameFolder renames a deployment and keeps its data with x-jaco-from.
func renameFolder(_ *testing.T, f *fleet) {
	d := f.databases["shop"]
	d.from = "shop/data"
	delete(f.databases, "shop")
	f.databases["store"] = d
	f.of([]string{"shop"})[0].follow("store")
	f.push("Rename the folder", nil)
	f.settle()
	if home := f.home("store"); !strings.HasPrefix(home.name, "store/") {
		f.T.Fatal("the shop still runs as " + home.name)
	}
}
