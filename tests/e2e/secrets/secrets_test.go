package secrets

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "secrets") }

// nodes is one more than the number of voters, so that one node must get the deployment's key from
// a voter.
const nodes = 4

// patience is the timeout for a single step, with a margin for busy machines.
const patience = 90 * time.Second

// trust is a trust policy that allows only the deployment shop to have secrets in environment
// variables.
const trust = `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
allow:
  - {deployment: shop, privileges: [env-secrets]}
`

// shop returns a compose file with two services that serve their secret over HTTP. The service file
// runs on every node and reads it from a file. The service env reads it from an environment
// variable.
func shop() string {
	return stage.Compose(
		stage.Service{Name: "file", Tag: "1", Replicas: nodes, Env: map[string]string{"MESSAGE_FILE": "/etc/web/token"}, Extra: fileSecret},
		stage.Service{Name: "env", Tag: "1", Replicas: 1, Extra: "    env_file: db.sops.env\n"},
	) + "secrets:\n  token: {file: token.sops.txt}\n"
}

const fileSecret = "    secrets: [{source: token, target: /etc/web/token, uid: \"1000\", mode: 0440}]\n"

// shopFiles returns the files of shop, with the secrets in testdata/version encrypted to recipient.
func shopFiles(t *testing.T, recipient, version string) map[string]string {
	t.Helper()
	return map[string]string{
		stage.Path("shop"):                shop(),
		"deployments/shop/token.sops.txt": sealFor(t, recipient, version+"/token.sops.txt"),
		"deployments/shop/db.sops.env":    sealFor(t, recipient, version+"/db.sops.env"),
	}
}

// TestSecrets follows secrets through their lifecycle, from deployment to removal.
func TestSecrets(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: nodes, Registry: true})
	files := map[string]string{"the first token": plain(t, "one/token"), "the second token": plain(t, "two/token"), "the password": password}
	variables := map[string]string{"the first variable": plain(t, "one/db"), "the second variable": plain(t, "two/db")}
	recipient := recipientOf(t, c, "shop")

	t.Run("reach their containers", func(t *testing.T) {
		c.Commit(map[string]string{"trust.yaml": trust})
		c.Deploy(shopFiles(t, recipient, "one"))
		says(t, c, "one")
		inMemory(t, c)
		handedOver(t, c)
	})
	t.Run("roll", func(t *testing.T) {
		before := containers(c, "shop")
		c.Deploy(shopFiles(t, recipient, "two"))
		says(t, c, "two")
		for _, id := range containers(c, "shop") {
			if slices.Contains(before, id) {
				t.Errorf("container %s was not replaced after its secret changed", id)
			}
		}
		inMemory(t, c)
	})
	t.Run("of another deployment", func(t *testing.T) { copied(t, c, recipient) })
	t.Run("altered", func(t *testing.T) { altered(t, c) })
	t.Run("registry", func(t *testing.T) { registry(t, c) })
	t.Run("outlive jacod", func(t *testing.T) {
		before := containers(c, "shop")
		c.Kill()
		says(t, c, "two")
		c.Start()
		c.Settle(patience)
		says(t, c, "two")
		if after := containers(c, "shop"); !slices.Equal(before, after) {
			t.Errorf("containers changed from %v to %v", before, after)
		}
		inMemory(t, c)
	})
	t.Run("stand nowhere in clear", func(t *testing.T) { nowhere(t, c, files, variables) })
	t.Run("go with their replicas", func(t *testing.T) {
		c.Deploy(map[string]string{stage.Path("shop"): stage.Compose(stage.Service{Name: "file", Tag: "1", Replicas: 1})})
		c.Settle(patience)
		rig.Eventually(t, patience, "the secret files to be removed", func(context.Context) (bool, string) {
			left := kept(t, c)
			return len(left) == 0, fmt.Sprint(left)
		})
	})
}

// recipientOf returns unit's age recipient, which is available before the unit is deployed. It
// checks that all nodes agree, and that another unit has a different recipient.
func recipientOf(t *testing.T, c *stage.Cluster, unit string) string {
	t.Helper()
	recipient := c.Any().Jaco("status", "recipient", unit)
	for _, m := range c.Members() {
		if got := m.Jaco("status", "recipient", unit); got != recipient || !strings.HasPrefix(got, "age1") {
			t.Errorf("%s: recipient of %s = %q, want the age recipient %q", m.Name(), unit, got, recipient)
		}
	}
	if other := c.Any().Jaco("status", "recipient", unit+"2"); other == recipient {
		t.Errorf("two deployments share the recipient %s", other)
	}
	return recipient
}

// handedOver checks in the logs that a voter sent the key of shop to the worker.
func handedOver(t *testing.T, c *stage.Cluster) {
	t.Helper()
	var said []string
	for _, m := range c.Members() {
		for line := range strings.Lines(read(t, filepath.Join(m.Node.Dir, "jacod.log"))) {
			if strings.Contains(line, "sent a decryption key to a node") {
				said = append(said, line)
			}
		}
	}
	if !slices.ContainsFunc(said, func(line string) bool { return strings.Contains(line, "unit=shop") }) {
		t.Errorf("no voter logged that it sent the key of shop: %q", said)
	}
}

// containers returns the sorted IDs of a deployment's running containers on all nodes.
func containers(c *stage.Cluster, deployment string) []string {
	c.T.Helper()
	var ids []string
	for _, placed := range c.Containers() {
		if placed.Labels["sh.jaco.deployment"] == deployment && placed.State == "running" {
			ids = append(ids, placed.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// says checks over HTTP that every container of shop serves the given version of its secret.
func says(t *testing.T, c *stage.Cluster, version string) {
	t.Helper()
	want := map[string]string{"file": plain(t, version+"/token"), "env": plain(t, version+"/db")}
	on := map[string]bool{}
	for _, placed := range c.Containers() {
		if placed.Labels["sh.jaco.deployment"] != "shop" || placed.State != "running" {
			continue
		}
		service, node := placed.Labels["sh.jaco.service"], c.Named(placed.Node).Node
		details := rig.Must[rig.Details](t)(node.Engine.Inspect(t.Context(), placed.ID))
		for _, network := range details.NetworkSettings.Networks {
			said := get(t, node, "http://"+network.IPAddress+":8080/")
			if !strings.HasPrefix(said, want[service]+"\n") {
				t.Errorf("%s on %s returned %q, want %q", service, placed.Node, said, want[service])
			}
			on[service+" "+placed.Node] = true
		}
	}
	if len(on) != nodes+1 {
		t.Errorf("checked replicas = %v, want one per node plus one", on)
	}
}

func get(t *testing.T, node *rig.Node, url string) string {
	t.Helper()
	request := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))
	response := rig.Must[*http.Response](t)(node.NetNS.HTTPClient().Do(request))
	defer func() { _ = response.Body.Close() }()
	return string(rig.Must[[]byte](t)(io.ReadAll(response.Body)))
}

// secretsDirectory returns the directory in which m stores decrypted files.
func secretsDirectory(m stage.Member) string { return filepath.Join(filepath.Dir(m.Socket), "secrets") }

// kept returns the paths of the decrypted files on all nodes.
func kept(t *testing.T, c *stage.Cluster) []string {
	t.Helper()
	var all []string
	for _, m := range c.Members() {
		found, err := filepath.Glob(filepath.Join(secretsDirectory(m), "*", "*", "*"))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, found...)
	}
	return all
}

// inMemory checks that there is one decrypted file per node. Each must be on a tmpfs, in a private
// directory, and have the mode that the compose file sets.
func inMemory(t *testing.T, c *stage.Cluster) {
	t.Helper()
	rig.Eventually(t, patience, "one file on each node", func(context.Context) (bool, string) {
		left := kept(t, c)
		return len(left) == nodes, fmt.Sprint(left)
	})
	mounts := read(t, "/proc/self/mountinfo")
	for _, path := range kept(t, c) {
		directory := filepath.Dir(filepath.Dir(path))
		if !strings.Contains(mounts, " "+directory+" ") || !strings.Contains(mounts, "- tmpfs jaco-secrets") {
			t.Errorf("%s is not on jacod's secrets tmpfs", path)
		}
		info := rig.Must[os.FileInfo](t)(os.Stat(path))
		above := rig.Must[os.FileInfo](t)(os.Stat(directory))
		if info.Mode().Perm() != 0o440 || above.Mode().Perm() != 0o700 {
			t.Errorf("%s: mode = %v, directory mode = %v; want 0440 and 0700", path, info.Mode(), above.Mode())
		}
	}
}

// copied pushes a second deployment with a secret that is encrypted for shop. The deployment must
// not start, status must print the command that re-encrypts the file, and re-encrypting it must fix
// the problem.
func copied(t *testing.T, c *stage.Cluster, recipient string) {
	blog := stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1, Extra: fileSecret}) + "secrets:\n  token: {file: token.sops.txt}\n"
	own := recipientOf(t, c, "blog")
	c.Commit(map[string]string{
		stage.Path("blog"): blog, "deployments/blog/token.sops.txt": sealFor(t, recipient, "two/token.sops.txt"),
	})
	c.Push()
	c.Eventually(patience, "status to report the error in blog", func(st *status.Status) (bool, string) {
		service := stage.FindService(st, "blog", "web")
		said := ""
		if service != nil {
			said = service.Reason
			for _, r := range service.Replicas {
				said += " " + r.Reason
			}
		}
		return strings.Contains(said, "the file is not encrypted to the recipient of deployment blog") &&
			strings.Contains(said, "sops rotate --in-place --add-age "+own+" deployments/blog/token.sops.txt"), stage.Summary(st)
	}, c.Any())
	if running := containers(c, "blog"); len(running) > 0 {
		t.Errorf("running containers of blog = %v, want none", running)
	}
	c.Deploy(map[string]string{"deployments/blog/token.sops.txt": sealFor(t, own, "two/token.sops.txt")})
	c.Deploy(map[string]string{"deployments/blog/token.sops.txt": "", stage.Path("blog"): stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1})})
}

// altered pushes a secret file that was modified without SOPS. Status must report the MAC mismatch,
// the containers of shop must keep running, and they must be able to restart.
func altered(t *testing.T, c *stage.Cluster) {
	before := containers(c, "shop")
	path := "deployments/shop/token.sops.txt"
	good := rig.Must[string](t)(c.Repo.Git(t.Context(), "show", "HEAD:"+path))
	bad := strings.Replace(good, `"lastmodified": "2`, `"lastmodified": "1`, 1)
	if bad == good {
		t.Fatal("the test's tampering did not change the value")
	}
	c.Commit(map[string]string{path: bad})
	c.Push()
	c.Eventually(patience, "status to report the error in shop", func(st *status.Status) (bool, string) {
		isMismatch := func(f status.IgnoredField) bool { return strings.Contains(f.Message, "the MAC does not match") }
		return slices.ContainsFunc(stage.Deployment(st, "shop").Ignored, isMismatch), stage.Summary(st)
	}, c.Any())
	for _, id := range before {
		if !slices.Contains(containers(c, "shop"), id) {
			t.Errorf("container %s was stopped", id)
		}
	}
	c.Any().Obey(c.Repo, "jaco audit review shop/file --restart --sign")
	c.Deploy(map[string]string{path: good})
}

const password = "planted password 8f1c6c8a2f3b4a7d"

// registry pulls an image from a registry that requires authentication, using an encrypted password
// in cluster.yaml.
func registry(t *testing.T, c *stage.Cluster) {
	c.Check(c.Registry.Protect(t.Context(), "deploy", password))
	private := "services:\n  web:\n    image: " + c.Digests["2"] + "\n    pull_policy: always\n"
	c.Commit(map[string]string{stage.Path("private"): private})
	c.Push()
	c.Eventually(patience, "the pull to be refused", func(st *status.Status) (bool, string) {
		service := stage.FindService(st, "private", "web")
		return service != nil && len(service.Replicas) > 0 && strings.Contains(service.Replicas[0].Reason, "auth"), stage.Summary(st)
	}, c.Any())
	sealed := encrypt(t, recipientOf(t, c, "cluster"), []byte(password))
	c.Deploy(map[string]string{"cluster.yaml": "registries:\n  " + c.Registry.Name("jaco-stage") + ":\n    username: deploy\n    password: |\n" +
		"      " + strings.ReplaceAll(strings.TrimSpace(sealed), "\n", "\n      ") + "\n"})
}
