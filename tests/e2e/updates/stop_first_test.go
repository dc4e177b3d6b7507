package updates

import (
	"context"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// stopFirstUpdates is the number of consecutive stop-first updates without -short.
const stopFirstUpdates = 20

// soleReplica is a service with one replica and a volume, under load through every node.
type soleReplica struct {
	*trial
	load        *load.Load
	check       time.Duration // the healthcheck's interval, or 0 for no healthcheck
	environment string        // additional variables
	node        string        // the volume's node
}

// stopFirst replaces a route's only replica in every planned way. No request may fail.
func stopFirst(t *testing.T, f *trial) {
	f.In(t)
	f.t = t
	const name = "notes.example.com"
	roots := x509.NewCertPool()
	s := &soleReplica{trial: f, check: seldom, node: f.Member(0).Name()}
	f.commitRoute("notes", name, roots)
	s.release()
	f.MeshReady(settleTime)
	f.served(name, roots)
	config := load.Config{URL: "https://" + name + "/", Roots: roots, HTTP1: perNode, HTTP2: perNode, Patience: settleTime}
	s.load = f.Load(config)
	for i := range updates(t, stopFirstUpdates) {
		s.replace(fmt.Sprint("update ", i+1), s.release)
	}
	t.Logf("%v", s.load.Stop())
	f.Check(s.load.Report().Err())
	if testing.Short() {
		return
	}

	config.Websockets = len(f.Members())
	s.load = f.Load(config)
	s.replace("a requested rollback", func() {
		f.pushTag("rollback/notes/1", "HEAD~")
	})
	s.check, s.environment = 0, "HTTP_AFTER: 2s"
	s.replace("a slow start without a healthcheck", s.release)
	s.check, s.environment = seldom, ""
	s.replace("an update", s.release)
	s.environment = "HTTP_ADDRESS: invalid"
	s.replace("a crashing release", func() {
		s.push()
		if out := f.Any().JacoFails(3, "status", "--wait", "--timeout", settleTime.String()); !strings.Contains(out, "was rolled back") {
			t.Errorf("the release was not rolled back:\n%s", out)
		}
	})
	s.environment = ""
	s.replace("the fix", s.release)
	s.replace("a restart tag", func() {
		f.pushTag("restart/notes/web/1", "HEAD")
		f.Converge()
	})
	s.node = f.Member(1).Name()
	s.replace("a volume move", func() {
		s.push()
		f.Converge()
	})
	t.Logf("%v", s.load.Stop())
	f.Check(s.load.Report().Err())
}

// push pushes the compose file for the current parameters. With GRACE set to 0, the replica drops its
// requests in flight on the stop signal.
func (s *soleReplica) push() {
	extra := fmt.Sprintf("    volumes: [\"data:/data\"]\n    environment: {ROUND: \"%d\", GRACE: 0s, %s}\n", s.round, s.environment)
	compose := stage.PeerCompose(stage.Peers{Name: "web", Replicas: 1, Networks: []string{"front"}, Check: s.check, Extra: extra + uniqueName})
	s.Commit(map[string]string{stage.Path("notes"): compose + routeSecret + "volumes: {data: {x-jaco-node: " + s.node + "}}\n"})
	s.Push()
}

// release deploys a new version.
func (s *soleReplica) release() {
	s.round++
	s.push()
	s.Converge()
}

// replace calls change, and waits until a new container serves the clients.
func (s *soleReplica) replace(what string, change func()) {
	s.t.Helper()
	rig.Eventually(s.t, settleTime, "all clients to get responses", func(context.Context) (bool, string) { return s.load.Steady() }, s.Cluster)
	_, old := s.RunningContainer("notes", "web")
	change()
	rig.Eventually(s.t, settleTime, "a new container after "+what, func(ctx context.Context) (bool, string) {
		all, err := s.TryEndpoints(ctx)
		web := stage.PeersOf(all, "notes", "web")
		return len(web) == 1 && web[0].ID != old, fmt.Sprint(web, err)
	}, s.Cluster)
	answered := func() int { return s.load.Report().Kinds[load.HTTP1].Answered }
	want := answered() + 2*perNode*len(s.Members())
	rig.Eventually(s.t, settleTime, "responses after "+what, func(context.Context) (bool, string) {
		return answered() >= want, s.load.Report().String()
	}, s.Cluster)
	if err := s.load.Report().Err(); err != nil {
		s.t.Fatalf("%s: %v", what, err)
	}
}

// pushTag pushes a signed request tag on a commit.
func (f *trial) pushTag(name, commit string) {
	f.t.Helper()
	rig.Must[string](f.t)(f.Repo.Tag(f.t.Context(), name, commit, rig.CommitOptions{Message: name, Key: f.Alice}))
	f.Check(f.Repo.Push(f.t.Context(), "refs/tags/"+name))
}
