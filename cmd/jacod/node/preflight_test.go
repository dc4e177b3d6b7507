package node

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/preflight"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestPreflightInput(t *testing.T) {
	config := config.Default("n1")
	config.DataDir, config.Path, config.Webhook.Listen = t.TempDir(), "/etc/jaco/jacod.yaml", "192.168.1.4:9000"
	here := func() ([]host.Address, error) {
		return []host.Address{{Interface: "eth0", Address: netip.MustParseAddr("192.168.1.4")}}, nil
	}
	node := PreflightInput(config, here)
	var ports []string
	for _, p := range node.Ports {
		ports = append(ports, p.Protocol+" "+p.Address.String()+" "+p.Setting)
	}
	want := []string{
		"tcp 0.0.0.0:7000 listen", "udp 0.0.0.0:51820 wireguard.port", "tcp 127.0.0.1:7080 http_listen", "tcp 192.168.1.4:9000 webhook.listen",
		"tcp 0.0.0.0:80 ", "tcp 0.0.0.0:443 ", "udp 0.0.0.0:443 ",
	}
	if diff := cmp.Diff(want, ports); diff != "" {
		t.Errorf("ports (-want +got):\n%s", diff)
	}
	if node.Address.String() != "192.168.1.4" || node.Known.IsValid() || node.Pool != cluster.DefaultPool() || node.Fixed || node.Data != nil {
		t.Errorf("before a cluster: %+v", node)
	}

	check(t, datadir.SaveMembership(config.DataDir, datadir.Membership{Cluster: "c1", Node: "n1", Address: "10.1.2.3:7000", LocalAddress: true}))
	check(t, os.Mkdir(filepath.Join(config.DataDir, datadir.EdgeDirectory), 0o700))
	state, err := json.Marshal(&edgestate.State{Node: "n1", Pool: netip.MustParsePrefix("10.128.0.0/12")})
	check(t, err)
	check(t, os.WriteFile(filepath.Join(config.DataDir, datadir.EdgeDirectory, datadir.EdgeStateFile), state, 0o600))
	if node = PreflightInput(config, here); node.Known.String() != "10.1.2.3" || node.Here || !node.Fixed || node.Pool.String() != "10.128.0.0/16" {
		t.Errorf("a member that lost its address: %+v", node)
	}
	config.AdvertiseAddress = "10.1.2.3" // behind NAT
	if node = PreflightInput(config, here); !node.Here {
		t.Errorf("a member behind a translated address: %+v", node)
	}
	check(t, os.WriteFile(filepath.Join(config.DataDir, datadir.FormatFile), []byte(`{"format": 99, "jacod": "v9.1.0"}`), 0o600))
	if node = PreflightInput(config, here); node.Data == nil || !strings.Contains(node.Data.Error(), "install jacod v9.1.0 or newer") {
		t.Errorf("data of a newer version: %v", node.Data)
	}
}

// TestInitRunsPreflightChecks checks that init refuses an unusable machine, prints the other
// findings, and picks a pool that does not overlap the host's routes.
func TestInitRunsPreflightChecks(t *testing.T) {
	n := newTestNode(t)
	n.findings = []preflight.Finding{
		{Check: "rights", Level: preflight.Fault, Text: "not root; run", Command: "sudo -i"},
		{Check: "engine", Level: preflight.Fault, Text: "there is none; run", Command: "apt-get install docker.io"},
		{Check: "clock", Level: preflight.Warning, Text: "nothing keeps it right; run", Command: "timedatectl set-ntp true"},
	}
	n.routesTo = "10.64.3.0/24"
	n.start(t)
	n.eventually(t, "the findings in the log", func() bool {
		return strings.Contains(n.log.String(), "apt-get install docker.io") && strings.Contains(n.log.String(), "timedatectl")
	})
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	request := &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}}
	if _, err := n.client.Init(t.Context(), request); err == nil || !strings.Contains(err.Error(), "rights: not root; run: sudo -i") {
		t.Errorf("init without rights: %v", err)
	}
	n.stop(t)

	n.findings = n.findings[1:]
	n.start(t)
	request.Pool = netip.MustParsePrefix("10.64.0.0/12")
	if _, err := n.client.Init(t.Context(), request); err == nil || !strings.Contains(err.Error(), "choose another range with --pool, such as 10.128.0.0/10") {
		t.Errorf("init with a pool that is in use: %v", err)
	}
	request.Pool = netip.Prefix{}
	result, err := n.client.Init(t.Context(), request)
	check(t, err)
	said := strings.Join(result.Lines, "\n")
	for _, want := range []string{"Containers will use addresses in 10.128.0.0/10", "Warning (engine): there is none", "Warning (clock): nothing keeps it right; run: timedatectl set-ntp true"} {
		if !strings.Contains(said, want) {
			t.Errorf("init output:\n%s\ndoes not contain %q", said, want)
		}
	}
	n.stop(t)
}

// reasonSeenBy returns the reason that another node's status shows for this node.
func (n *testNode) reasonSeenBy(t *testing.T, by *testNode) string {
	t.Helper()
	status, err := by.client.Status(t.Context())
	check(t, err)
	for _, node := range status.Nodes {
		if node.Name == n.config.Name {
			return node.Reason
		}
	}
	return ""
}
