package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// routedShop returns the files of a deployment with one replica of web, and a route to a port.
func routedShop(check time.Duration, environment string, port int) map[string]string {
	web := stage.Peers{Name: "web", Replicas: 1, Networks: []string{"front"}, Check: check, Extra: "    environment: {" + environment + "}\n"}
	return map[string]string{
		stage.Path("shop"):           stage.PeerCompose(web),
		"deployments/shop/jaco.yaml": fmt.Sprintf("routes: [{domain: %s, tls: \"off\", service: web, port: %d}]\n", domain, port),
	}
}

// TestRoutedPort pushes revisions whose routed port opens late or never. No request may fail
// meanwhile. It then checks that a stopped engine is not reported as Healthy.
func TestRoutedPort(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{stage.NewPeerImage(t)}})
	const slow = "HTTP_AFTER: 15s"
	c.Deploy(routedShop(0, "", 8080))
	c.Settle(settleTime)
	c.MeshReady(settleTime)
	clients := c.Load(load.Config{URL: "http://" + domain + "/", HTTP1: 1})

	t.Run("slow start", func(t *testing.T) {
		c.In(t)
		c.Deploy(routedShop(0, slow, 8080))
		c.Settle(settleTime)
	})
	for _, test := range []struct {
		name  string
		files map[string]string
		want  string
	}{
		{"loopback", routedShop(5*time.Second, `HTTP_ADDRESS: "127.0.0.1:8080"`, 8080), "routed port 8080 refuses connections: the container listens on it only on loopback"},
		{"wrong port in the route", routedShop(0, slow, 8081), "routed port 8081 refuses connections: the container listens on ports 7007, 8080 instead"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c.In(t)
			before := specs(c.Any().Status())
			c.Commit(test.files)
			c.Push()
			out := c.Any().JacoFails(3, "status", "--wait", "--timeout", failTime.String())
			if !strings.Contains(out, "was rolled back") || !strings.Contains(out, test.want) {
				t.Errorf("status --wait reports no rollback with %q:\n%s", test.want, out)
			}
			c.Eventually(settleTime, "the old replica to serve alone", func(st *status.Status) (bool, string) {
				return specs(st) == before && st.Routes[0].Ready && st.Routes[0].Port == 8080, stage.Summary(st)
			})
		})
	}
	c.In(t)
	if err := clients.Stop().Err(); err != nil {
		t.Error(err)
	}

	c.Deploy(routedShop(0, "", 8080))
	c.Settle(settleTime)
	c.Check(c.Any().Node.Engine.Stop(t.Context()))
	c.Eventually(settleTime, "the replica's phase to be Unknown", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "shop")
		replicas := d.Services[0].Replicas
		return d.Health == status.HealthDegraded && d.Services[0].Healthy == 0 && replicas[len(replicas)-1].Phase == cluster.Unknown, stage.Summary(st)
	})
	c.Check(c.Any().Node.Engine.Start(t.Context()))
	c.Settle(settleTime)
}
