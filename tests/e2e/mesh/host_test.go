package mesh

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

// hostTime is how long a step of TestHost may wait, with a margin for busy machines.
const hostTime = 3 * time.Minute

// TestHost covers the places where containers meet the ports and addresses of their nodes.
func TestHost(t *testing.T) {
	stage.Full(t)
	f := &trial{t: t}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Images: []rig.Image{stage.NewPeerImage(t)}})
	f.step("a container reaches the cluster's routes", ownRoutes)
	f.step("the address of a replaced replica is refused", oldAddress)
	f.step("ports 53 and 51820 can be published", nodePorts)
	f.step("a node's address changes", changedAddress)
}

// on returns a service with one replica on the i-th node. Extra lines are added to the service.
func (f *trial) on(i int, name, network, extra string) string {
	return fmt.Sprintf("  %s:\n    image: %s\n    pull_policy: never\n    stop_grace_period: 1s\n    networks: [%s]\n"+
		"    deploy: {placement: {constraints: [node.hostname==%s]}, update_config: {monitor: 1s}}\n%s", name, stage.PeerImage, network, f.Member(i).Name(), extra)
}

// site returns the deployment "site". Its client app is on the first node, and its server api is on
// the given node.
func (f *trial) site(api int, version string) map[string]string {
	return map[string]string{
		stage.Path("site"): "services:\n" + f.on(0, "app", "front", "") + f.on(0, "vault", "sealed", "") +
			f.on(api, "api", "front", "    environment: {VERSION: '"+version+"'}\n") + "networks: {front: {}, sealed: {internal: true}}\n",
		"deployments/site/jaco.yaml": fmt.Sprintf(`routes:
  - {domain: open.example.com, service: api, port: 8080, tls: "off", auth: none}
  - {domain: pool.example.com, service: api, port: 8080, tls: "off", allow: [10.64.0.0/10]}
  - {domain: lan.example.com, service: api, port: 8080, tls: "off", allow: [%s]}
  - {listen: 5000/tcp, service: api, port: 7007}
`, f.Member(0).Node.Address),
	}
}

// only returns the single container of a service, once the service has exactly one.
func (f *trial) only(deployment, service string) (found *stage.Endpoint) {
	f.t.Helper()
	f.succeeds("one container of "+service, func(ctx context.Context) error {
		all, err := f.TryEndpoints(ctx)
		if all = stage.PeersOf(all, deployment, service); err != nil || len(all) != 1 {
			return errors.Join(err, fmt.Errorf("containers: %v", all))
		}
		found = all[0]
		return nil
	})
	return found
}

// succeeds waits until try returns nil.
func (f *trial) succeeds(what string, try func(context.Context) error) {
	f.t.Helper()
	rig.Eventually(f.t, hostTime, what, func(ctx context.Context) (bool, string) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		err := try(ctx)
		return err == nil, fmt.Sprint(err)
	}, f)
}

// dial opens and closes a TCP connection from a container.
func dial(ctx context.Context, from *stage.Endpoint, to netip.AddrPort, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := from.NetNS.DialContext(ctx, "tcp4", to.String())
	if err != nil {
		return err
	}
	return conn.Close()
}

func ownRoutes(f *trial) {
	f.Deploy(f.site(0, "1"))
	f.Settle(hostTime)
	app, vault := f.only("site", "app"), f.only("site", "vault")
	own, other := f.Member(0).Node.Address, f.Member(1).Node.Address
	for _, test := range []struct {
		node   netip.Addr
		domain string
		want   int
	}{
		{own, "open", http.StatusOK}, {other, "open", http.StatusOK},
		// The container's own node sees the container's address, and other nodes see its node's address.
		{own, "pool", http.StatusOK}, {other, "pool", http.StatusForbidden},
		{own, "lan", http.StatusForbidden}, {other, "lan", http.StatusOK},
	} {
		f.succeeds(fmt.Sprintf("%+v", test), func(ctx context.Context) error {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+test.node.String()+"/healthz", nil)
			f.Check(err)
			request.Host, request.Close = test.domain+".example.com", true
			response, err := app.NetNS.HTTPClient().Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if body, _ := io.ReadAll(response.Body); response.StatusCode != test.want {
				return fmt.Errorf("%s: %s", response.Status, body)
			}
			return nil
		})
	}
	for _, node := range []netip.Addr{own, other} {
		f.succeeds("the TCP route", func(ctx context.Context) error { return reach.TCP(ctx, app.NetNS, netip.AddrPortFrom(node, 5000), 100) })
		if dial(f.t.Context(), vault, netip.AddrPortFrom(node, 80), time.Second) == nil {
			f.t.Errorf("a container on an internal network reached the ingress at %s", node)
		}
	}
	if dial(f.t.Context(), app, netip.AddrPortFrom(own, 7000), time.Second) == nil {
		f.t.Error("a container reached the control port of its node")
	}
}

// oldAddress replaces a server on the client's bridge, on another node, and by moving it off that
// node. Each time the client has just used the old address.
func oldAddress(f *trial) {
	app := f.only("site", "app")
	// reached returns the server's address after the client has used it.
	reached := func() netip.AddrPort {
		api := f.only("site", "api")
		address := netip.AddrPortFrom(api.Addresses[app.Shared(api)[0]], stage.EchoPort)
		f.succeeds("the new replica", func(ctx context.Context) error { return reach.TCP(ctx, app.NetNS, address, 100) })
		return address
	}
	for version, node := range []int{0, 1, 1, 0} {
		old := reached()
		f.Deploy(f.site(node, fmt.Sprint(version+2)))
		f.Settle(hostTime)
		if reached() == old {
			f.t.Fatalf("the new replica has the old address %s, so the test proves nothing", old)
		}
		// A host that does not answer ARP yields EHOSTUNREACH or a timeout instead.
		f.succeeds("the refusal of "+old.String(), func(ctx context.Context) error {
			if err := dial(ctx, app, old, 2*time.Second); !errors.Is(err, unix.ECONNREFUSED) {
				return errors.Join(errors.New("not refused"), err)
			}
			return nil
		})
	}

	// A container that starts while jacod is down takes an address that was being refused.
	m, api := f.Member(0), f.only("site", "api")
	f.Kill(m)
	f.Check(m.Node.Engine.Do(f.t.Context(), http.MethodPost, "/containers/"+api.ID+"/restart?t=1", nil, nil))
	api = f.only("site", "api")
	f.Check(reach.Ping(f.t.Context(), app.NetNS, api.Addresses[app.Shared(api)[0]]))
	reached()
	f.Start(m)
	f.Settle(hostTime)
}

// configure changes a node's jacod.yaml.
func (f *trial) configure(m stage.Member, change func(settings map[string]any)) {
	settings := map[string]any{}
	f.Check(yaml.Unmarshal(rig.Must[[]byte](f.t)(os.ReadFile(m.ConfigFile)), &settings))
	change(settings)
	f.Check(os.WriteFile(m.ConfigFile, rig.Must[[]byte](f.t)(yaml.Marshal(settings)), 0o600))
}

// advised waits until the status of a node contains the advice.
func (f *trial) advised(m stage.Member, advice string) {
	f.t.Helper()
	f.succeeds("the advice on "+m.Name(), func(ctx context.Context) error {
		if out, err := m.Run(ctx, "status", "-o", "json"); !strings.Contains(out, advice) {
			return errors.Join(err, fmt.Errorf("the status lacks %q", advice))
		}
		return nil
	})
}

func nodePorts(f *trial) {
	m := f.Member(0)
	address := m.Node.Address
	f.Commit(map[string]string{stage.Path("home"): "services:\n" +
		f.on(0, "dns", "default", fmt.Sprintf("    ports: ['%s:53:7007/tcp', '%[1]s:53:7007/udp']\n", address)) +
		f.on(0, "vpn", "default", "    ports: ['51820:7007/udp']\n")})
	f.Push()
	f.advised(m, "to move it, set wireguard.port")
	f.configure(m, func(settings map[string]any) {
		settings["wireguard"] = map[string]any{"interface": m.Node.WireGuard, "port": 51821}
	})
	f.Check(m.StopEdge(f.t.Context())) // jacod starts it again
	f.Settle(hostTime)
	client, app := f.Member(1).Node.NetNS, f.only("site", "app")
	f.succeeds("the published ports, and DNS in containers", func(ctx context.Context) error {
		_, err := reach.Resolve(ctx, app.NetNS, reach.Embedded, "api")
		return errors.Join(err, reach.TCP(ctx, client, netip.AddrPortFrom(address, 53), 100),
			reach.UDP(ctx, client, netip.AddrPortFrom(address, 53), 100, true), reach.UDP(ctx, client, netip.AddrPortFrom(address, 51820), 100, true))
	})
	f.acrossNodes("moved port")
}

// acrossNodes deploys the server to the second node, and checks that the client reaches it.
func (f *trial) acrossNodes(version string) {
	f.Deploy(f.site(1, version))
	f.Settle(hostTime)
	app, api := f.only("site", "app"), f.only("site", "api")
	f.succeeds("traffic between the nodes", func(ctx context.Context) error { return reach.Pair(ctx, app, api, app.Shared(api)[0]) })
}

// changedAddress gives a follower a new address, and follows the advice in the status.
func changedAddress(f *trial) {
	leader, m := f.Member(0), f.Member(1)
	address := m.Node.SpareAddress()
	f.Check(m.Node.Readdress(f.t.Context(), address))
	for _, asked := range []stage.Member{m, leader} {
		f.advised(asked, fmt.Sprintf("set `advertise_address: %s` and `follow_address: true`", address))
	}
	f.configure(m, func(settings map[string]any) {
		settings["advertise_address"], settings["follow_address"] = address.String(), true
	})
	f.Check(m.Restart(f.t.Context()))
	f.Eventually(hostTime, "the new address", func(st *status.Status) (bool, string) {
		node := stage.Node(st, m.Name())
		warned := slices.ContainsFunc(st.Cluster.Warnings, func(w string) bool { return strings.Contains(w, "has changed") })
		return node != nil && node.Address == address.String()+":7000" && !warned, stage.Summary(st)
	})
	f.acrossNodes("moved address")
}
