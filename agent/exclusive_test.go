package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// The next replica is either in the same slot, or belongs to the renamed service.
func TestExclusiveReplicaWaitsForPredecessor(t *testing.T) {
	onHost := func(name string) *desired.Deployment {
		d := shop("1", 1)
		s := &d.Services[0]
		s.Name, s.Container.Networks, s.Container.Isolation.Network = name, nil, desired.HostNetwork
		return d
	}
	for _, service := range []string{"web", "renamed"} {
		inWorld(t, "", func(w *world) {
			w.state.accept(accepted(rev1, onHost("web"), nil))
			w.state.assign(replica("a", cluster.Assigned))
			w.advance(10 * time.Second)
			w.engine.set("containers stop slowly", func() { w.engine.grace = 8 * time.Second })
			w.state.accept(accepted(rev2, onHost(service), w.state.View().Deployments["shop"]))
			next := replica("b", cluster.Assigned)
			next.Service = service
			w.state.drop("a")
			w.state.assign(next)
			if w.advance(5 * time.Second); !strings.Contains(w.reason("b"), "waiting for container jaco_shop_web_1_a") {
				t.Errorf("%s: %s: %s", service, w.phases(), w.reason("b"))
			}
			w.advance(5 * time.Second)
			w.expect("b=Running")
		})
	}
}
