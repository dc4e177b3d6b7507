package isolation

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

const (
	previewName    = "shop--pr1"
	previewFolder  = "deployments/shop/env/pr1/"
	productionFile = "deployments/shop/env/prod/jaco.yaml"

	// The service store holds 200 MB, because nothing reads its pipe. It is the largest process of its node.
	productionCompose = `services:
  web:
    image: ` + stage.PeerImage + `
    pull_policy: never
    ports: ["0.0.0.0:8081:8080"]
    cpuset: "CORE"
    deploy: {mode: global, update_config: {monitor: 1s}}
  store:
    image: busybox:1.37
    pull_policy: never
    command: [sh, -c, "mkfifo /tmp/pipe; exec dd if=/dev/zero bs=200M count=1 1<>/tmp/pipe"]
    cpuset: "CORE"
    deploy: {mode: global, update_config: {monitor: 1s}}
`
	productionRoutes = `routes:
  - {domain: shop.test, service: web, port: 8080, tls: "off", auth: none}
  - {domain: private.test, service: web, port: 8080, tls: "off", allow: [10.0.0.0/8]}
  - {listen: 5432/tcp, service: web, port: 8080, allow: [10.0.0.0/8]}
`
	// The limits protect the machine that runs the test.
	previewCompose = `services:
  web:
    image: busybox:1.37
    pull_policy: never
    command: [sh, -c, "echo preview >/tmp/index.html; exec httpd -f -p 8080 -h /tmp"]
    ports: ["8090:8080"]
    stop_grace_period: 3s
    cpu_shares: 4096
    mem_limit: 512m
    memswap_limit: 512m
    pids_limit: 64
    cpuset: "CORE"
    deploy: {mode: global, update_config: {monitor: 1s}}
`
	previewRoutes = `routes: [{domain: pr1.test, service: web, port: 8080, tls: "off", auth: none}]`
)

// TestPreviewIsAGuest runs production and a preview on each of two nodes. Production must lose no request or container.
func TestPreviewIsAGuest(t *testing.T) {
	c := newPreviewCluster(t)
	containers := c.Started("shop")
	traffic := c.Load(load.Config{URL: "http://shop.test/", HTTP1: 2, Patience: settleTime})
	rig.Eventually(t, settleTime, "production to answer", func(context.Context) (bool, string) { return traffic.Steady() })

	checkReach(t, c, "true", map[string]bool{"private.test:80": true, "tcp:5432": true, "published:8081": true})
	checkReach(t, c, "{reach: [ingress]}", map[string]bool{"pr1.test:80": true, "tcp:5432": false, "published:8081": false})
	checkReach(t, c, "{reach: []}", map[string]bool{"private.test:80": false, "tcp:5432": false, "published:8081": false})
	for _, node := range c.Rig.Nodes {
		exhaust(t, node)
	}
	c.Check(traffic.Stop().Err())
	takePreviewsEndpoints(t, c)
	if now := c.Started("shop"); len(now) != 4 || !maps.Equal(containers, now) {
		t.Errorf("production's containers have changed from %v to %v", containers, now)
	}
}

func newPreviewCluster(t *testing.T) *stage.Cluster {
	busybox := stage.BusyBoxImage(t)
	for _, applet := range []string{"dd", "mkfifo", "sleep", "timeout"} {
		busybox.Copies["/bin/"+applet] = busybox.Copies["/bin/sh"]
	}
	c := stage.NewCluster(t, stage.ClusterConfig{
		Nodes:     2,
		Transport: stage.HTTP,
		TrustFile: trustfile.Extend(stage.TrustFile, 1, "", "environments: [prod, pr1]\n"),
		Images:    []rig.Image{stage.NewPeerImage(t), busybox},
		NoInit:    true,
	})
	c.InitOn(c.Member(0), "office", "--environment", "prod", "--environment", "pr1")
	c.Join(c.Member(1))
	c.Deploy(map[string]string{
		stage.Path("shop"):             onOneCore(t, productionCompose),
		productionFile:                 productionRoutes,
		previewFolder + "compose.yaml": onOneCore(t, previewCompose),
		previewFolder + "jaco.yaml":    "preview: {reach: []}\n" + previewRoutes,
		previewFolder + "images.env":   "JACO_PREVIEW=1-1\n",
	})
	c.Settle(settleTime)
	c.MeshReady(settleTime)
	awaitAnswer(t, c, "shop.test", 80, false)
	return c
}

func previewOn(t *testing.T, node *rig.Node) string {
	t.Helper()
	return containerOn(t, node, "sh.jaco.deployment="+previewName)
}

func containerOn(t *testing.T, node *rig.Node, label string) string {
	t.Helper()
	containers := rig.Must[[]rig.Container](t)(node.Engine.Containers(t.Context(), label))
	if len(containers) != 1 {
		t.Fatalf("%d containers on %s have the label %s", len(containers), node.Name, label)
	}
	return containers[0].ID
}

// checkReach deploys a value of `preview`, and sends requests from each of the preview's containers to each node. The keys
// of want have the form HOST:PORT.
func checkReach(t *testing.T, c *stage.Cluster, value string, want map[string]bool) {
	t.Helper()
	c.Deploy(map[string]string{previewFolder + "jaco.yaml": "preview: " + value + "\n" + previewRoutes})
	for _, from := range c.Rig.Nodes {
		container := previewOn(t, from)
		expect := func(host, address string, isOpen bool) {
			desc := fmt.Sprintf("preview: %s on %s to reach %s at %s: %t", value, from.Name, host, address, isOpen)
			rig.Eventually(t, settleTime, desc, func(ctx context.Context) (bool, string) {
				_, err := from.Engine.Exec(ctx, container, "timeout", "3", "wget", "-qO-", "--header", "Host: "+host, "http://"+address+"/")
				if isOpen {
					return err == nil, fmt.Sprint(err)
				}
				result := fmt.Sprint(err)
				isDropped := address == from.Address.String()+":8081" && strings.Contains(result, "exit status 143")
				return isDropped || strings.Contains(result, "Connection refused"), result
			})
		}
		for target, isOpen := range want {
			host, port, _ := strings.Cut(target, ":")
			for _, to := range c.Rig.Nodes {
				expect(host, to.Address.String()+":"+port, isOpen)
			}
		}
		expect("web", "web:8080", true)
	}
}

// exhaust makes the preview on a node use all the memory, CPU time and processes that it can get.
func exhaust(t *testing.T, node *rig.Node) {
	t.Helper()
	container := previewOn(t, node)
	run := func(script, want string) {
		t.Helper()
		out, err := node.Engine.Exec(t.Context(), container, "sh", "-c", script)
		if !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("on %s, %q returned %q and %v, want %q", node.Name, script, out, err, want)
		}
	}

	// The node runs out of memory while the preview is still smaller than the service store.
	lift := rig.Must[func() error](t)(node.LimitFreeMemory(100 << 20))
	run("dd if=/dev/zero of=/dev/null bs=600M count=1; echo $?", "137")
	if err := lift(); err != nil {
		t.Fatal(err)
	}
	checkPreviewYieldsCPU(t, node)
	run("i=0; while [ $((i+=1)) -le 100 ]; do sleep 600 >/dev/null 2>&1 & done", "can't fork")
}

// takePreviewsEndpoints gives the preview's port and domain to a new deployment, and then gives the preview others.
func takePreviewsEndpoints(t *testing.T, c *stage.Cluster) {
	t.Helper()
	blog := stage.Peers{Name: "web", Replicas: 2, Networks: []string{"one"}, Publish: 8090}
	c.Commit(map[string]string{stage.Path("blog"): stage.PeerCompose(blog), "deployments/blog/jaco.yaml": previewRoutes})
	c.Push()
	awaitAnswer(t, c, "pr1.test", 80, false)
	awaitAnswer(t, c, "published", 8090, false)
	for _, m := range c.Members() {
		if strings.Contains(m.Tail(1000), "cannot start the container") {
			t.Errorf("%s started a replica before the preview had freed its port", m.Name())
		}
	}

	c.Deploy(map[string]string{
		previewFolder + "compose.yaml": strings.Replace(onOneCore(t, previewCompose), "8090", "8091", 1),
		previewFolder + "jaco.yaml":    "preview: {reach: []}\n" + strings.Replace(previewRoutes, "pr1.test", "other.test", 1),
	})
	awaitAnswer(t, c, "other.test", 80, true)
	awaitAnswer(t, c, "published", 8091, true)
}

// awaitAnswer waits until the preview, or else another deployment, answers a client in the LAN on each node.
func awaitAnswer(t *testing.T, c *stage.Cluster, host string, port uint16, fromPreview bool) {
	t.Helper()
	for _, node := range c.Rig.Nodes {
		url := "http://" + netip.AddrPortFrom(node.Address, port).String()
		rig.Eventually(t, settleTime, "an answer from "+host+" at "+url, func(ctx context.Context) (bool, string) {
			request := rig.Must[*http.Request](t)(http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody))
			request.Host = host
			response, err := c.Rig.LAN.NetNS.HTTPClient().Do(request)
			if err != nil {
				return false, err.Error()
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			isPreview := string(body) == "preview\n"
			return err == nil && response.StatusCode == http.StatusOK && isPreview == fromPreview, response.Status + " " + string(body)
		})
	}
}
