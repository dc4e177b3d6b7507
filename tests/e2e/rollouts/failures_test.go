package rollouts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

const (
	domain = "shop.example.com"
	// perNode is the number of external clients that send requests to each node.
	perNode = 2
	// failTime is the timeout for a rollout to fail. It allows for three starts of a replica that
	// each run for the whole monitor period.
	failTime = 4 * time.Minute
	monitor  = 30 * time.Second
)

// TestFailures pushes revisions that fail in different ways, while clients send requests. The
// previous revision must keep serving, and the next good revision must be deployed.
func TestFailures(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Images: []rig.Image{stage.NewPeerImage(t)}, Registry: true})
	f := &failures{Cluster: c}
	f.Deploy(f.revision(stage.Peers{}))
	f.Settle(settleTime)
	f.MeshReady(settleTime)
	for _, test := range []struct {
		name string
		web  stage.Peers
		says string // text expected in status; | separates alternatives
	}{
		{"crashes at once", stage.Peers{Extra: "    entrypoint: [/peer, -wrong]\n"}, "exited with code 1"},
		{"is never healthy", stage.Peers{Extra: "    environment: {START_UNHEALTHY: \"yes\"}\n"}, "is unhealthy"},
		{"has an image that does not exist", stage.Peers{Image: c.Registry.Name("nobody/has:1")}, "nobody/has:1"},
		// If a healthcheck coincides with the exit, the replica is reported as unhealthy instead.
		{"ends within monitor", stage.Peers{Extra: "    environment: {END_AFTER: 18s}\n", Monitor: monitor}, "exited with code 1|is unhealthy"},
	} {
		t.Run(test.name, func(t *testing.T) {
			f.In(t)
			f.fails(t, test.web, test.says)
		})
	}
}

// failures is a cluster with a deployment whose web service can be made to fail.
type failures struct {
	*stage.Cluster
	round int
}

// revision returns the files of a new revision that changes api and web. The argument customizes
// the web service.
func (f *failures) revision(web stage.Peers) map[string]string {
	f.round++
	round := fmt.Sprintf("    labels: {round: \"%d\"}\n", f.round)
	web.Name, web.Replicas, web.Networks, web.Check, web.Extra = "web", replicas, []string{"front"}, 5*time.Second, round+web.Extra
	compose := stage.PeerCompose(
		stage.Peers{Name: "api", Replicas: 2, Networks: []string{"front"}, Check: 5 * time.Second, Extra: round},
		stage.Peers{Name: "client", Replicas: replicas, Networks: []string{"front"}},
		web,
	)
	return map[string]string{
		stage.Path("shop"):           strings.ReplaceAll(compose, "pull_policy: never", "pull_policy: missing"),
		"deployments/shop/jaco.yaml": "routes:\n  - {domain: " + domain + ", tls: \"off\", service: web, port: 8080}\n",
	}
}

// fails pushes a revision whose web service fails, checks the rollback, and then deploys a good
// revision.
func (f *failures) fails(t *testing.T, web stage.Peers, says string) {
	t.Helper()
	before := specs(f.Any().Status())
	inside := reach.StartCrowd(t.Context(), "web", true, stage.PeersOf(f.Endpoints(), "shop", "client")...)
	outside := f.Load(load.Config{URL: "http://" + domain + "/", HTTP1: perNode})

	bad := f.Commit(f.revision(web))
	began := time.Now()
	f.Push()
	if out := f.Any().JacoFails(3, "status", "--wait", "--timeout", failTime.String()); !strings.Contains(out, "was rolled back") {
		t.Errorf("status --wait output does not contain \"was rolled back\":\n%s", out)
	}
	t.Logf("rolled back after %s", time.Since(began).Round(time.Second))
	f.Eventually(settleTime, "all services to return to their previous specs", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "shop")
		whole := d.Sync == status.AxisHeld && d.Health == status.HealthDegraded && specs(st) == before
		for _, s := range d.Services {
			whole = whole && s.Healthy == s.Desired && s.Updated == s.Desired
		}
		return whole, stage.Summary(st)
	})
	f.Quiet(settleTime) // the failed revision must not be retried
	if got := specs(f.Any().Status()); got != before {
		t.Errorf("running specs changed again, from\n%s\nto\n%s", before, got)
	}
	text := f.Any().Jaco("status", "shop")
	t.Log("\n" + text)
	for _, want := range []string{"Held", "Degraded", "revision " + bad[:12] + " was rolled back", says, "Running now:", "--retry --sign"} {
		if !slices.ContainsFunc(strings.Split(want, "|"), func(one string) bool { return strings.Contains(text, one) }) {
			t.Errorf("status does not contain %q:\n%s", want, text)
		}
	}
	rig.Eventually(t, settleTime, "one audit entry", func(ctx context.Context) (bool, string) {
		out, err := f.Any().Run(ctx, "audit", "--type", string(cluster.EventRolledBack))
		rows := slices.DeleteFunc(strings.Split(out, "\n"), func(row string) bool { return !strings.Contains(row, bad[:12]) })
		return err == nil && len(rows) == 1, fmt.Sprint(out, err)
	}, f.Cluster)

	f.Deploy(f.revision(stage.Peers{}))
	f.Settle(settleTime)
	asked, lost := inside.End()
	t.Logf("%d requests by name, %d failed", asked, len(lost))
	if web.Monitor > 0 { // a replica that exits on its own drops its in-flight requests
		const starts = 3
		cut := slices.DeleteFunc(slices.Clone(lost), func(l string) bool {
			// The kernel resets the connection if the request had not been read yet.
			return strings.HasSuffix(l, ": EOF") || strings.HasSuffix(l, "read: connection reset by peer")
		})
		if len(lost)-len(cut) <= starts {
			lost = cut
		}
	}
	if len(lost) > 0 || asked == 0 {
		t.Errorf("%d of %d requests failed:\n%s", len(lost), asked, strings.Join(lost[:min(len(lost), 20)], "\n"))
	}
	report := outside.Stop()
	t.Logf("%v", report)
	if err := report.Err(); err != nil {
		t.Error(err)
	}
}

// specs returns the spec hash of each replica of shop that has not terminated, one per line with
// its service and slot.
func specs(st *status.Status) string {
	var b strings.Builder
	for _, s := range stage.Deployment(st, "shop").Services {
		for _, r := range s.Replicas {
			if !r.Phase.Final() {
				fmt.Fprintf(&b, "%s.%d %s\n", s.Name, r.Slot, r.SpecHash)
			}
		}
	}
	return b.String()
}
