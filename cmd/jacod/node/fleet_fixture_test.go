package node

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// files maps paths to their content.
type files = map[string]string

const stagingClusterID = "fedcba9876543210"

// signedFleet is a real daemon, without an engine, that follows a real git repository. The signers
// are root, alice, bob, erin and the forge hub, which may propose changes.
type signedFleet struct {
	t       *testing.T
	node    *testNode
	repo    *rig.Repo
	bare    string
	anchor  string
	keys    map[string]*rig.Key
	header  string             // the signers and clusters of trust.yaml
	staging *identity.Identity // a node of another cluster, which signs receipts
}

// prepareSignedFleet creates the repository. The policy is appended to trust.yaml.
func prepareSignedFleet(t *testing.T, policy string) *signedFleet {
	t.Helper()
	ctx, git := t.Context(), rig.StartGit(t)
	f := &signedFleet{t: t, bare: filepath.Join(t.TempDir(), "fleet.git"), keys: map[string]*rig.Key{}}
	check(t, git.InitBare(ctx, f.bare))
	f.repo = rig.Must[*rig.Repo](t)(git.Clone(ctx, f.bare, ""))
	f.header = "root: {signers: [root]}\nsigners:\n"
	for _, name := range []string{"root", "alice", "bob", "erin", "hub"} {
		f.keys[name] = rig.Must[*rig.Key](t)(git.NewSSHKey(ctx, name, "ed25519"))
		class := ""
		if name == "hub" {
			class = "class: forge, commits: propose, "
		}
		f.header += fmt.Sprintf("  %s: {%skeys: [%q]}\n", name, class, strings.TrimSpace(f.keys[name].Public))
	}
	if strings.Contains(policy, "environments") {
		ca := rig.Must[*identity.Authority](t)(identity.NewAuthority(stagingClusterID, time.Now(), rand.Reader))
		f.staging = rig.Must[*identity.Identity](t)(identity.NewStore(filepath.Join(t.TempDir(), "id"), time.Now, rand.Reader).Create(ca, "s1"))
		block, _ := pem.Decode(ca.CertificatePEM())
		f.header += fmt.Sprintf("environments: [staging, prod]\nclusters: {test: {id: %s, environments: [staging], ca: [\"sha256:%x\"]}}\n",
			stagingClusterID, sha256.Sum256(block.Bytes))
	}
	f.anchor = f.commit("root", files{"trust.yaml": "version: 1\n" + f.header + policy})
	check(t, f.repo.Push(ctx))
	return f
}

// start creates the cluster with the given environments.
func (f *signedFleet) start(environments ...string) *signedFleet {
	f.t.Helper()
	f.node = newTestNode(f.t)
	f.node.start(f.t)
	_, err := f.node.client.Init(f.t.Context(), &rpc.InitRequest{ClusterName: "test", Repo: f.bare, Anchor: f.anchor, Environments: environments})
	check(f.t, err)
	f.node.waitLeader(f.t)
	f.t.Cleanup(func() { f.node.cancel(); <-f.node.ended })
	return f
}

func newSignedFleet(t *testing.T, policy string, environments ...string) *signedFleet {
	t.Helper()
	return prepareSignedFleet(t, policy).start(environments...)
}

func (f *signedFleet) git(args ...string) string {
	f.t.Helper()
	return rig.Must[string](f.t)(f.repo.Git(f.t.Context(), args...))
}

func (f *signedFleet) commit(by string, change files, message ...string) string {
	f.t.Helper()
	text := strings.Join(append([]string{"By " + by}, message...), "\n\n")
	return rig.Must[string](f.t)(f.repo.CommitFiles(f.t.Context(), change, rig.CommitOptions{Message: text, Key: f.keys[by]}))
}

func (f *signedFleet) tag(by, name, commit, message string) {
	f.t.Helper()
	rig.Must[string](f.t)(f.repo.Tag(f.t.Context(), name, commit, rig.CommitOptions{Message: message, Key: f.keys[by]}))
}

func (f *signedFleet) member() *member { return f.node.daemon.member.Load() }

// push pushes main and all tags, and returns the status after the node has verified them.
func (f *signedFleet) push() *status.Status {
	f.t.Helper()
	f.git("push", "-q", "--tags", "origin", "HEAD:refs/heads/main")
	return f.sync()
}

func (f *signedFleet) sync() *status.Status {
	f.t.Helper()
	_, _, err := f.node.client.Refresh(f.t.Context(), "")
	check(f.t, err)
	m := f.member()
	f.node.eventually(f.t, "the view", func() bool {
		last, _ := m.state.Read().LastClaim()
		return m.verifier.View() != nil && m.verifier.View().Claim >= last.Number
	})
	var st *status.Status
	f.node.eventually(f.t, "the end of the fetch", func() bool { // a new claim starts another round
		st = rig.Must[*status.Status](f.t)(f.node.client.Status(f.t.Context()))
		return st.Sync.State != cluster.SyncFetching
	})
	return st
}

// accepted returns the revision that the node would run, or nil.
func (f *signedFleet) accepted(deployment string) *desired.Deployment {
	if a := f.member().verifier.View().Deployments[deployment]; a != nil {
		return a.Desired
	}
	return nil
}

// web returns the container of the service web.
func (f *signedFleet) web(deployment string) desired.Container {
	f.t.Helper()
	d := f.accepted(deployment)
	if d == nil {
		f.t.Fatalf("%s does not run: %+v", deployment, f.sync())
	}
	return d.Service("web").Container
}

// wantImage is a precondition of a test.
func (f *signedFleet) wantImage(deployment, image string) {
	f.t.Helper()
	if got := f.web(deployment).Image; got != image {
		f.t.Fatalf("setup: %s runs %s, want %s: %+v", deployment, got, image, f.sync().Sync)
	}
}

// receipt returns the staging cluster's receipt for shop at HEAD, with one service.
func (f *signedFleet) receipt(digest string) string {
	f.t.Helper()
	all := &attackFixture{t: f.t, bare: filepath.Join(f.repo.Dir, ".git")}
	src, computed := all.source(all.allObjects()), signing.Objects{}
	folder := rig.Must[signing.Hash](f.t)(signing.ParseHash(f.git("rev-parse", "HEAD:deployments/shop")))
	tree := rig.Must[signing.Hash](f.t)(signing.EnvironmentTree(src, folder, "staging", computed))
	now := time.Now().UTC().Truncate(time.Second)
	return rig.Must[string](f.t)(f.staging.SignReceipt(&signing.Receipt{
		Cluster: stagingClusterID, Folder: "shop", Environment: "staging", From: now.Add(-time.Hour), Until: now,
		Files:  rig.Must[[32]byte](f.t)(signing.SharedFilesDigest(computed.Over(src), tree, "staging")),
		Images: []signing.ServiceImage{{Service: "web", Digest: digest}},
	}))
}

// verifyAudit exports the audit log and verifies it.
func (f *signedFleet) verifyAudit() (*proof.BundleReport, error) {
	f.t.Helper()
	var bundle bytes.Buffer
	check(f.t, f.node.client.Export(f.t.Context(), &bundle))
	anchor := rig.Must[signing.Hash](f.t)(signing.ParseHash(f.anchor))
	return proof.VerifyBundle(&bundle, proof.BundleOptions{Anchor: &anchor})
}

func webCompose(image string, lines ...string) string {
	text := "services:\n  web:\n    image: " + image + "\n"
	for _, line := range lines {
		text += "    " + line + "\n"
	}
	return text
}

func testDigest(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

const (
	shopFile    = "deployments/shop/compose.yaml"
	shopProd    = "deployments/shop/env/prod/"
	shopStaging = "deployments/shop/env/staging/"

	// twoEnvironments lets every person approve staging, and only alice approve production.
	twoEnvironments = `rules:
  - {paths: ["deployments/**"]}
  - {paths: ["deployments/**"], environments: [prod], signers: [alice]}
`
	// verifiedIn also requires a receipt for production.
	verifiedIn = `rules:
  - {paths: ["deployments/**"]}
  - {paths: ["deployments/**"], environments: [prod], signers: [alice], verified_in: {environment: staging, for: 30m}}
`
	onlyAlice = "rules:\n  - {paths: [\"deployments/**\"], signers: [alice]}\n"
)
