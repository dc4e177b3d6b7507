package stage

import (
	"cmp"
	"net/url"
	"os"
	"path/filepath"
	"strconv"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

// Transport selects how jacod accesses the fleet repository.
type Transport string

// The transports of a fleet repository.
const (
	Embedded Transport = "embedded" // created by bootstrap init, watched with fsnotify
	HTTP     Transport = "http"     // smart HTTP with basic auth, and a webhook
	SSH      Transport = "ssh"      // sshd, polled
)

// WebhookSecret is the webhook secret that the daemons are configured with.
const WebhookSecret = "a secret of the stage"

// TrustFile is the trust.yaml that "jaco bootstrap init" writes for alice.
var TrustFile = trustfile.Default()

// NewKey generates an ed25519 SSH key.
func (c *Cluster) NewKey(name string) *rig.Key {
	c.T.Helper()
	return rig.Must[*rig.Key](c.T)(c.Git.NewSSHKey(c.T.Context(), name, "ed25519"))
}

// serveRepository starts the git server, clones the repository and commits the trust policy. It
// does nothing for the Embedded transport.
func (c *Cluster) serveRepository() {
	c.T.Helper()
	if c.config.Transport == Embedded {
		return
	}
	root := filepath.Join(c.Rig.Dir, "repositories")
	c.Check(os.MkdirAll(root, 0o755))
	c.Check(c.Git.InitBare(c.T.Context(), filepath.Join(root, "fleet.git")))
	switch c.config.Transport {
	case HTTP:
		c.http = rig.StartGitHTTP(c.T, &c.Rig.LAN.Space, root)
		c.clone(c.http.PushURL("fleet.git"))
	case Embedded:
	case SSH:
		c.ssh = rig.StartGitSSH(c.T, &c.Rig.LAN.Space, c.Git, root)
		c.clone(c.ssh.URL("fleet.git"))
	}
	c.Commit(map[string]string{"trust.yaml": cmp.Or(c.config.TrustFile, TrustFile), "keys/alice.pub": c.Alice.Public})
}

func (c *Cluster) clone(url string) {
	c.T.Helper()
	var ns rig.NetNS
	if c.config.Transport != Embedded {
		ns = c.Rig.LAN.NetNS
	}
	c.Repo = rig.Must[*rig.Repo](c.T)(c.Git.Clone(c.T.Context(), url, ns))
	c.Check(c.Repo.SignWith(c.T.Context(), c.Alice))
}

// Clone returns an additional clone of the fleet repository that signs with key. It does not work
// with the Embedded transport.
func (c *Cluster) Clone(key *rig.Key) *rig.Repo {
	c.T.Helper()
	url := rig.Must[string](c.T)(c.Repo.Git(c.T.Context(), "remote", "get-url", "origin"))
	repo := rig.Must[*rig.Repo](c.T)(c.Git.Clone(c.T.Context(), url, c.Rig.LAN.NetNS))
	c.Check(repo.SignWith(c.T.Context(), key))
	return repo
}

// Init runs "jaco bootstrap init" on the first node.
func (c *Cluster) Init() {
	c.T.Helper()
	c.InitOn(c.Member(0), "stage")
}

// InitOn creates a cluster with the given name on a node, passing flags to "jaco bootstrap init".
// Calls for different nodes create separate clusters that follow the same repository, unless the
// transport is Embedded.
func (c *Cluster) InitOn(first Member, name string, flags ...string) {
	c.T.Helper()
	file := func(name, data string) string {
		path := filepath.Join(first.Node.Dir, name)
		c.Check(os.WriteFile(path, []byte(data), 0o600))
		return path
	}
	args := append([]string{"bootstrap", "init", "--cluster", name}, flags...)
	switch c.config.Transport {
	case Embedded:
		args = append(args, "--signer", "alice="+file("alice.pub", c.Alice.Public))
	case HTTP:
		c.Push()
		token := file("token", c.http.User+":"+c.http.Password)
		args = append(args, "--repo", c.http.URL("fleet.git"), "--anchor", "tip", "--token-file", token)
	case SSH:
		c.Push()
		hosts := file("known_hosts", c.ssh.KnownHosts+"\n")
		args = append(args, "--repo", c.ssh.URL("fleet.git"), "--anchor", "tip", "--ssh-key", c.ssh.ClientKey, "--known-hosts", hosts)
	}
	first.Jaco(args...)
	if c.config.Transport == Embedded {
		c.clone(filepath.Join(first.DataDir, "repo.git"))
	}
	c.Anchor = rig.Must[string](c.T)(c.Repo.Git(c.T.Context(), "rev-parse", "HEAD"))
}

// Commit commits files in alice's clone, signed with her key, and returns the hash.
func (c *Cluster) Commit(files map[string]string) string {
	c.T.Helper()
	return c.CommitAs(c.Alice, files)
}

// CommitAs is like Commit, but signs with key. A nil key gives an unsigned commit.
func (c *Cluster) CommitAs(key *rig.Key, files map[string]string) string {
	c.T.Helper()
	return rig.Must[string](c.T)(c.Repo.CommitFiles(c.T.Context(), files, rig.CommitOptions{Message: "change", Key: key}))
}

// Push pushes the clone's head.
func (c *Cluster) Push() {
	c.T.Helper()
	c.Check(c.Repo.Push(c.T.Context()))
}

// Deploy commits files as alice, pushes, and waits until the commit is deployed. It returns the
// hash.
func (c *Cluster) Deploy(files map[string]string) string {
	c.T.Helper()
	commit := c.Commit(files)
	c.Push()
	c.Converge()
	return commit
}

// Converge calls Member.Converge on any running node.
func (c *Cluster) Converge() {
	c.T.Helper()
	c.Any().Converge()
}

// RepositoryURL returns the URL of the fleet repository, or "" for the Embedded transport.
func (c *Cluster) RepositoryURL() string {
	switch c.config.Transport {
	case HTTP:
		return c.http.URL("fleet.git")
	case SSH:
		return c.ssh.URL("fleet.git")
	case Embedded:
	}
	return ""
}

// Port returns the port in a URL, or 0 if it has none.
func (c *Cluster) Port(address string) uint16 {
	c.T.Helper()
	parsed := rig.Must[*url.URL](c.T)(url.Parse(address))
	if parsed.Port() == "" {
		return 0
	}
	port := rig.Must[uint64](c.T)(strconv.ParseUint(parsed.Port(), 10, 16))
	return uint16(port)
}

// Credential returns the repository credential that Init passes to jaco: "user:password" or a
// private key. It returns nil for the Embedded transport.
func (c *Cluster) Credential() []byte {
	c.T.Helper()
	switch c.config.Transport {
	case HTTP:
		return []byte(c.http.User + ":" + c.http.Password)
	case SSH:
		return rig.Must[[]byte](c.T)(os.ReadFile(c.ssh.ClientKey))
	case Embedded:
	}
	return nil
}

// InitAlone initializes a separate single-node cluster on m, with its own embedded repository.
func (c *Cluster) InitAlone(m Member) {
	c.T.Helper()
	path := filepath.Join(m.Node.Dir, "alone.pub")
	c.Check(os.WriteFile(path, []byte(c.Alice.Public), 0o600))
	m.Jaco("bootstrap", "init", "--cluster", "alone", "--signer", "alice="+path)
}
