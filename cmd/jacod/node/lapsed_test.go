package node

import (
	"strconv"
	"strings"
	"testing"
)

const (
	shopRoutes   = "deployments/shop/jaco.yaml"
	blogRoutes   = "deployments/blog/jaco.yaml"
	exampleRoute = "routes: [{domain: example.com, service: web, port: 80}]\n"
	lapsed       = "its approvals no longer count"
)

// newRefusedBlog returns a fleet in which bob's revision of blog waits for a route of shop.
func newRefusedBlog(t *testing.T) *signedFleet {
	f := newSignedFleet(t, everyoneOwnsAll)
	f.commit("alice", files{shopFile: webCompose("web:1"), shopRoutes: exampleRoute, blogFile: webCompose("web:1")})
	f.push()
	f.commit("bob", files{blogFile: webCompose("evil:1"), blogRoutes: exampleRoute})
	f.pushAsPlanned("blog", "belongs to deployment shop")
	return f
}

// approveAgain runs the command that status prints for a deployment whose approvals no longer count.
func (f *signedFleet) approveAgain(by, deployment string) {
	f.t.Helper()
	for _, r := range f.member().verifier.View().Outdated {
		if _, name, found := strings.Cut(r.Command, "refs/tags/"); found && r.Unit == deployment {
			f.tag(by, name, r.Revision.String(), "Approve again")
			f.push()
			return
		}
	}
	f.t.Fatalf("no command approves %s again", deployment)
}

func TestRefusedRevisionOfStolenKeyDoesNotStart(t *testing.T) {
	revoke := func(f *signedFleet) string {
		return everyoneOwnsAll + "revoked: [{key: \"" + f.keys["bob"].Fingerprint + "\", compromised: true}]\n"
	}
	t.Run("revoked", func(t *testing.T) {
		f := newRefusedBlog(t)
		f.setPolicy(2, revoke(f))
		f.push()
		f.commit("alice", files{shopRoutes: "routes: []\n"})
		f.pushAsPlanned("blog", lapsed)
		f.commit("alice", files{"deployments/blog/notes": "unrelated"})
		f.pushAsPlanned("blog", lapsed)
		f.wantImage("blog", "web:1")

		f.git("restore", "--source="+f.member().verifier.View().Deployments["blog"].Revision.String(), "--staged", "--worktree", "--", "deployments/blog")
		f.commit("alice", nil)
		f.pushAsPlanned("blog", "")
		f.commit("alice", files{blogFile: webCompose("web:2")})
		f.pushAsPlanned("blog", "")
		f.wantImage("blog", "web:2")
	})
	t.Run("renamed", func(t *testing.T) {
		f := newRefusedBlog(t)
		f.setPolicy(2, revoke(f))
		f.commit("alice", files{shopRoutes: "routes: []\n"})
		f.push()
		f.git("mv", "deployments/blog", "deployments/journal")
		f.commit("alice", nil)
		f.commit("alice", files{"deployments/journal/notes": "in the same push"})
		f.push()
		f.waitForHead()
		f.wantRefusal("journal", lapsed)
	})
	t.Run("suspended", func(t *testing.T) {
		f := newRefusedBlog(t)
		f.setPolicy(2, revoke(f)+"typo: true\n")
		f.push()
		f.commit("alice", files{shopRoutes: "routes: []\n"})
		f.push()
		f.wantRefusal("blog", "a waiting change of trust.yaml revokes that key")
		f.wantImage("blog", "web:1")
	})
}

func TestRefusedRevisionNeedsTheCurrentApprovals(t *testing.T) {
	f := newRefusedBlog(t)
	f.setPolicy(2, everyoneOwnsAll+rule("blog/**", signedByAlice))
	f.pushAsPlanned("blog", lapsed)
	f.commit("alice", files{shopRoutes: "routes: []\n"})
	f.pushAsPlanned("blog", lapsed)
	f.approveAgain("alice", "blog")
	f.wantImage("blog", "evil:1")
}

// TestWeakEditDoesNotRenewApprovals lets erin, who may approve only a note, edit it after bob's approvals have lapsed.
func TestWeakEditDoesNotRenewApprovals(t *testing.T) {
	t.Parallel()
	policy := everyoneOwnsAll + rule("blog/*.yaml", signedByAlice)
	note := files{"deployments/blog/notes": "unrelated"}
	t.Run("refused revision", func(t *testing.T) {
		f := newRefusedBlog(t)
		f.setPolicy(2, policy)
		f.commit("alice", files{shopRoutes: "routes: []\n"})
		f.commit("erin", note)
		f.push()
		f.waitForHead()
		f.wantRefusal("blog", lapsed)
		f.wantImage("blog", "web:1")
		f.approveAgain("alice", "blog")
		f.wantImage("blog", "evil:1")
	})
	t.Run("running revision", func(t *testing.T) {
		f := newSignedFleet(t, everyoneOwnsAll)
		f.commit("bob", files{blogFile: webCompose("web:1")})
		f.setPolicy(2, policy)
		for i, signer := range []string{"erin", "erin", "alice"} {
			f.commit(signer, files{"deployments/blog/notes": strconv.Itoa(i)})
			f.pushAsPlanned("blog", "")
			if outdated := f.member().verifier.View().Deployments["blog"].Outdated; (outdated != nil) != (signer == "erin") {
				t.Errorf("after the commit by %s: %+v", signer, outdated)
			}
		}
	})
	t.Run("revision of a stolen key", func(t *testing.T) { // the verifier cannot know whether it was rolled back
		f := newSignedFleet(t, everyoneOwnsAll+rule("blog/*.yaml", "signers: [alice, bob], approvals: 1"))
		f.commit("bob", files{blogFile: webCompose("evil:1")})
		f.push()
		f.setPolicy(2, policy+"revoked: [{key: \""+f.keys["bob"].Fingerprint+"\", compromised: true}]\n")
		f.commit("erin", note)
		f.push()
		f.waitForHead()
		f.wantRefusal("blog", lapsed)
	})
}

func TestInvalidClusterFileOfStolenKeyDoesNotStart(t *testing.T) {
	t.Parallel()
	const labels = "nodes: {n9: {labels: {thief: here}}}\n"
	policy := everyoneOwnsAll + "  - {paths: [cluster.yaml], approvals: 1}\n"
	f := newSignedFleet(t, policy)
	f.commit("bob", files{"cluster.yaml": labels + "rebalance: oops\n"})
	f.push()
	f.waitForHead()
	if v := f.member().verifier.View(); v.ClusterInvalid == nil {
		t.Fatalf("bob's cluster.yaml is not invalid; pending: %+v", v.Pending)
	}
	f.setPolicy(2, policy+"revoked: [{key: \""+f.keys["bob"].Fingerprint+"\", compromised: true}]\n")
	f.commit("alice", files{"cluster.yaml": labels})
	f.push()
	f.waitForHead()
	if invalid := f.member().verifier.View().ClusterInvalid; invalid == nil || !strings.Contains(invalid.Reason, lapsed) {
		t.Fatalf("cluster.yaml is not refused: %+v", invalid)
	}
	f.approveAgain("alice", "cluster")
	f.waitForHead()
	if invalid := f.member().verifier.View().ClusterInvalid; invalid != nil {
		t.Errorf("cluster.yaml is still refused: %+v", invalid)
	}
}

// TestStricterRuleDoesNotAddApprovals applies a refusal's remedy to a takeover that has one approval and needs two.
func TestStricterRuleDoesNotAddApprovals(t *testing.T) {
	twoForShop := everyoneOwnsAll + rule("shop/**", "approvals: 2")
	f := newShopAndBlog(t, everyoneOwnsAll)
	f.setPolicy(2, twoForShop)
	f.push()
	f.changeBlog("bob", "evil:1", restoreOfShop)
	f.push()
	f.wantRefusal("blog", "give deployments/blog/ the rules of deployments/shop/")
	f.setPolicy(3, twoForShop+rule("blog/**", "approvals: 2"))
	f.pushAsPlanned("blog", lapsed)
	f.tag("erin", "approve/blog/1", f.commit("alice", files{"deployments/blog/notes": "unrelated"}), "Approve")
	f.pushAsPlanned("blog", "have lapsed before it ran")
	f.wantImage("blog", "web:1")
}
