package dns

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

//rig:program peer ./tests/harness/rig/cmd/peer

func TestMain(m *testing.M) { rig.Main(m, "dns") }

const (
	settleTime = 60 * time.Second
	// answerTime is the timeout for DNS on every node to reflect a settled change.
	answerTime = 30 * time.Second
	// checkEvery is the healthcheck interval.
	checkEvery = time.Second
	// libcImage is the peer image plus the host's getent and C library.
	libcImage = "jaco-stage/libc:1"
	// timeToLive is the expected TTL of answers for services, in seconds.
	timeToLive = 2
)

// trial holds the cluster under test and the upstream resolver.
type trial struct {
	*stage.Cluster
	t        *testing.T
	upstream *upstream
}

// TestNames runs all DNS subtests on one cluster.
func TestNames(t *testing.T) {
	f := &trial{t: t}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{Images: []rig.Image{stage.NewPeerImage(t), newLibcImage(t)}})
	f.upstream = startUpstream(t, f.Rig.LAN)
	f.Deploy(files(f.upstream.address.Addr()))
	f.Settle(settleTime)
	f.MeshReady(settleTime)
	for _, step := range []struct {
		name string
		run  func(*trial)
	}{
		{"names and what they answer", answers},
		{"every resolver", resolvers},
		{"an unhealthy replica", unhealthy},
		{"the world outside", outside},
		{"a network of the cluster", shared},
	} {
		t.Run(step.name, func(t *testing.T) {
			f.In(t)
			in := *f
			in.t = t
			step.run(&in)
		})
	}
}

// trust is a policy that lets every deployment join the cluster network "proxy".
const trust = `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
allow:
  - {deployment: "*", privileges: ["network:proxy"]}
`

// shared checks that a service resolves another deployment's service over a network declared in
// cluster.yaml.
func shared(f *trial) {
	join := func(service string, replicas int) string {
		return strings.Replace(stage.PeerCompose(stage.Peers{Name: service, Replicas: replicas, Networks: []string{"proxy"}}), "proxy: {}", "proxy: {external: true}", 1)
	}
	f.Commit(map[string]string{"trust.yaml": trust})
	f.Deploy(map[string]string{"cluster.yaml": "networks: {proxy: {}}\n", stage.Path("edge"): join("front", 1), stage.Path("app"): join("back", 3)})
	f.Settle(settleTime)
	var want []netip.Addr
	for _, e := range stage.PeersOf(f.Endpoints(), "app", "back") {
		want = append(want, address(e))
	}
	slices.SortFunc(want, netip.Addr.Compare)
	front := stage.PeersOf(f.Endpoints(), "edge", "front")[0]
	rig.Eventually(f.t, answerTime, "the other deployment's service", func(ctx context.Context) (bool, string) {
		answer, err := reach.Ask(ctx, front.NetNS, "udp", gateway(front), "back.app", dns.TypeA)
		if err != nil {
			return false, err.Error()
		}
		return len(want) == 3 && slices.Equal(reach.Addresses(answer), want), fmt.Sprintf("want %v\n%s", want, answer)
	}, f.Cluster)
}

func newLibcImage(t *testing.T) rig.Image {
	t.Helper()
	image := stage.NewPeerImage(t)
	image.Ref = libcImage
	image.Copies = rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/usr/bin/getent"))
	image.Files = map[string]string{"/etc/nsswitch.conf": "hosts: files dns\n"}
	return image
}

// files returns two deployments. The services client and libc share a network with web, and use
// upstream for external names.
func files(upstream netip.Addr) map[string]string {
	resolver := fmt.Sprintf("    dns: [%s]\n", upstream)
	return map[string]string{
		stage.Path("shop"): stage.PeerCompose(
			stage.Peers{Name: "web", Replicas: 3, Networks: []string{"front"}, Check: checkEvery},
			stage.Peers{Name: "client", Replicas: 3, Networks: []string{"front"}, Extra: resolver},
			stage.Peers{Name: "libc", Replicas: 1, Networks: []string{"front"}, Image: libcImage, Extra: resolver},
			stage.Peers{Name: "empty", Replicas: 0, Networks: []string{"front"}},
			stage.Peers{Name: "hidden", Replicas: 1, Networks: []string{"back"}},
		),
		stage.Path("other"): stage.PeerCompose(stage.Peers{Name: "away", Replicas: 1, Networks: []string{"front"}}),
	}
}

// clients returns the client container on each node, by node name.
func (f *trial) clients() map[string]*stage.Endpoint {
	f.t.Helper()
	clients := map[string]*stage.Endpoint{}
	for _, e := range stage.PeersOf(f.Endpoints(), "shop", "client") {
		clients[e.Node.Name] = e
	}
	if len(clients) != len(f.Rig.Nodes) {
		f.t.Fatalf("clients run on %d nodes, want %d", len(clients), len(f.Rig.Nodes))
	}
	return clients
}

func gateway(e *stage.Endpoint) netip.AddrPort {
	for _, address := range e.Gateways {
		return netip.AddrPortFrom(address, 53)
	}
	return netip.AddrPort{}
}

func address(e *stage.Endpoint) netip.Addr {
	for _, a := range e.Addresses {
		return a
	}
	return netip.Addr{}
}

// addresses returns the sorted addresses of a shop service's endpoints.
func (f *trial) addresses(service string) []netip.Addr {
	var all []netip.Addr
	for _, e := range stage.PeersOf(f.Endpoints(), "shop", service) {
		all = append(all, address(e))
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}

// answers queries each node's DNS server for every kind of name.
func answers(f *trial) {
	web := f.addresses("web")
	slot := map[int]netip.Addr{}
	for _, e := range stage.PeersOf(f.Endpoints(), "shop", "web") {
		slot[e.Slot] = address(e)
	}
	for node, client := range f.clients() {
		for _, test := range []struct {
			name  string
			kind  uint16
			rcode int
			want  []netip.Addr
		}{
			{"web", dns.TypeA, dns.RcodeSuccess, web},
			{"WeB.Shop", dns.TypeA, dns.RcodeSuccess, web},
			{"1.web", dns.TypeA, dns.RcodeSuccess, []netip.Addr{slot[1]}},
			{"3.web.shop", dns.TypeA, dns.RcodeSuccess, []netip.Addr{slot[3]}},
			{"web", dns.TypeAAAA, dns.RcodeSuccess, nil},
			{"empty", dns.TypeA, dns.RcodeSuccess, nil},
			{"empty.shop", dns.TypeAAAA, dns.RcodeSuccess, nil},
			// The client is not on these services' networks.
			{"hidden", dns.TypeA, dns.RcodeSuccess, nil},
			{"hidden.shop", dns.TypeA, dns.RcodeSuccess, nil},
			{"away.other", dns.TypeA, dns.RcodeSuccess, nil},
			// The upstream resolver returns NXDOMAIN for this name.
			{"nobody", dns.TypeA, dns.RcodeNameError, nil},
		} {
			for _, network := range []string{"udp", "tcp"} {
				rig.Eventually(f.t, answerTime, fmt.Sprintf("%s on %s by %s", test.name, node, network), func(ctx context.Context) (bool, string) {
					answer, err := reach.Ask(ctx, client.NetNS, network, gateway(client), test.name, test.kind)
					if err != nil {
						return false, err.Error()
					}
					return answer.Rcode == test.rcode && slices.Equal(reach.Addresses(answer), test.want), fmt.Sprintf("want %v\n%s", test.want, answer)
				}, f.Cluster)
			}
		}
		f.order(client)
	}
}

// order checks that the endpoint on the client's own node comes first in the answer, and has the
// expected TTL.
func (f *trial) order(client *stage.Endpoint) {
	f.t.Helper()
	var local netip.Addr
	for _, e := range stage.PeersOf(f.Endpoints(), "shop", "web") {
		if e.Node == client.Node {
			local = address(e)
		}
	}
	for range 5 {
		answer, err := reach.Ask(f.t.Context(), client.NetNS, "udp", gateway(client), "web", dns.TypeA)
		f.Check(err)
		first, ok := answer.Answer[0].(*dns.A)
		if !ok || first.A.String() != local.String() || first.Hdr.Ttl != timeToLive {
			f.t.Errorf("%s: want %s as the first record, with a TTL of %d s:\n%s", client, local, timeToLive, answer)
		}
	}
}

// resolvers resolves a service with dig, Go's resolver and the C library. dig queries both the
// gateway and Docker's embedded resolver.
func resolvers(f *trial) {
	ctx := f.t.Context()
	web := f.addresses("web")
	same := func(what, out string, err error) {
		f.t.Helper()
		var got []netip.Addr
		for field := range strings.FieldsSeq(out) {
			if a, err := netip.ParseAddr(field); err == nil && !slices.Contains(got, a) {
				got = append(got, a)
			}
		}
		slices.SortFunc(got, netip.Addr.Compare)
		if diff := cmp.Diff(fmt.Sprint(web), fmt.Sprint(got)); err != nil || diff != "" {
			f.t.Errorf("%s: %v\n%s\n%s", what, err, diff, out)
		}
	}
	for node, client := range f.clients() {
		for _, server := range []string{gateway(client).Addr().String(), "127.0.0.11"} {
			for _, flag := range []string{"+notcp", "+tcp", "+noedns"} {
				out, err := client.NetNS.Command(ctx, "dig", "@"+server, "+short", "+tries=2", "+time=2", flag, "web.", "A").Output()
				same(fmt.Sprintf("dig %s by %s on %s", flag, server, node), string(out), err)
			}
		}
		for _, name := range []string{"web", "web.shop"} {
			out, err := client.Node.Engine.Exec(ctx, client.ID, "/peer", "-resolve", name)
			same("Go's resolver for "+name+" on "+node, out, err)
		}
	}
	libc := stage.PeersOf(f.Endpoints(), "shop", "libc")[0]
	for _, name := range []string{"web", "web.shop"} {
		out, err := libc.Node.Engine.Exec(ctx, libc.ID, "/usr/bin/getent", "ahostsv4", name)
		same("the C library for "+name, out, err)
	}
	// A service without replicas must appear to a program as "not found", rather than as a server
	// failure.
	if out, err := libc.Node.Engine.Exec(ctx, libc.ID, "/usr/bin/getent", "ahostsv4", "empty"); rig.ExitCode(err) != 2 || out != "" {
		f.t.Errorf("getent for a service without replicas = %v, want exit code 2 and no output:\n%s", err, out)
	}
}
