package upgrade

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// riskyCompose takes an image, and a node's address. It has a writable folder from the repository, replicas with
// separate copies of a volume, and a port on that address.
const riskyCompose = `x-service: &service {image: %q, pull_policy: never}
services:
  config: {<<: *service, volumes: ["./config:/config"], deploy: {update_config: {monitor: 1s}}}
  uploads: {<<: *service, volumes: ["uploads:/uploads"], deploy: {replicas: 2, update_config: {monitor: 1s}}}
  lan:
    <<: *service
    ports: ["%s:8081:8080"]
    deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.hostname == n2]}}
volumes:
  uploads: {}
`

// TestUpgradeKeepsRisks upgrades a cluster whose files the current code would refuse. No container may be replaced.
func TestUpgradeKeepsRisks(t *testing.T) {
	stage.Full(t)
	old, present := buildRelease(t, rig.PreviousRelease), presentRelease(t)
	f := newRolling(t, old, 2)
	compose := fmt.Sprintf(riskyCompose, stage.Image+":1", f.Named("n2").Node.Address)
	files := func(name, compose string) map[string]string {
		return map[string]string{stage.Path(name): compose, "deployments/" + name + "/config/app.ini": "title = Home\n"}
	}
	f.Deploy(files("wiki", compose))
	f.Settle(settleTime)
	running := f.Started("wiki")

	for _, m := range f.Members() {
		f.upgrade(m, present)
	}
	f.waitForNewestFormat(f.Members()[1], present)
	f.Deploy(files("wiki", strings.Replace(compose, ", placement: {constraints: [node.hostname == n2]}", "", 1)))
	f.Settle(settleTime)
	if now := f.Started("wiki"); !maps.Equal(now, running) {
		t.Errorf("containers changed from %q to %q", running, now)
	}
	if out := f.Any().Jaco("status", "wiki"); !strings.Contains(out, "jaco status wiki --patch") {
		t.Errorf("status offers no patch:\n%s", out)
	}

	f.Commit(files("notes", strings.Replace(compose, "8081", "8082", 1)))
	f.Push()
	f.Eventually(settleTime, "the same files to be refused as a new deployment", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "notes")
		isPatchable := func(p status.Problem) bool { return p.Patchable }
		return d != nil && d.Sync == status.AxisInvalid && slices.ContainsFunc(d.Problems, isPatchable), summary(st)
	})
}
