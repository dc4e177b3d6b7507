package node

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	nodeaddress "github.com/jaco-sh/jaco/cmd/jacod/node/address"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// testRoutes simulates a network on the loopback interface. It maps the addresses that nodes dial to
// real listeners. Any other address, except a loopback address, is unreachable.
type testRoutes struct{ sync.Map }

func (r *testRoutes) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if target, found := r.Load(address); found {
		address = target.(string)
	} else if !strings.HasPrefix(address, "127.") {
		return nil, errors.New("no route to host")
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// newNode returns a node without advertise_address. Its interfaces have the form "eth0=10.0.0.1".
func (r *testRoutes) newNode(t *testing.T, name string, interfaces ...string) *testNode {
	n := newTestNode(t)
	n.config.Name, n.config.AdvertiseAddress = name, ""
	var here []host.Address
	for _, pair := range interfaces {
		device, address, _ := strings.Cut(pair, "=")
		here = append(here, host.Address{Interface: device, Address: netip.MustParseAddr(address)})
	}
	n.adjust = func(m *Machine) { m.Dial, m.Addresses = r.dial, func() ([]host.Address, error) { return here, nil } }
	return n
}

// at returns the node's control port at an address.
func (n *testNode) at(address string) string {
	return nodeaddress.ControlPort(n.config, netip.MustParseAddr(address)).String()
}

func (n *testNode) initWith(t *testing.T, address string) (*rpc.InitResult, error) {
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	flag, _ := netip.ParseAddr(address)
	return n.client.Init(t.Context(), &rpc.InitRequest{
		ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}, Address: rpc.AddressChoice{Address: flag, Command: "INIT"},
	})
}

func wantRefusal(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got the error %v, want one with %q", err, part)
		}
	}
}

func TestInitKeepsAddressBehindNAT(t *testing.T) {
	var routes testRoutes
	n := routes.newNode(t, "n1", "eth0=10.0.2.15", "eth1=192.168.56.4")
	n.config.FollowAddress = true
	routes.Store(n.at("203.0.113.1"), n.config.Listen)
	n.start(t)
	_, err := n.initWith(t, "")
	wantRefusal(t, err, "INIT --advertise-address 10.0.2.15", "INIT --advertise-address 192.168.56.4")
	result, err := n.initWith(t, "203.0.113.1")
	check(t, err)
	if out := strings.Join(result.Lines, "\n"); !strings.Contains(out, n.at("203.0.113.1")+", on a public address") || !strings.Contains(out, "NAT must forward TCP") {
		t.Errorf("init printed:\n%s", out)
	}
	n.stop(t)
	n.start(t)
	if address := n.waitLeader(t).Nodes[0].Address; address != n.at("203.0.113.1") {
		t.Errorf("after a restart, the address is %s", address)
	}
	saved := n.daemon.member.Load().roster.saved.Load()
	here, err := n.daemon.machine.Addresses()
	if change := nodeaddress.FindChange(n.config, netip.MustParseAddrPort(saved.Address), saved.LocalAddress, here); change != nil || err != nil {
		t.Errorf("the node reports an address change: %+v, %v", change, err)
	}
	if input := PreflightInput(n.config, n.daemon.machine.Addresses); !input.Here || len(input.Public) != 1 {
		t.Errorf("the input of the checks: %+v", input)
	}
	n.stop(t)
}

func TestInitNeedsLoadedConfiguration(t *testing.T) {
	n, file := newTestNode(t), filepath.Join(t.TempDir(), "jacod.yaml")
	write := func(text string) config.Config {
		check(t, os.WriteFile(file, []byte("name: n1\nsocket: "+n.config.Socket+"\n"+text), 0o600))
		return rig.Must[config.Config](t)(config.Load(file, "n1", true))
	}
	n.config.Source = write("").Source
	n.start(t)
	if write("\n# a comment\n").DaemonDiffers(t.Context()) {
		t.Error("a comment counts as a change")
	}
	changed := write("advertise_address: 127.0.0.1\n")
	if !changed.DaemonDiffers(t.Context()) || !PreflightInput(n.config, host.Addresses).Unloaded {
		t.Error("the checks miss the change")
	}
	_, err := n.initWith(t, "")
	wantRefusal(t, err, "jacod has not loaded the changes in "+file, "systemctl restart")
	n.stop(t)
	n.config.Source = changed.Source
	n.start(t)
	if changed.DaemonDiffers(t.Context()) {
		t.Error("the checks report a change after the restart")
	}
	_, err = n.initWith(t, "127.0.0.2")
	wantRefusal(t, err, "contradicts advertise_address 127.0.0.1")
	_, err = n.initWith(t, "")
	check(t, err)
	n.stop(t)
}

func TestJoinTestsBothDirections(t *testing.T) {
	var routes testRoutes
	one, two := routes.newNode(t, "n1", "eth0=203.0.113.1"), routes.newNode(t, "n2", "eth0=10.19.0.6", "eth1=10.0.0.12")
	one.start(t)
	two.start(t)
	_, err := one.initWith(t, "")
	check(t, err)
	one.waitLeader(t)
	token := rig.Must[*rpc.IssuedToken](t)(one.client.IssueToken(t.Context(), cluster.TokenJoin, time.Hour)).Token
	join := func(address string) error {
		choice := rpc.AddressChoice{Address: netip.MustParseAddr(address), Command: "JOIN"}
		_, err := two.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: one.config.Listen, Token: token, Address: choice})
		return err
	}
	wantRefusal(t, join("10.19.0.6"), "cannot connect to this node's control port at "+two.at("10.19.0.6"), "JOIN --advertise-address 10.0.0.12")

	stranger := occupyPort(t, freePort(t))
	rpc.Greet(stranger)
	routes.Store(two.at("10.19.0.6"), stranger.Addr().String())
	wantRefusal(t, join("10.19.0.6"), "another machine or program")
	stranger.Close()

	routes.Store(two.at("10.0.0.12"), two.config.Listen)
	wantRefusal(t, join("10.0.0.12"), "cannot connect to node n1 at its advertised address "+one.at("203.0.113.1"), "JOIN --advertise-address 10.0.0.12")

	client, target := rpc.NewJoinClient(one.config.Listen, time.Now), netip.MustParseAddrPort(two.config.Listen)
	guessed := token
	guessed.Secret[0]++
	if _, err := client.CheckAddress(t.Context(), guessed, target, rpc.Greeting{}); !errors.Is(err, cluster.ErrToken) {
		t.Errorf("an address check without the token's secret: %v", err)
	}
	routes.Store(one.at("203.0.113.1"), one.config.Listen)
	check(t, join("10.0.0.12"))
	if _, err := client.CheckAddress(t.Context(), token, target, rpc.Greeting{}); !errors.Is(err, cluster.ErrToken) {
		t.Errorf("an address check with a used token: %v", err)
	}
	two.stop(t)
	one.stop(t)
}
