package main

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
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// Position implements rpc.Member.
func (m *fakeMember) Position() rpc.Position { return rpc.Position{} }

// team is a fleet repository with several signers, a bot and a forge. Its node verifies origin as a real node does, so
// a test can compare each prediction with the result.
type team struct {
	*pullRequest
	t      *testing.T
	origin string
	keys   map[string]*rig.Key
	node   *verifyingNode
}

const teamClusterID = "0123456789012345"

const teamShop = "services:\n  web:\n    image: shop:${TAG}\n    x-jaco-update: {tag: manual}\n    environment:\n      A: a0\n      P: p\n      Q: q\n      B: b0\n"

// teamRules lets people approve deployments, and the bot set image tags.
func teamRules(approvals int) string {
	return fmt.Sprintf("rules:\n  - {paths: [\"deployments/**\"], approvals: %d, signers: [alice, bob, carol]}\n"+
		"  - {paths: [\"deployments/**/images.env\"], signers: [bot, alice, bob]}\n", approvals)
}

// newTeam pushes a policy that ends with the given text, and an approved deployment shop.
func newTeam(t *testing.T, policy string, environments ...string) *team {
	t.Helper()
	git := rig.StartGit(t)
	m := &team{t: t, origin: t.TempDir(), keys: map[string]*rig.Key{}}
	check(t, git.InitBare(t.Context(), m.origin))
	m.pullRequest = &pullRequest{Repo: rig.Must[*rig.Repo](t)(git.Clone(t.Context(), m.origin, "")), git: git, socket: filepath.Join(git.Dir, "jaco.sock")}
	text := "version: 1\nroot: {signers: [root]}\nunsigned_commits: wait\nsigners:\n"
	for _, name := range []string{"root", "alice", "bob", "carol", "erin", "bot", "hub"} {
		m.keys[name] = rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), name, "ed25519"))
		class := map[string]string{"bot": "class: bot, ", "hub": "class: forge, commits: propose, "}[name]
		text += fmt.Sprintf("  %s: {%skeys: [%q]}\n", name, class, strings.TrimSpace(m.keys[name].Public))
	}
	files := map[string]string{"deployments/shop/compose.yaml": teamShop, "deployments/shop/images.env": "TAG=1\n"}
	for _, name := range environments {
		files["deployments/shop/env/"+name+"/images.env"] = "TAG=1\n"
	}
	if len(environments) > 0 {
		text += "environments: [" + strings.Join(environments, ", ") + "]\n"
	}
	m.sh("git checkout -qB main")
	m.anchor = m.commit(t, m.keys["root"], map[string]string{"trust.yaml": text + policy})
	m.node = &verifyingNode{fakeMember: newFakeMember(nil), computed: signing.Objects{}, at: signing.Position{Commit: m.anchor, Anchor: true, Environments: environments}}
	m.commit(t, m.keys["root"], map[string]string{"README.md": "fleet\n"})
	m.commit(t, m.keys["alice"], files)
	for _, name := range append([]string{""}, environments...) {
		m.as("bob").sh("git tag -s -m Approve approve/" + signing.QualifiedName("all", name) + "/1")
	}
	m.sh("git push -q --tags origin main")
	m.wantWaiting()
	return m
}

// as makes git sign with a signer's key.
func (m *team) as(name string) *team {
	m.t.Helper()
	check(m.t, m.SignWith(m.t.Context(), m.keys[name]))
	m.sh("git config commit.gpgsign true")
	return m
}

func (m *team) sh(line string) string {
	m.t.Helper()
	return rig.Must[string](m.t)(m.Shell(m.t.Context(), line))
}

// edit commits a change of a file with sed.
func (m *team) edit(file, script string) *team {
	m.t.Helper()
	m.sh(fmt.Sprintf("sed -i '%s' %s && git commit -qam 'Edit %[2]s'", script, file))
	return m
}

// propose creates the branch pr with one commit by alice, and returns to main.
func (m *team) propose(file, script string) {
	m.t.Helper()
	m.sh("git checkout -qB pr main")
	m.as("alice").edit(file, script).sh("git checkout -q main")
}

// push pushes main, and lets the node verify it.
func (m *team) push() {
	m.t.Helper()
	m.sh("git push -q origin main")
	m.sync()
}

func (m *team) squash() {
	m.t.Helper()
	m.as("hub").sh("git checkout -q main && git merge -q --squash pr && git commit -qm Squash")
	m.push()
}

func (m *team) run(input, line string) string {
	m.t.Helper()
	return m.jaco(m.t, input, line)
}

// obey runs the last command in a text that follows "run: " or "runs: ", and answers yes.
func (m *team) obey(text string) string {
	m.t.Helper()
	found := regexp.MustCompile(`(?m)runs?: (.*)$`).FindAllStringSubmatch(text, -1)
	if len(found) == 0 {
		m.t.Fatalf("no command in:\n%s", text)
	}
	command := found[len(found)-1][1]
	if line, isJaco := strings.CutPrefix(command, "jaco "); isJaco {
		return m.run("y\n", line)
	}
	return m.sh(command)
}

// sync verifies origin's branch and tags.
func (m *team) sync() {
	m.t.Helper()
	n, objects := m.node, maps.Clone(m.node.computed)
	for _, object := range allObjects(m.t, m.origin) {
		objects[object.ID] = object.Object
	}
	var tags []signing.Hash
	for id := range strings.FieldsSeq(m.sh("git -C " + m.origin + " for-each-ref --format='%(objectname)' refs/tags/approve/")) {
		tags = append(tags, rig.Must[signing.Hash](m.t)(signing.ParseHash(id)))
	}
	tip := rig.Must[signing.Hash](m.t)(signing.ParseHash(strings.TrimSpace(m.sh("git -C " + m.origin + " rev-parse main"))))
	options := cluster.VerifyOptions(cluster.RulesOf(cluster.FormatNewest), time.Now(), "main", tags)
	options.ClusterID = teamClusterID
	v := rig.Must[*signing.Verdict](m.t)(signing.Verify(objects.Over(noObjects{}), n.at, tip, options))
	if v.Refusal != nil {
		m.t.Fatalf("the node refuses the branch: %+v", v.Refusal)
	}
	maps.Copy(objects, v.Computed)
	src := objects.Over(noObjects{})
	trust := rig.Must[*signing.Trust](m.t)(v.Position.Trust(src))
	outdated := rig.Must[[]signing.Reapproval](m.t)(trust.Reapprovals(src, v.Position, options))
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.Copy(n.computed, v.Computed)
	n.outdated = outdated
	n.trust = trust
	n.at, n.tip, n.pending = v.Position, tip, v.Pending
	n.releases = review.ProposedReleases(src, v.Position, tip, tags)
	if v.Unsigned != nil {
		n.pending = append(n.pending, v.Unsigned.Pending...)
	}
}

type noObjects struct{}

func (noObjects) Object(signing.Hash) (signing.Object, error) {
	return signing.Object{}, signing.ErrNotFound
}

// wantWaiting checks which units wait on the node.
func (m *team) wantWaiting(units ...string) {
	m.t.Helper()
	m.sync()
	if !slices.EqualFunc(m.node.pending, units, func(p signing.Pending, unit string) bool { return p.Unit == unit }) {
		m.t.Fatalf("want %q to wait, got %+v", units, m.node.pending)
	}
}

func (m *team) background(serve func(context.Context) error) {
	ended := make(chan error, 1)
	go func() { ended <- serve(m.t.Context()) }()
	m.t.Cleanup(func() { <-ended })
}

// serve makes the node reachable on the team's socket.
func (m *team) serve() *rpc.Server {
	m.t.Helper()
	server := rpc.NewServer(m.node, m.node)
	server.Attach(m.node, m.node, m.node, m.node)
	m.listen(server)
	return server
}

// listen runs a server on the team's socket.
func (m *team) listen(server *rpc.Server) {
	m.t.Helper()
	listener := rig.Must[net.Listener](m.t)(net.Listen("unix", m.socket))
	m.background(func(ctx context.Context) error { return server.Serve(ctx, listener) })
}

// limitedReader makes the node reachable, and returns the flags of a reader whose token covers one deployment.
func (m *team) limitedReader(deployment string) string {
	t := m.t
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
		Identity: id, Members: nobody, Log: noPeers{}, Liveness: noPeers{}, Sync: noSync{}, Data: noPeers{}, Secrets: noPeers{}, Recovery: noPeers{},
		Join: noJoinServer{}, Tokens: readTokens{token.ID: stored}, Control: m.serve(),
	}
	m.background(listener.Run)
	m.background(func(ctx context.Context) error { return rpc.ServeNetwork(ctx, listener, network) })
	file := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(file, []byte(token.Text()), 0o600))
	return fmt.Sprintf(" --server %s --token-file %s", listener.Addr(), file)
}

// verifyingNode serves the result of the real verifier. It runs no containers.
type verifyingNode struct {
	*fakeMember
	onRefresh func() // if set, it runs when a client asks for a poll

	rotates  atomic.Bool // the cluster secret is being rotated
	mu       sync.Mutex  // guards the fields below
	at       signing.Position
	trust    *signing.Trust
	computed signing.Objects
	tip      signing.Hash
	pending  []signing.Pending
	releases []signing.Pending
	outdated []signing.Reapproval
	actions  map[string][]status.Action // by deployment
	rollback *status.Deployment         // if set, the status of shop

	runsApproved bool              // each deployment reports that it runs its approved revision
	held         map[string]string // the revisions to which deployments were rolled back
	services     []status.Service  // of every deployment
}

func (n *verifyingNode) Position() rpc.Position {
	n.mu.Lock()
	defer n.mu.Unlock()
	return rpc.Position{Position: n.at, Rules: cluster.RulesOf(cluster.FormatNewest), Branch: "main", ClusterID: teamClusterID}
}

// unitKey returns the key that a verifyingNode has for a unit.
func unitKey(t *testing.T, unit string) *identity.UnitKey {
	return rig.Must[*identity.UnitKey](t)(identity.DeriveUnitKey(make([]byte, identity.UnitSecretBytes), unit))
}

func decryptWithKey(key *identity.UnitKey, file *sops.File) (*sops.Plaintext, error) {
	own, err := age.ParseX25519Identity(key.Secret())
	if err != nil {
		return nil, err
	}
	return secretfile.Identities{own}.Decrypt(file)
}

// openAs decrypts a file with the key of a unit.
func openAs(t *testing.T, unit string, file *sops.File) *sops.Plaintext {
	t.Helper()
	return rig.Must[*sops.Plaintext](t)(decryptWithKey(unitKey(t, unit), file))
}

func (n *verifyingNode) Recipient(_ context.Context, query rpc.RecipientQuery) (rpc.Recipient, error) {
	key, err := identity.DeriveUnitKey(make([]byte, identity.UnitSecretBytes), query.Unit)
	if err != nil {
		return rpc.Recipient{}, err
	}
	file, failure := sops.Parse(query.FileName, query.File)
	if failure == nil {
		_, failure = decryptWithKey(key, file)
	}
	answer := rpc.Recipient{Key: key.Recipient(), Checked: query.FileName != "", Opens: failure == nil}
	if n.rotates.Load() {
		key, err = identity.DeriveUnitKey(make([]byte, identity.UnitSecretBytes), "next "+query.Unit)
		answer.Key, answer.Earlier = key.Recipient(), []string{answer.Key}
	}
	return answer, err
}

func (n *verifyingNode) StatusOf([]string) *status.Status { return n.Status() }

func (n *verifyingNode) Refresh(context.Context, string) (string, bool, error) {
	if n.onRefresh != nil {
		n.onRefresh()
	}
	return n.Status().Sync.Accepted, false, nil
}

func (n *verifyingNode) Status() *status.Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	st := &status.Status{
		Cluster: status.Cluster{Environments: n.at.Environments},
		Sync:    status.Sync{Branch: "main", Head: n.tip.String(), Accepted: n.at.Commit.String(), Signers: []string{"alice"}},
	}
	for name, u := range n.at.Units {
		d := status.Deployment{Name: name, Environment: u.Environment, Actions: n.actions[name], Services: n.services}
		if n.runsApproved {
			d.Revision, d.Sync, d.Health = u.Revision.String(), status.AxisSynced, status.HealthHealthy
		}
		if revision, isHeld := n.held[name]; isHeld {
			d.Revision, d.Sync = revision, status.AxisHeld
		}
		if name == "shop" && n.rollback != nil {
			d = *n.rollback
		}
		st.Deployments = append(st.Deployments, d)
	}
	st.Sync.Releases = status.ProposedReleases(&verified.View{Environments: n.at.Environments}, n.releases)
	for _, o := range n.outdated {
		st.Sync.Outdated = append(st.Sync.Outdated, status.Outdated{Pending: status.Pending{Deployment: o.Unit, Revision: o.Revision.String(), Command: o.Command}})
	}
	for _, p := range n.pending {
		u := n.at.Units[p.Unit]
		if p.Unit == signing.TrustUnit {
			u.Revision = n.at.PolicyCommit()
		}
		base, _ := u.Revision.MarshalText()
		entry := status.Pending{Deployment: p.Unit, Revision: p.Revision.String(), Reason: p.Reason, Base: string(base), BaseEnvironment: u.Environment}
		if !p.Invalid {
			entry.Review = verified.ApproveCommand(p.Unit)
		}
		entry.Withdrawal = status.NewWithdrawal(st.Cluster.DisplayName(p.Unit), signing.BlockingPromotions(n.trust, n.at, p.Unit))
		st.Sync.Pending = append(st.Sync.Pending, entry)
	}
	return st
}
