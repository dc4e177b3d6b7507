package clitest

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// Team is a fleet repository with several signers, a bot and a forge. Its node verifies origin as a real node does, so
// a test can compare each prediction with the result.
type Team struct {
	*PullRequest
	T      *testing.T
	Origin string
	Keys   map[string]*rig.Key
	Node   *VerifyingNode
}

const teamClusterID = "0123456789012345"

// TeamShop is the first content of the compose file of shop.
const TeamShop = "services:\n  web:\n    image: shop:${TAG}\n    x-jaco-update: {tag: manual}\n    environment:\n      A: a0\n      P: p\n      Q: q\n      B: b0\n"

// TeamRules lets people approve deployments, and the bot set image tags.
func TeamRules(approvals int) string {
	return fmt.Sprintf("rules:\n  - {paths: [\"deployments/**\"], approvals: %d, signers: [alice, bob, carol]}\n"+
		"  - {paths: [\"deployments/**/images.env\"], signers: [bot, alice, bob]}\n", approvals)
}

// NewTeam pushes a policy that ends with the given text, and an approved deployment shop.
func NewTeam(t *testing.T, policy string, environments ...string) *Team {
	t.Helper()
	git := rig.StartGit(t)
	m := &Team{T: t, Origin: t.TempDir(), Keys: map[string]*rig.Key{}}
	check(t, git.InitBare(t.Context(), m.Origin))
	m.PullRequest = &PullRequest{Repo: rig.Must[*rig.Repo](t)(git.Clone(t.Context(), m.Origin, "")), GitHome: git,
		Socket: filepath.Join(git.Dir, "jaco.sock")}
	text := "version: 1\nroot: {signers: [root]}\nunsigned_commits: wait\nsigners:\n"
	for _, name := range []string{"root", "alice", "bob", "carol", "erin", "bot", "hub"} {
		m.Keys[name] = rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), name, "ed25519"))
		class := map[string]string{"bot": "class: bot, ", "hub": "class: forge, commits: propose, "}[name]
		text += fmt.Sprintf("  %s: {%skeys: [%q]}\n", name, class, strings.TrimSpace(m.Keys[name].Public))
	}
	files := map[string]string{"deployments/shop/compose.yaml": TeamShop, "deployments/shop/images.env": "TAG=1\n"}
	for _, name := range environments {
		files["deployments/shop/env/"+name+"/images.env"] = "TAG=1\n"
	}
	if len(environments) > 0 {
		text += "environments: [" + strings.Join(environments, ", ") + "]\n"
	}
	m.Sh("git checkout -qB main")
	m.Anchor = m.Commit(t, m.Keys["root"], map[string]string{"trust.yaml": text + policy})
	m.Node = &VerifyingNode{computed: signing.Objects{},
		At: signing.Position{Commit: m.Anchor, Anchor: true, Environments: environments}}
	m.Node.OnRefresh = m.Sync
	m.Node.contains = func(tip signing.Hash, revision string) bool {
		_, err := m.Shell(t.Context(), fmt.Sprintf("git -C %s merge-base --is-ancestor %s %s", m.Origin, revision, tip))
		return err == nil
	}
	m.Commit(t, m.Keys["root"], map[string]string{"README.md": "fleet\n"})
	m.Commit(t, m.Keys["alice"], files)
	for _, name := range append([]string{""}, environments...) {
		m.As("bob").Sh("git tag -s -m Approve approve/" + signing.QualifiedName("all", name) + "/1")
	}
	m.Sh("git push -q --tags origin main")
	m.WantWaiting()
	return m
}

// As makes git sign with a signer's key.
func (m *Team) As(name string) *Team {
	m.T.Helper()
	check(m.T, m.SignWith(m.T.Context(), m.Keys[name]))
	m.Sh("git config commit.gpgsign true")
	return m
}

// Sh runs a shell command in the clone, and returns its output.
func (m *Team) Sh(line string) string {
	m.T.Helper()
	return rig.Must[string](m.T)(m.Shell(m.T.Context(), line))
}

// Edit commits a change of a file with sed.
func (m *Team) Edit(file, script string) *Team {
	m.T.Helper()
	m.Sh(fmt.Sprintf("sed -i '%s' %s && git commit -qam 'Edit %[2]s'", script, file))
	return m
}

// Propose creates the branch pr with one commit by alice, and returns to main.
func (m *Team) Propose(file, script string) {
	m.T.Helper()
	m.Sh("git checkout -qB pr main")
	m.As("alice").Edit(file, script).Sh("git checkout -q main")
}

// Push pushes main, and lets the node verify it.
func (m *Team) Push() {
	m.T.Helper()
	m.Sh("git push -q origin main")
	m.Sync()
}

// Squash merges the branch pr as a forge does, and pushes main.
func (m *Team) Squash() {
	m.T.Helper()
	m.As("hub").Sh("git checkout -q main && git merge -q --squash pr && git commit -qm Squash")
	m.Push()
}

// Run is like Jaco, for the test of the team. If the user types an answer, each rollout succeeds.
func (m *Team) Run(input, line string) string {
	m.T.Helper()
	if needsTerminal(strings.Fields(line)) {
		defer m.Deploy()()
	}
	return m.Jaco(m.T, input, line)
}

// Obey runs the last command in a text that follows "run: " or "runs: ", and answers yes.
func (m *Team) Obey(text string) string {
	m.T.Helper()
	found := regexp.MustCompile(`(?m)runs?: (.*)$`).FindAllStringSubmatch(text, -1)
	if len(found) == 0 {
		m.T.Fatalf("no command in:\n%s", text)
	}
	command := found[len(found)-1][1]
	if line, isJaco := strings.CutPrefix(command, "jaco "); isJaco {
		return m.Run("y\n", line)
	}
	return m.Sh(command)
}

// Sync verifies origin's branch and tags.
func (m *Team) Sync() {
	m.T.Helper()
	n, objects := m.Node, maps.Clone(m.Node.computed)
	for _, object := range signedlog.AllObjects(m.T, m.Origin) {
		objects[object.ID] = object.Object
	}
	var tags []signing.Hash
	for id := range strings.FieldsSeq(m.Sh("git -C " + m.Origin + " for-each-ref --format='%(objectname)' refs/tags/approve/")) {
		tags = append(tags, rig.Must[signing.Hash](m.T)(signing.ParseHash(id)))
	}
	tip := rig.Must[signing.Hash](m.T)(signing.ParseHash(strings.TrimSpace(m.Sh("git -C " + m.Origin + " rev-parse main"))))
	options := cluster.VerifyOptions(cluster.RulesOf(cluster.FormatNewest), time.Now(), "main", tags)
	options.ClusterID = teamClusterID
	v := rig.Must[*signing.Verdict](m.T)(signing.Verify(objects.Over(noObjects{}), n.At, tip, options))
	if v.Refusal != nil {
		m.T.Fatalf("the node refuses the branch: %+v", v.Refusal)
	}
	maps.Copy(objects, v.Computed)
	src := objects.Over(noObjects{})
	trust := rig.Must[*signing.Trust](m.T)(v.Position.Trust(src))
	outdated := rig.Must[[]signing.Reapproval](m.T)(trust.Reapprovals(src, v.Position, options))
	n.Mu.Lock()
	defer n.Mu.Unlock()
	maps.Copy(n.computed, v.Computed)
	n.Outdated = outdated
	n.trust = trust
	n.source = src
	n.At, n.Tip, n.Pending = v.Position, tip, v.Pending
	n.releases = review.ProposedReleases(src, v.Position, tip, tags)
	if v.Unsigned != nil {
		n.Pending = append(n.Pending, v.Unsigned.Pending...)
	}
}

// Deploy makes the node report each rollout as successful. The result undoes that.
func (m *Team) Deploy() (undo func()) {
	n := m.Node
	set := func(deploys bool) (earlier bool) {
		n.Mu.Lock()
		defer n.Mu.Unlock()
		earlier = n.deploys
		n.deploys = deploys
		return earlier
	}
	earlier := set(true)
	return func() { set(earlier) }
}

type noObjects struct{}

func (noObjects) Object(signing.Hash) (signing.Object, error) {
	return signing.Object{}, signing.ErrNotFound
}

// WantWaiting checks which units wait on the node.
func (m *Team) WantWaiting(units ...string) {
	m.T.Helper()
	m.Sync()
	if !slices.EqualFunc(m.Node.Pending, units, func(p signing.Pending, unit string) bool { return p.Unit == unit }) {
		m.T.Fatalf("want %q to wait, got %+v", units, m.Node.Pending)
	}
}

// Background runs a server until the test ends.
func (m *Team) Background(serve func(context.Context) error) {
	var server sync.WaitGroup
	server.Go(func() { _ = serve(m.T.Context()) }) // a failure shows in the client
	m.T.Cleanup(server.Wait)
}

// Serve makes the node reachable on the team's socket.
func (m *Team) Serve() *rpc.Server {
	m.T.Helper()
	server := rpc.NewServer(m.Node, m.Node)
	server.Attach(m.Node, m.Node, m.Node, m.Node)
	m.Listen(server)
	return server
}

// Listen runs a server on the team's socket.
func (m *Team) Listen(server *rpc.Server) {
	m.T.Helper()
	listener := rig.Must[net.Listener](m.T)(new(net.ListenConfig).Listen(m.T.Context(), "unix", m.Socket))
	m.Background(func(ctx context.Context) error { return server.Serve(ctx, listener) })
}

// LimitedReader makes the node reachable, and returns the flags of a reader whose token covers one deployment.
func (m *Team) LimitedReader(deployment string) string {
	t := m.T
	t.Helper()
	authority := rig.Must[*identity.Authority](t)(identity.NewAuthority("0123456789abcdef", time.Now(), rand.Reader))
	id := rig.Must[*identity.Identity](t)(identity.NewStore(filepath.Join(t.TempDir(), "identity"), time.Now, rand.Reader).Create(authority, "node-1"))
	nobody := func([32]byte) (string, bool) { return "", false }
	listener := rig.Must[*rpc.Listener](t)(rpc.Listen(t.Context(), "127.0.0.1:0", id.ServerConfig(nobody), slog.New(slog.DiscardHandler)))
	token := rig.Must[rpc.Token](t)(rpc.NewToken(rand.Reader, cluster.TokenRead, id.AuthorityHash(), [32]byte{}))
	stored := &cluster.Token{
		ID: token.ID, Kind: token.Kind, Hash: token.Hash(), ExpiresAt: time.Now().Add(time.Hour), Scope: desired.ReadScope{Deployments: []string{deployment}},
	}
	network := rpc.Network{
		Identity: id, Members: nobody, Log: NoPeers{}, Liveness: NoPeers{}, Sync: NoSync{}, Data: NoPeers{}, Secrets: NoPeers{}, Recovery: NoPeers{},
		Join: NoJoinServer{}, Tokens: ReadTokens{token.ID: stored}, Control: m.Serve(),
	}
	m.Background(listener.Run)
	m.Background(func(ctx context.Context) error { return rpc.ServeNetwork(ctx, listener, network) })
	file := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(file, []byte(token.Text()), 0o600))
	return fmt.Sprintf(" --server %s --token-file %s", listener.Addr(), file)
}

// DecryptWithKey decrypts a file with a unit's key.
func DecryptWithKey(key *identity.UnitKey, file *sops.File) (*sops.Plaintext, error) {
	own, err := age.ParseX25519Identity(key.Secret())
	if err != nil {
		return nil, err
	}
	return secretfile.Identities{own}.Decrypt(file)
}

// OpenAs decrypts a file with the key of a unit.
func OpenAs(t *testing.T, unit string, file *sops.File) *sops.Plaintext {
	t.Helper()
	return rig.Must[*sops.Plaintext](t)(DecryptWithKey(UnitKey(t, unit), file))
}
