package upgrade

import (
	"context"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestWorkerOfPreviousRelease runs a service with a volume on a worker of the previous release, under an
// upgraded leader. The worker must follow an update and both kinds of rollback. The requested
// rollback must then last through the worker's upgrade.
func TestWorkerOfPreviousRelease(t *testing.T) {
	old, present := buildRelease(t, rig.PreviousRelease), presentRelease(t)
	f := newRolling(t, old, 2)
	leader, worker := f.Named("n1"), f.Named("n2")
	shop := func(environment string) map[string]string {
		return map[string]string{routesFile: routes, stage.Path("shop"): fmt.Sprintf(`services:
  web:
    image: %s:1
    pull_policy: never
    environment: {%s}
    healthcheck: {test: [CMD, /web, -probe, "http://127.0.0.1:8080/healthz"], interval: 20s}
    volumes: ["data:/data"]
    deploy: {placement: {constraints: ["node.hostname == n2"]}}
volumes:
  data:
`, stage.Image, environment)}
	}
	const content, crash = "written before the upgrade", "PORT: 99999"
	f.Deploy(shop("MESSAGE: first"))
	f.Check(os.WriteFile(f.dataFile(), []byte(content), 0o600))

	f.upgrade(leader, present)
	if n := stage.Node(leader.Status(), worker.Name()); n.Role != "non-voter" || n.Version != old.version {
		t.Fatalf("%s is a %s with %s, want a worker with %s", n.Name, n.Role, n.Version, old.version)
	}
	f.Deploy(shop("MESSAGE_FILE: /data/file"))
	f.waitForMessage(status.AxisSynced, content)
	f.Commit(shop(crash))
	f.Push()
	f.waitForMessage(status.AxisHeld, content)
	f.Deploy(shop("MESSAGE: wrong"))
	leader.Obey(f.Repo, stage.Deployment(leader.Status(), "shop").Rollback.Command)
	f.waitForMessage(status.AxisHeld, content)
	leader.Converge()

	running := f.Started("shop")
	f.upgrade(worker, present)
	f.waitForNewestFormat(worker, present)
	f.Deploy(map[string]string{"README.md": "The first commit after the upgrade.\n"})
	f.waitForMessage(status.AxisHeld, content)
	if now := f.Started("shop"); !maps.Equal(now, running) {
		t.Errorf("the upgrade replaced containers: %q became %q", running, now)
	}
	f.Deploy(shop("MESSAGE: fixed"))
	f.waitForMessage(status.AxisSynced, "fixed")
	worker.Jaco("audit", "verify", "--anchor", f.Anchor)
}

// waitForMessage waits until every node reports the sync state for shop, and serves the message.
func (f *rolling) waitForMessage(sync status.SyncAxis, message string) {
	f.t.Helper()
	f.Eventually(rolloutTimeout, fmt.Sprint("shop to be ", sync), func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "shop")
		return d != nil && d.Sync == sync, stage.Summary(st)
	})
	for _, m := range f.Members() {
		rig.Eventually(f.t, rolloutTimeout, fmt.Sprintf("%s to serve %q", m.Name(), message), func(ctx context.Context) (bool, string) {
			code, body, err := get(ctx, f.Rig.LAN.NetNS, m.Node, domain)
			return strings.HasPrefix(string(body), message), fmt.Sprintf("%d %.200q %v", code, body, err)
		}, f)
	}
}
