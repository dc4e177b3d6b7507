package ingress

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// sharedNetwork is a compose file in which web serves in the network namespace of vpn.
const sharedNetwork = `services:
  vpn: {image: "` + stage.PeerImage + `", pull_policy: never, stop_grace_period: 1s, command: [-idle]}
  web:
    image: "` + stage.PeerImage + `"
    pull_policy: never
    stop_grace_period: 1s
    network_mode: service:vpn
    healthcheck: {test: [CMD, /peer, -probe, "http://127.0.0.1:8080/healthz"], interval: 1s, timeout: 15s}
`

// When vpn crashes, web loses its network and cannot close its connections. The first request to the
// new pair of containers must not use such a connection.
func TestNetworkOwnerRestarts(t *testing.T) {
	stage.Full(t)
	const url = "http://vpn.example.com/"
	f := &trial{t: t, Cluster: stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Images: []rig.Image{stage.NewPeerImage(t)}})}
	f.Deploy(map[string]string{
		stage.Path("shop"): sharedNetwork, routesFile: "routes: [{domain: vpn.example.com, tls: off, service: vpn, port: 8080}]\n",
	})
	f.Settle(2 * settleTime)
	old := f.Endpoints()
	vpn := stage.PeersOf(old, "shop", "vpn")[0]
	f.answered(url, nil) // leaves an idle connection
	f.Check(vpn.Node.Engine.Do(t.Context(), http.MethodPost, "/containers/"+vpn.ID+"/kill", nil, nil))

	rig.Eventually(t, 2*settleTime, "both containers to be replaced", func(ctx context.Context) (bool, string) {
		now, err := f.TryEndpoints(ctx)
		isOld := func(e *stage.Endpoint) bool {
			return e == nil || slices.ContainsFunc(old, func(o *stage.Endpoint) bool { return o.ID == e.ID })
		}
		return err == nil && len(now) == 2 && !slices.ContainsFunc(now, isOld), fmt.Sprint(now, err)
	}, f)
	f.Settle(2 * settleTime)
	f.Eventually(serveTime, "the route to be ready", func(st *status.Status) (bool, string) {
		return len(st.Routes) == 1 && st.Routes[0].Ready, stage.Summary(st)
	})
	t.Logf("the address of vpn was %v and is %v", vpn.Addresses, stage.PeersOf(f.Endpoints(), "shop", "vpn")[0].Addresses)

	// Use a POST, because the ingress would retry a GET on a new connection.
	request := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("order")))
	a, err := f.clientOf(f.Any(), nil).do(request)
	if err != nil {
		t.Fatalf("the first request to the new containers: %v", err)
	}
	if a.StatusCode != http.StatusOK {
		t.Errorf("the first request to the new containers got %s: %s", a.Status, a.body)
	}
}
