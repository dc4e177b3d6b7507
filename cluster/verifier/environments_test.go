package verifier

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// environmentTrust lets only mallory approve staging. Its argument follows the rules.
func environmentTrust(version, more string) string {
	return `version: ` + version + `
environments: [staging, prod]
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  mallory: {keys: [keys/mallory.pub]}
rules:
  - {paths: ["deployments/**"], environments: [prod], signers: [alice]}
  - {paths: ["deployments/**"], environments: [staging], signers: [mallory]}
` + more
}

const pinBoth = "clusters: {main: {id: " + testCluster + ", environments: [prod, staging]}}\n"

// claimWithTrees is claim, but first stores the computed trees, as an honest leader does.
func (b *bench) claimWithTrees(commit signing.Hash) {
	b.t.Helper()
	b.load()
	for id, object := range rig.Must[*Evaluation](b.t)(b.Evaluate(b.objects, commit, b.tags)).Verdict.Computed {
		b.apply(b.now, &cluster.PutObjects{Objects: []cluster.StoredObject{{ID: id, Object: object}}})
	}
	b.claim(commit, nil)
}

// environmentBench returns a cluster on which shop ran without environments, and then gained prod
// and staging. The commit that adds them is not claimed yet.
func environmentBench(t *testing.T) (b *bench, gained signing.Hash) {
	t.Helper()
	b = newBench(t)
	b.claim(b.commit(b.alice, map[string]string{
		"deployments/shop/compose.yaml": "services: {web: {image: 'web:${TAG}'}}\n", "deployments/shop/.env": "TAG=shared\n",
	}), nil)
	b.claim(b.commit(b.alice, map[string]string{"trust.yaml": environmentTrust("2", pinBoth), "keys/mallory.pub": b.mallory.Public}), nil)
	gained = b.commit(b.alice, map[string]string{"deployments/shop/env/prod/.env": "TAG=prod\n", "deployments/shop/env/staging/.env": "TAG=staging\n"})
	b.tag(b.mallory, "approve/shop@staging/1", gained)
	return b, gained
}

func TestEnvironments(t *testing.T) {
	b, gained := environmentBench(t)
	b.claimWithTrees(gained)
	check := func(n *bench) {
		t.Helper()
		view := n.View()
		if n.image("shop") != "web:prod" || n.image("shop--staging") != "web:staging" || !slices.Equal(view.Environments, []string{"prod", "staging"}) {
			t.Fatalf("images %q and %q in %v, refusal %+v", n.image("shop"), n.image("shop--staging"), view.Environments, view.Refusal)
		}
		if a := view.Deployments["shop"]; a.Folder != "shop" || a.Environment != "prod" || a.Previous.Environment != "" || a.Previous.Desired.Service("web").Container.Image != "web:shared" {
			t.Errorf("shop: %+v", a)
		}
	}
	check(b)
	check(b.follower(t))
	b.open()
	b.verifyAll()
	check(b)

	checkpoint := rig.Must[[]byte](t)(b.Checkpoint(b.state.Read()))
	joined := b.node(t)
	rig.Must[*Record](t)(PinCheckpoint(joined.dir, checkpoint, CheckpointHash(checkpoint)))
	joined.open()
	joined.catchUp(b)
	check(joined)
	spec := b.View().Deployments["shop--staging"].Desired.Service("web").SpecHash
	if proof, err := joined.Prove(t.Context(), "shop--staging", "web", gained, spec); err != nil || proof.Signers[0].Signer != "mallory" {
		t.Errorf("proof %+v, error %v", proof, err)
	}

	b.claimWithTrees(b.commit(b.alice, map[string]string{"trust.yaml": environmentTrust("3",
		"  - {paths: [\"deployments/**\"], environments: [staging], signers: [alice]}\n"+
			"allow: [{deployment: shop, environments: [prod], privileges: [host-gateway]}]\n")}))
	prod, staging := b.View().Deployments["shop"], b.View().Deployments["shop--staging"]
	if prod.Outdated != nil || staging.Outdated == nil || !strings.Contains(staging.Outdated.Reason, "jaco audit review shop@staging --sign") {
		t.Errorf("outdated: prod %+v, staging %+v", prod.Outdated, staging.Outdated)
	}
	if !prod.HostGateway || staging.HostGateway {
		t.Errorf("host-gateway: prod %t, staging %t", prod.HostGateway, staging.HostGateway)
	}
}

// TestEnvironmentTreesWithheld checks that a node refuses a claim whose computed trees it could not
// read later.
func TestEnvironmentTreesWithheld(t *testing.T) {
	b, gained := environmentBench(t)
	b.claim(gained, nil)
	if refusal := b.Record().Refusal; refusal == nil || refusal.Reason != ReasonEvidence || b.image("shop") != "web:shared" {
		t.Errorf("refusal %+v, image %s", refusal, b.image("shop"))
	}
}

// TestEnvironmentOfLeader checks that a node refuses the claims of a leader with another pin, even
// if the same files would run.
func TestEnvironmentOfLeader(t *testing.T) {
	b := newBench(t)
	anchor := b.commit(b.alice, map[string]string{"trust.yaml": environmentTrust("2", ""), "keys/mallory.pub": b.mallory.Public})
	tip := b.commit(b.alice, map[string]string{"README.md": "fleet"})
	b.load()
	digests := map[[32]byte]bool{}
	for _, pinned := range [][]string{nil, {"prod"}, {"staging"}, {"prod", "staging"}, {"staging", "prod"}} {
		b.dir = filepath.Join(t.TempDir(), "trust")
		rig.Must[*signing.Trust](t)(PinAnchor(b.dir, testCluster, b.objects, anchor, pinned...))
		b.open()
		digests[b.digestOf(tip)] = true
	}
	if len(digests) != 5 {
		t.Errorf("five pins give %d digests", len(digests))
	}
	for _, pinned := range [][]string{{"qa"}, {"prod", "prod"}} {
		if _, err := PinAnchor(filepath.Join(t.TempDir(), "trust"), testCluster, b.objects, anchor, pinned...); err == nil {
			t.Errorf("pinned %v", pinned)
		}
	}
}

func TestEnvironmentRunTags(t *testing.T) {
	b, gained := environmentBench(t)
	b.claimWithTrees(gained)
	for i, test := range []struct {
		key        *rig.Key
		name, want string
	}{
		{b.alice, "shop@prod", ""},
		{b.mallory, "shop@staging", ""},
		{b.mallory, "shop@prod", "mallory may not sign run tags"},
		{b.alice, "shop@staging", "alice may not sign run tags"},
		{b.alice, "shop", "name one in the tag, such as shop@prod"},
		{b.mallory, "shop--staging", "name one in the tag, such as shop@staging"},
		{b.alice, "blog@prod", "has no accepted revision"},
	} {
		_, err := b.signerOf(b.runTag(test.key, fmt.Sprintf("run/%s/job/%d", test.name, i), gained))
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: error %v, want %q", test.name, err, test.want)
		}
	}
}
