package rollouts

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// nodeCheckedCompose has an image without a shell, so its healthcheck for plain Compose could never pass.
const nodeCheckedCompose = `services:
  web:
    image: %[1]s
    pull_policy: never
    environment: {%[2]s}
    healthcheck: {test: curl -f localhost, interval: 1s, retries: 1}
    x-jaco-healthcheck: {path: /healthz, interval: 1s, timeout: 15s, retries: 1, start_period: %[3]s}
    x-jaco-replace-unhealthy: 5s
    depends_on: {offline: {condition: service_healthy}}
    deploy: {replicas: 2}
  offline:
    image: %[1]s
    pull_policy: never
    network_mode: none
    x-jaco-healthcheck: {port: 8080, interval: 1s, start_period: 5m}
`

// checkLine matches the check of web in nodeCheckedCompose.
var checkLine = regexp.MustCompile(`\{path: /healthz.*`)

func nodeCheckedShop(environment string, startPeriod time.Duration) map[string]string {
	files := routedShop(0, "", 8080)
	files[stage.Path("shop")] = fmt.Sprintf(nodeCheckedCompose, stage.PeerImage, environment, startPeriod)
	return files
}

// TestNodeCheck takes a service with x-jaco-healthcheck through releases and faults. No request may fail.
func TestNodeCheck(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{stage.NewPeerImage(t)}})
	c.Deploy(nodeCheckedShop("", settleTime))
	c.Settle(settleTime)
	c.MeshReady(settleTime)
	clients := c.Load(load.Config{URL: "http://" + domain + "/", HTTP1: 1})

	good := nodeCheckedShop("HTTP_AFTER: 2s", settleTime)
	c.Deploy(good)
	c.Settle(settleTime)

	t.Run("broken release", func(t *testing.T) {
		c.In(t)
		before := c.Started("shop")
		c.Commit(nodeCheckedShop(`HTTP_ADDRESS: "127.0.0.1:8080"`, 0))
		c.Push()
		out := c.Any().JacoFails(3, "status", "--wait", "--timeout", failTime.String())
		if !strings.Contains(out, "was rolled back") || !strings.Contains(out, "GET /healthz: connection refused") {
			t.Errorf("status --wait reports no rollback with the failed check:\n%s", out)
		}
		c.Deploy(good)
		c.Settle(settleTime)
		if now := c.Started("shop"); !maps.Equal(now, before) {
			t.Errorf("the containers %v became %v", before, now)
		}
	})
	t.Run("changed check", func(t *testing.T) {
		c.In(t)
		before := c.Started("shop")
		withCheck := func(fields string) map[string]string {
			files := maps.Clone(good)
			files[stage.Path("shop")] = checkLine.ReplaceAllString(good[stage.Path("shop")],
				"{interval: 1s, timeout: 15s, "+fields+"}")
			return files
		}
		c.Commit(withCheck("path: /healthz, scheme: https"))
		c.Push()
		out := c.Any().JacoFails(3, "status", "--wait", "--timeout", failTime.String())
		if !strings.Contains(out, "was rolled back") ||
			!strings.Contains(out, "the new healthcheck fails on the running replica") {
			t.Errorf("status --wait reports no rollback with the failed trial:\n%s", out)
		}
		c.Deploy(withCheck("path: /healthz, host: other.test"))
		c.Settle(settleTime)
		c.Deploy(good)
		c.Settle(settleTime)
		if now := c.Started("shop"); !maps.Equal(now, before) {
			t.Errorf("the containers %v became %v", before, now)
		}
	})
	t.Run("sick replica", func(t *testing.T) {
		c.In(t)
		all := c.Endpoints()
		sick := all[len(all)-1]
		c.TellHealth(sick, false)
		c.Eventually(settleTime, "a new replica", func(st *status.Status) (bool, string) {
			return !slices.ContainsFunc(c.Containers(), func(p stage.Placed) bool { return p.ID == sick.ID }), stage.Summary(st)
		})
		c.Settle(settleTime)
		if out := c.Any().Jaco("status", "shop", "-o", "wide"); !strings.Contains(out, "GET /healthz: 503") {
			t.Errorf("status does not name the failed check:\n%s", out)
		}
	})
	t.Run("export", func(t *testing.T) {
		c.In(t)
		out := c.NewShell(t, c.Any(), c.Alice, c.Repo).Run("jaco bootstrap export ~/stacks && cat ~/stacks/README.txt ~/stacks/shop/compose.yaml")
		for _, want := range []string{"offline loses its x-jaco-healthcheck", "web gets its healthcheck", "curl -f localhost", "service_started"} {
			if !strings.Contains(out, want) {
				t.Errorf("the export lacks %q:\n%s", want, out)
			}
		}
	})
	t.Run("stall and restart of jacod", func(t *testing.T) {
		stage.Full(t)
		c.In(t)
		node, before := c.Any(), c.Started("shop")
		c.Check(node.Pause(t.Context()))
		stage.Pass(t, 20*time.Second)
		c.Check(node.Resume(t.Context()))
		c.Settle(settleTime)
		c.Kill(node)
		c.Start(node)
		c.Settle(settleTime)
		index := c.Quiet(settleTime)
		stage.Pass(t, 10*time.Second)
		if now := c.Started("shop"); !maps.Equal(now, before) {
			t.Errorf("the containers %v became %v", before, now)
		}
		if now := node.Status().Cluster.Index; now != index {
			t.Errorf("passing checks wrote %d raft entries", now-index)
		}
	})
	c.In(t)
	if err := clients.Stop().Err(); err != nil {
		t.Error(err)
	}
}

// listenerCompose has a program that listens only on its address in an external network, which other nodes cannot
// reach.
const listenerCompose = `services:
  web:
    image: %s
    pull_policy: never
    environment: {HTTP_ADDRESS: "listener.proxy:8080"}
    sysctls: {net.ipv4.conf.all.rp_filter: 1}
    networks: {proxy: {aliases: [listener]}}
    x-jaco-healthcheck: {path: /healthz, port: 8080, interval: 1s, start_period: 5m}
networks:
  proxy: {external: true}
`

// TestListenerOnOtherAddress checks that the check and the routes of both nodes reach such a program. The route is
// added later, which must not restart it.
func TestListenerOnOtherAddress(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Images: []rig.Image{stage.NewPeerImage(t)}})
	for _, m := range c.Members() {
		c.Check(m.Node.Engine.Do(t.Context(), http.MethodPost, "/networks/create", map[string]string{"Name": "proxy"}, nil))
	}
	trust := strings.Replace(stage.TrustFile, "version: 1", "version: 2", 1) +
		"allow: [{deployment: shop, privileges: ['network:proxy']}]\n"
	c.Deploy(map[string]string{"trust.yaml": trust})
	compose := fmt.Sprintf(listenerCompose, stage.PeerImage)
	c.Deploy(map[string]string{stage.Path("shop"): compose})
	c.Settle(settleTime)
	before := c.Started("shop")

	files := routedShop(0, "", 8080)
	files[stage.Path("shop")] = compose
	c.Deploy(files)
	c.Settle(settleTime)
	c.MeshReady(settleTime)
	clients := c.Load(load.Config{URL: "http://" + domain + "/", HTTP1: 2})
	stage.Pass(t, time.Second)
	if err := clients.Stop().Err(); err != nil {
		t.Error(err)
	}
	if now := c.Started("shop"); !maps.Equal(now, before) {
		t.Errorf("the containers %v became %v", before, now)
	}
}
