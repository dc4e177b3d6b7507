package rotation

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/load"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program peer ./tests/harness/rig/cmd/peer

const (
	domain     = "front.example.com"
	secretFile = "deployments/shop/token.sops.json"
	// survivors is the number of nodes after the removal: three voters and one worker.
	survivors = 4
)

// TestCompromisedVoter follows "After a voter was compromised" in docs/security/incidents.md, while clients
// send requests through every other node.
func TestCompromisedVoter(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: survivors + 1, Transport: stage.HTTP, Images: []rig.Image{stage.NewPeerImage(t)}})
	oldRecipient, oldClusterFile := c.Any().Jaco("status", "recipient", "shop"), clusterFile(t, c, "")
	c.Deploy(map[string]string{
		"cluster.yaml":                oldClusterFile,
		stage.Path("front"):           stage.PeerCompose(stage.Peers{Name: "web", Replicas: 3, Networks: []string{"front"}}),
		"deployments/front/jaco.yaml": "routes:\n  - {domain: " + domain + ", tls: off, service: web, port: 8080}\n",
		stage.Path("shop"):            shopFile("1"),
		secretFile:                    stage.SecretFile(t, oldRecipient, map[string]string{"token": "the leaked value"}),
	})
	c.Settle(3 * patience)

	// The intruder has the leader's keys, and a second voter's from a backup of the cluster's state.
	victim := c.Leader()
	others := slices.DeleteFunc(c.Members(), func(m stage.Member) bool { return m.Name() == victim.Name() })
	operator := others[0]
	oldCA, readToken := operator.Status().Keys.CA.Hash, operator.Token("--read")
	loot := steal(t, victim, operator)
	joinToken := operator.Token()
	if secrets := loot.recipients(t, exportBundle(t, operator), "shop"); !slices.Contains(secrets, oldRecipient) {
		t.Fatalf("before the rotation the stolen keys give the recipients %q, not %s", secrets, oldRecipient)
	}
	if err := loot.connect(t, c, others[1]); err != nil {
		t.Fatalf("before the rotation the stolen keys do not connect: %v", err)
	}

	config := load.Config{URL: "http://" + domain + "/", HTTP1: 1}
	for _, m := range others {
		config.Nodes = append(config.Nodes, load.Node{Name: m.Name(), Address: netip.AddrPortFrom(m.Node.Address, 80)})
	}
	requests := c.Load(config)
	steady := func() {
		t.Helper()
		rig.Eventually(t, patience, "every client to get answers", func(context.Context) (bool, string) { return requests.Steady() }, c)
	}
	steady()

	removeAndRotate(t, c, victim, others)
	newRecipient := operator.Jaco("status", "recipient", "shop")
	listed := operator.Jaco("status", "keys")
	for _, want := range []string{
		"jaco bootstrap secret --rotate " + secretFile,
		"registries.registry.example.com.password in cluster.yaml",
	} {
		if !strings.Contains(listed, want) {
			t.Errorf("jaco status keys does not list %q:\n%s", want, listed)
		}
	}

	// Files that are not re-encrypted yet still decrypt.
	c.Deploy(map[string]string{stage.Path("shop"): shopFile("2")})
	wantSecret(t, c, "the leaked value")

	// Change the secrets. The old key is then retired.
	c.Deploy(map[string]string{
		"cluster.yaml": clusterFile(t, c, victim.Name()),
		secretFile:     stage.SecretFile(t, newRecipient, map[string]string{"token": "the new value"}),
	})
	wantSecret(t, c, "the new value")
	waitKeys(operator, "the old secret to be retired", func(k status.Keys) bool { return !k.Secret.Rotating })
	steady()
	if report := requests.Stop(); report.Failed() > 0 {
		t.Errorf("requests failed: %v\n%s", report.Err(), report)
	} else {
		t.Log(report)
	}

	// Status must warn about a value that is encrypted to the retired recipient.
	c.Deploy(map[string]string{"cluster.yaml": oldClusterFile + "nodes:\n  " + victim.Name() + ": {availability: removed}\n"})
	c.Leader().Eventually(patience, "a warning about the registry password", func(s *status.Status) (bool, string) {
		warnings := strings.Join(s.Cluster.Warnings, "\n")
		return strings.Contains(warnings, "cannot decrypt registries.registry.example.com.password"), warnings
	})

	loot.wantUseless(t, c, others, oldRecipient)
	newcomer := c.AddDaemon()
	const exitRevoked = 5 // the CA rotation revoked the unused join token
	newcomer.JacoFails(exitRevoked, stage.JoinArgs(operator.Server(), joinToken)...)
	c.Join(newcomer)
	wantOldPinsValid(t, c, readToken, oldCA)

	// The nodes find each other again after a restart with their new keys.
	running := c.Running()
	c.Kill(running...)
	c.Start(running...)
	c.Eventually(2*patience, "all nodes to be ready", func(s *status.Status) (bool, string) {
		return s.Cluster.Quorum && s.Cluster.Ready == len(running), stage.Summary(s)
	})
}

// removeAndRotate removes victim from the cluster, and rotates the CA and the cluster secret. It
// returns once every other node lists the stale files.
func removeAndRotate(t *testing.T, c *stage.Cluster, victim stage.Member, others []stage.Member) {
	t.Helper()
	operator := others[0]
	c.Kill(victim)
	c.Commit(map[string]string{"cluster.yaml": clusterFile(t, c, victim.Name())})
	c.Push()
	c.Eventually(3*patience, "the node to be removed", func(s *status.Status) (bool, string) {
		_, _ = operator.Run(t.Context(), "status", "--wait", "--timeout", "1s") // makes the leader fetch
		return stage.Node(s, victim.Name()) == nil, stage.Summary(s)
	}, operator)

	// Rotate both keys. A node that is down delays the rotation, and catches up when it returns.
	late := others[slices.IndexFunc(others[1:], func(m stage.Member) bool { return m.Name() != c.Leader().Name() })+1]
	c.Check(late.Stop(t.Context()))
	c.Commit(map[string]string{"trust.yaml": strings.Replace(stage.TrustFile, "version: 1", "version: 2\ncluster_keys: {ca: 2, secret: 2}", 1)})
	c.Push()
	waitKeys(operator, "the rotation to wait for "+late.Name(), func(k status.Keys) bool {
		_, _ = operator.Run(t.Context(), "status", "--wait", "--timeout", "1s")
		return strings.HasPrefix(k.CA.Reason, "waiting for "+late.Name()+";")
	})
	c.Start(late)
	for _, m := range others {
		waitKeys(m, "the new CA and the list of stale files", func(k status.Keys) bool {
			return k.CA.Generation == 2 && !k.CA.Rotating && k.Secret.Generation == 2 && k.Secret.StaleCount == 2
		})
	}
}

// wantOldPinsValid checks that a read token from before the rotation works on every node, and that
// a bundle verifies with the old and the new CA hash.
func wantOldPinsValid(t *testing.T, c *stage.Cluster, readToken, oldCA string) {
	t.Helper()
	operator, tokenFile := c.Any(), filepath.Join(t.TempDir(), "token")
	c.Check(os.WriteFile(tokenFile, []byte(readToken), 0o600))
	for _, m := range c.Running() {
		operator.Jaco("--server", m.Server(), "--token-file", tokenFile, "status")
	}
	bundle := exportBundle(t, operator)
	for _, hash := range []string{oldCA, operator.Status().Keys.CA.Hash} {
		operator.Jaco("audit", "verify", "--bundle", bundle, "--anchor", c.Anchor, "--ca-hash", hash)
	}
}

// clusterFile returns a cluster.yaml with a registry password that is encrypted to the cluster's
// current recipient. Unless removed is empty, the file also removes that node.
func clusterFile(t *testing.T, c *stage.Cluster, removed string) string {
	t.Helper()
	password := rig.Must[string](t)(stage.Encrypt(c.Any().Jaco("status", "recipient", "cluster"), []byte("password")))
	file := fmt.Sprintf("registries:\n  registry.example.com: {username: shop, password: %q}\n", password)
	if removed != "" {
		file += "nodes:\n  " + removed + ": {availability: removed}\n"
	}
	return file
}

// shopFile returns a compose file for a service that serves its secret over HTTP, with one replica
// per surviving node.
func shopFile(round string) string {
	return stage.Compose(stage.Service{
		Name: "web", Tag: "1", Replicas: survivors, Env: map[string]string{"MESSAGE_FILE": "/run/secrets/token", "ROUND": round},
		Extra: "    secrets: [token]\n",
	}) + "secrets:\n  token: {file: " + filepath.Base(secretFile) + "}\n"
}

func waitKeys(m stage.Member, what string, holds func(status.Keys) bool) {
	m.T.Helper()
	m.Eventually(2*patience, what, func(s *status.Status) (bool, string) { return holds(s.Keys), fmt.Sprintf("%+v", s.Keys) })
}

func exportBundle(t *testing.T, m stage.Member) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "bundle")
	m.Jaco("audit", "export", "--output", file)
	return file
}

// wantSecret checks that the replicas of shop on the running nodes serve value.
func wantSecret(t *testing.T, c *stage.Cluster, value string) {
	t.Helper()
	asked := 0
	for _, m := range c.Running() {
		for _, container := range m.Containers() {
			if container.Labels["sh.jaco.deployment"] != "shop" || container.State != "running" {
				continue
			}
			details := rig.Must[rig.Details](t)(m.Node.Engine.Inspect(t.Context(), container.ID))
			for _, network := range details.NetworkSettings.Networks {
				request := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+network.IPAddress+":8080/", nil))
				response := rig.Must[*http.Response](t)(m.Node.NetNS.HTTPClient().Do(request))
				answer := rig.Must[[]byte](t)(io.ReadAll(response.Body))
				c.Check(response.Body.Close())
				if asked++; !strings.Contains(string(answer), value) {
					t.Errorf("the replica on %s answers %q, want %q", m.Name(), answer, value)
				}
			}
		}
	}
	if asked != survivors {
		t.Errorf("%d replicas answered, want %d", asked, survivors)
	}
}
