package updates

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/stopwatch"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

//rig:program peer ./tests/harness/rig/cmd/peer

func TestMain(m *testing.M) { rig.Main(m, "updates") }

const (
	settleTime = 60 * time.Second
	// seldom is the healthcheck interval in steps that do not test healthchecks.
	seldom = 20 * time.Second
	// fewUpdates is the number of consecutive rolling updates, and fewestUpdates is that number
	// with -short. The environment variable updatesEnv overrides both.
	fewUpdates    = 10
	fewestUpdates = 1
	updatesEnv    = "JACO_UPDATES"
	// promptTime is the limit for the time from a push to the removal of an unused replica. A
	// replica in use can take longer, because its clients may have cached its address.
	promptTime = 2500 * time.Millisecond
	// patience is how long a rollout waits for an unresponsive node. slack is the allowance for the
	// rest of a stop: the expiry of cached addresses, and a busy engine.
	patience = 5 * time.Second
	slack    = 8 * time.Second
	// unconfirmed is the type of the audit event for a node that did not confirm a stop.
	unconfirmed = "stop-unconfirmed"
	// uniqueName gives each replica its own host name, by which the load distinguishes replicas.
	uniqueName = "    hostname: \"{{.Task.ID}}\"\n"
)

// updates returns the number of consecutive updates to run. The parameter full is the default without -short.
func updates(t *testing.T, full int) int {
	t.Helper()
	switch text := os.Getenv(updatesEnv); {
	case text != "":
		return rig.Must[int](t)(strconv.Atoi(text))
	case testing.Short():
		return fewestUpdates
	default:
		return full
	}
}

// trial is the cluster under test, with the parameters of its current compose file.
type trial struct {
	*stage.Cluster
	t *testing.T
	// replicas and clients are the replica counts of the services web and client. round is set in
	// web's environment, so changing it causes an update.
	replicas, clients, round int
	extra                    string // appended to the compose file
}

// TestUpdates tests updates under internal and external load, and a drain, on one shared cluster.
func TestUpdates(t *testing.T) {
	f := &trial{}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{Images: []rig.Image{stage.NewPeerImage(t)}})
	t.Run("names", func(t *testing.T) { names(t, f) })
	t.Run("routes", func(t *testing.T) { routes(t, f) })
	t.Run("drain", func(t *testing.T) { drain(t, f) })
	t.Run("stop-first", func(t *testing.T) { stopFirst(t, f) })
}

// names updates, scales and repairs a service while other containers send requests to it by DNS
// name.
func names(t *testing.T, f *trial) {
	f.In(t)
	f.t, f.replicas, f.clients = t, 3, 3
	f.deploy()
	f.MeshReady(settleTime)
	for _, step := range []struct {
		name string
		run  func(*trial)
	}{
		{"rolling updates", rollingUpdates},
		{"a revision that fails", takenBack},
		{"an image that nobody has", imageThatNobodyHas},
		{"scaled down and up", scaled},
		{"changed by hand", changedByHand},
		{"a node hangs", hangs},
		{"nobody asks", unasked},
	} {
		t.Run(step.name, func(t *testing.T) {
			f.In(t)
			f.t = t
			step.run(f)
		})
	}
}

// compose returns the compose file for the current parameters.
func (f *trial) compose() string {
	// With GRACE set to 0, a replica drops its in-flight requests on the stop signal.
	round := fmt.Sprintf("    environment: {ROUND: \"%d\", GRACE: 0s}\n", f.round)
	return stage.PeerCompose(
		stage.Peers{Name: "web", Replicas: f.replicas, Networks: []string{"front"}, Check: seldom, Extra: round + uniqueName},
		stage.Peers{Name: "client", Replicas: f.clients, Networks: []string{"front"}},
	) + f.extra
}

// deploy pushes the current compose file and waits until the cluster has settled.
func (f *trial) deploy() {
	f.t.Helper()
	f.Deploy(map[string]string{stage.Path("shop"): f.compose()})
	f.Settle(settleTime)
}

// under calls do while clients on every node send requests to web. It fails the test if any request
// fails.
func (f *trial) under(do func()) {
	f.t.Helper()
	all := reach.StartCrowd(f.t.Context(), "web", false, stage.PeersOf(f.Endpoints(), "shop", "client")...)
	do()
	asked, failures := all.End()
	f.t.Logf("%d requests, %d failed", asked, len(failures))
	if len(failures) > 0 || asked == 0 {
		f.t.Errorf("%d of %d requests failed:\n%s", len(failures), asked, strings.Join(failures[:min(len(failures), 20)], "\n"))
	}
}

func rollingUpdates(f *trial) {
	f.under(func() {
		for range updates(f.t, fewUpdates) {
			f.round++
			f.deploy()
		}
	})
}

// takenBack pushes a revision that never becomes healthy. The revision must be rolled back and
// held, the rollback must be audited, and the next revision must be deployed.
func takenBack(f *trial) {
	f.under(func() {
		f.round++
		sick := strings.NewReplacer("GRACE: 0s", "GRACE: 0s, START_UNHEALTHY: \"yes\"", "interval: "+seldom.String(), "interval: 1s").Replace(f.compose())
		f.Commit(map[string]string{stage.Path("shop"): sick})
		f.Push()
		if out := f.Any().JacoFails(3, "status", "--wait", "--timeout", settleTime.String()); !strings.Contains(out, "was rolled back") {
			f.t.Errorf("status --wait output does not contain \"was rolled back\":\n%s", out)
		}
		f.Eventually(settleTime, "only the previous replicas to be serving", func(st *status.Status) (bool, string) {
			d := st.Deployments[0]
			held := d.Sync == status.AxisHeld && len(stage.PeersOf(f.Endpoints(), "shop", "web")) == f.replicas
			return held, stage.Summary(st)
		})
		rig.Eventually(f.t, settleTime, "an audit entry", func(ctx context.Context) (bool, string) {
			out, err := f.Any().Run(ctx, "audit", "--type", string(cluster.EventRolledBack))
			return err == nil && strings.Contains(out, "was rolled back to"), fmt.Sprint(out, err)
		}, f.Cluster)
		f.round++
		f.deploy()
	})
}

func scaled(f *trial) {
	f.under(func() {
		for _, f.replicas = range []int{1, 4, 3} {
			f.deploy()
		}
	})
}

// changedByHand renames a container. That counts as drift, so the container must be replaced.
func changedByHand(f *trial) {
	f.under(func() {
		web := stage.PeersOf(f.Endpoints(), "shop", "web")[0]
		f.Check(web.Node.Engine.Do(f.t.Context(), http.MethodPost, "/containers/"+web.ID+"/rename?name=mine", nil, nil))
		f.firstGone(web)
		f.Settle(settleTime)
	})
}

// firstGone waits until the container of any of the endpoints has been removed.
func (f *trial) firstGone(endpoints ...*stage.Endpoint) {
	f.t.Helper()
	rig.Eventually(f.t, settleTime, "a replica to stop", func(ctx context.Context) (bool, string) {
		for _, e := range endpoints {
			if _, err := e.Node.Engine.Inspect(ctx, e.ID); rig.NotFound(err) {
				return true, ""
			}
		}
		return false, fmt.Sprint("all replicas are still running: ", endpoints)
	}, f.Cluster)
}

// hangs freezes a node's edge, so that its DNS records and routes are no longer updated. A rollout
// must wait for that node once, and then continue without waiting for it again.
func hangs(f *trial) {
	frozen := f.Follower()
	f.Check(frozen.PauseEdge(f.t.Context()))
	old := stage.PeersOf(f.Endpoints(), "shop", "web")
	f.round++
	f.Commit(map[string]string{stage.Path("shop"): f.compose()})
	watch := stopwatch.Start(f.t)
	began := time.Now()
	f.Push()
	f.firstGone(old...)
	took, counts := time.Since(began), watch.Since(began)
	f.t.Logf("the first replica stopped %s after the push (adjusted: %s)", took.Round(time.Millisecond), counts.Round(time.Millisecond))
	if took < patience || stopwatch.Exceeds(counts, patience+slack) {
		f.t.Errorf("the first replica stopped after %s (adjusted: %s), want %s plus the time to stop", took, counts, patience)
	}
	rig.Eventually(f.t, settleTime, "an audit entry on "+frozen.Name(), func(ctx context.Context) (bool, string) {
		out, err := f.Any().Run(ctx, "audit", "--type", unconfirmed)
		return err == nil && strings.Count(out, frozen.Name()) == 1, fmt.Sprint(out, err)
	}, f.Cluster)
	f.Check(frozen.ResumeEdge(f.t.Context()))
	f.Settle(settleTime)
}

// unasked removes a replica whose address no client has resolved. It must stop without delay.
func unasked(f *trial) {
	old := stage.PeersOf(f.Endpoints(), "shop", "client")
	f.clients--
	f.Commit(map[string]string{stage.Path("shop"): f.compose()})
	watch := stopwatch.Start(f.t)
	began := time.Now()
	f.Push()
	f.firstGone(old...)
	took := watch.Since(began)
	f.t.Logf("an unused replica stopped %s after the push", took.Round(time.Millisecond))
	if stopwatch.Exceeds(took, promptTime) {
		f.t.Errorf("an unused replica stopped after %s, want at most %s", took, promptTime)
	}
}
