package rollouts

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestWorkerRestartsReplicaAlone crashes a container after the cluster's only voter is lost.
func TestWorkerRestartsReplicaAlone(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Images: []rig.Image{stage.NewPeerImage(t)}})
	c.Deploy(map[string]string{stage.Path("shop"): stage.PeerCompose(stage.Peers{Name: "web", Replicas: 2, Networks: []string{"default"}, Check: time.Second})})
	voter := c.Leader()
	c.Kill(voter)
	node, crashed := c.RunningContainer("shop", "web")
	name := hostNameOf(t, c, "web")
	c.Check(node.Engine.Do(t.Context(), "POST", fmt.Sprintf("/containers/%s/kill?signal=%d", crashed, syscall.SIGKILL), nil, nil))
	c.Eventually(settleTime, "a new container", func(st *status.Status) (bool, string) {
		all := c.Any().Containers()
		restarted := len(all) == 1 && all[0].ID != crashed && all[0].State == "running"
		return restarted && stage.Deployment(st, "shop").Health == status.HealthHealthy, stage.Summary(st)
	}, c.Any())
	if now := hostNameOf(t, c, "web"); now != name {
		t.Errorf("the host name changed from %s to %s", name, now)
	}
	c.Start(voter)
	c.Converge()
}

// hostNameOf returns the host name of a running container of one of shop's services.
func hostNameOf(t *testing.T, c *stage.Cluster, service string) string {
	node, id := c.RunningContainer("shop", service)
	var inspected struct{ Config struct{ Hostname string } }
	c.Check(node.Engine.Do(t.Context(), "GET", "/containers/"+id+"/json", nil, &inspected))
	return inspected.Config.Hostname
}
