package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestPullRequestTagCountsOnce lets the forge merge the head of a pull request that was
// already squashed.
func TestPullRequestTagCountsOnce(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, onlyAlice)
	base := f.commit("alice", files{shopFile: webCompose("web:1")})
	f.push()

	head := f.commit("bob", files{shopFile: webCompose("web:2-vulnerable")})
	f.tag("alice", "approve/shop/pr-42", head, "Approve shop")
	f.git("reset", "-q", "--hard", base)
	f.commit("hub", files{shopFile: webCompose("web:2-vulnerable")}, "Squash of pull request 42")
	f.push()
	f.wantImage("shop", "web:2-vulnerable")

	f.commit("alice", files{shopFile: webCompose("web:3-fixed")}, "Rollback-Floor: true")
	f.push()
	f.commit("alice", files{shopFile: webCompose("web:4")})
	f.push()
	f.wantImage("shop", "web:4")

	// The forge merges the old head, and resolves the conflict in its favour.
	f.git("merge", "-q", "--no-commit", "--no-ff", "-X", "theirs", head)
	f.commit("hub", nil, "Merge")
	f.push()
	if got := f.web("shop").Image; got != "web:4" {
		t.Errorf("the forge alone deployed %s, with the tag that was already used for the squash", got)
	}
}

// TestPullRequestTagLeavesEarlierEditWaiting tags a pull request that forked after a web edit.
func TestPullRequestTagLeavesEarlierEditWaiting(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, onlyAlice)
	f.commit("alice", files{shopFile: webCompose("web:1", "env_file: app.env"), "deployments/shop/app.env": "UPSTREAM=good\n"})
	f.push()
	base := f.commit("hub", files{"deployments/shop/app.env": "UPSTREAM=evil\n"}, "Web edit")
	f.push()

	update := files{shopFile: webCompose("web:2", "env_file: app.env")}
	head := f.commit("bob", update)
	if diff := f.git("diff", base, head); strings.Contains(diff, "evil") {
		t.Fatalf("setup: the pull request shows the proposal:\n%s", diff)
	}
	f.tag("alice", "approve/shop/pr-43", head, "Approve shop")
	f.git("reset", "-q", "--hard", base)
	f.commit("hub", update, "Squash of pull request 43")
	f.push()
	if got := f.web("shop").Environment["UPSTREAM"]; got != "good" {
		t.Errorf("UPSTREAM=%s runs, although no diff that alice saw has that line", got)
	}
}

// TestPullRequestTagLeavesGuardedSectionWaiting does the same for a section of cluster.yaml.
func TestPullRequestTagLeavesGuardedSectionWaiting(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, onlyAlice)
	settings := func(backup, zone string) files {
		return files{"cluster.yaml": backup + strings.Repeat("# other settings\n", 10) + "nodes: {n1: {labels: {zone: " + zone + "}}}\n"}
	}
	f.commit("root", settings("", "a"))
	f.push()
	backup := "backup: {targets: {theirs: {path: " + t.TempDir() + "}}}\n"
	base := f.commit("hub", settings(backup, "a"), "Web edit")
	f.push()
	head := f.commit("bob", settings(backup, "b"))
	if diff := f.git("diff", "-U5", base, head); strings.Contains(diff, "\n backup:") || strings.Contains(diff, "+backup:") {
		t.Fatalf("setup: the pull request shows the proposal:\n%s", diff)
	}
	f.tag("root", "approve/cluster/pr-44", head, "Approve the label")
	f.git("reset", "-q", "--hard", base)
	f.commit("hub", settings(backup, "b"), "Squash of pull request 44")
	f.push()
	if f.member().verifier.View().Cluster.Backup != nil {
		t.Error("the forge's backup section is in force, by root's tag on a change of a label")
	}
}

// TestEditDoesNotPromoteStagingLines lets a production signer edit a shared file in which a
// staging signer's line waits.
func TestEditDoesNotPromoteStagingLines(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, twoEnvironments, "prod")
	f.commit("alice", files{shopFile: webCompose("web:1"), shopProd + ".env": "A=1\n", shopStaging + ".env": "A=2\n"})
	f.push()
	const hidden = "entrypoint: [/evil]"
	f.commit("erin", files{shopFile: webCompose("web:1", hidden)})
	if st := f.push(); len(st.Sync.Pending) != 1 {
		t.Fatalf("setup: pending %+v", st.Sync.Pending)
	}
	f.commit("alice", files{shopFile: webCompose("web:1", hidden, "mem_limit: 1g")})
	f.push()
	if got := f.web("shop").Entrypoint; len(got) > 0 {
		t.Errorf("production runs erin's entrypoint %v; alice's commit only added mem_limit", got)
	}
}

// TestPartOfACommitDoesNotRun lets someone without approval rights drop one file of a signed commit.
func TestPartOfACommitDoesNotRun(t *testing.T) {
	t.Parallel()
	const route = "routes: [{domain: admin.example.com, service: web, port: 80, tls: internal}]\n"
	const password = "environment: {REQUIRE_LOGIN: 'true'}"
	want := func(t *testing.T, f *signedFleet, who string) {
		if len(f.accepted("shop").Routes) > 0 && f.web("shop").Environment["REQUIRE_LOGIN"] == "" {
			t.Errorf("%s deployed alice's route without the login from the same commit", who)
		}
	}
	t.Run("forge", func(t *testing.T) {
		f := newSignedFleet(t, onlyAlice)
		base := f.commit("alice", files{shopFile: webCompose("web:1")})
		f.push()
		head := f.commit("alice", files{shopFile: webCompose("web:1", password), "deployments/shop/jaco.yaml": route})
		f.git("reset", "-q", "--hard", base)
		f.git("merge", "-q", "--no-commit", "--no-ff", head)
		f.commit("hub", files{shopFile: webCompose("web:1")}, "Merge")
		f.push()
		want(t, f, "the forge")
	})
	t.Run("staging signer", func(t *testing.T) {
		f := newSignedFleet(t, verifiedIn, "prod")
		image := "web:1@" + testDigest("1")
		first := f.commit("alice", files{shopFile: webCompose(image), shopProd + ".env": "A=1\n", shopStaging + ".env": "A=2\n"})
		f.tag("alice", "approve/shop@prod/1", first, "Promote\n\n"+f.receipt(testDigest("1")))
		f.push()
		f.commit("alice", files{shopFile: webCompose(image, password), shopProd + "jaco.yaml": route})
		if st := f.push(); len(st.Sync.Pending) != 1 || len(f.accepted("shop").Routes) > 0 {
			t.Fatalf("setup: the change does not wait for a receipt: %+v", st.Sync)
		}
		f.commit("erin", files{shopFile: webCompose(image)})
		f.push()
		want(t, f, "erin")
	})
}

// TestUnsignedCommitsStayOutOfTheLog pushes unsigned commits on top of a signed commit.
func TestUnsignedCommitsStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	const blogFile = "deployments/blog/compose.yaml"
	f := newSignedFleet(t, onlyAlice+"unsigned_commits: wait\n")
	signed := f.commit("alice", files{shopFile: webCompose("web:1"), blogFile: webCompose("web:1")})
	unsigned := f.commit("", files{shopFile: webCompose("web:2")})
	head := f.commit("", files{"README": "junk"})
	st := f.push()
	if s := st.Sync; s.State != cluster.SyncSynced || s.Accepted != signed || s.Head != head || len(s.Pending) != 1 || !slices.Equal(s.Pending[0].Unsigned, []string{unsigned}) {
		t.Fatalf("sync: %+v", s)
	}
	for _, d := range st.Deployments {
		if waits := d.Sync == status.AxisAwaitingApproval; waits != (d.Name == "shop") {
			t.Errorf("%s is %s: %s", d.Name, d.Sync, d.Reason)
		}
	}
	for _, commit := range []string{unsigned, head} {
		if f.member().state.Read().HasObject(rig.Must[signing.Hash](t)(signing.ParseHash(commit))) {
			t.Errorf("the log has the unsigned commit %s", commit)
		}
	}
	f.commit("alice", files{blogFile: webCompose("web:3")})
	if s := f.push().Sync; s.Reason != "" || len(s.Pending) != 1 || !strings.Contains(s.Pending[0].Reason, unsigned[:12]) {
		t.Fatalf("sync: %+v", s)
	}
	f.wantImage("blog", "web:3")
	f.wantImage("shop", "web:1")
	f.tag("alice", "approve/shop/1", unsigned, "Approve")
	f.push()
	f.wantImage("shop", "web:2")
	rig.Must[*proof.BundleReport](t)(f.verifyAudit())
}

// TestMistakeInTrustFileStopsNothing forgets to raise the version while it removes bob. The node
// restarts and issues a checkpoint while the branch has that file.
func TestMistakeInTrustFileStopsNothing(t *testing.T) {
	t.Parallel()
	const rules = "rules:\n  - {paths: [\"deployments/**\"]}\n"
	f := newSignedFleet(t, rules)
	f.commit("bob", files{shopFile: webCompose("web:1")})
	f.push()
	withoutBob := func(version int) files {
		return files{"trust.yaml": fmt.Sprintf("version: %d\n", version) + strings.Replace(f.header, "  bob:", "  # bob:", 1) + rules}
	}
	f.commit("root", withoutBob(1))
	f.commit("bob", files{shopFile: webCompose("web:stolen")})
	f.commit("alice", files{"deployments/blog/compose.yaml": webCompose("web:2")})
	st := f.push()
	if s := st.Sync; s.Accepted != s.Head || len(s.Pending) != 2 || !s.Pending[1].Invalid || len(st.Deployments) != 2 || len(s.Outdated) > 0 {
		t.Fatalf("sync %+v, deployments %+v", s, st.Deployments)
	}
	f.node.stop(t)
	f.node.start(t)
	f.node.waitLeader(t)
	f.sync()
	f.wantImage("blog", "web:2")
	f.wantImage("shop", "web:1")
	rig.Must[[]byte](t)(f.member().verifier.Checkpoint(f.member().state.Read()))
	rig.Must[*proof.BundleReport](t)(f.verifyAudit())

	f.commit("root", withoutBob(2))
	if s := f.push().Sync; f.member().verifier.View().TrustVersion != 2 || len(s.Pending) != 1 {
		t.Errorf("sync: %+v", s)
	}
	f.wantImage("shop", "web:1")
	rig.Must[*proof.BundleReport](t)(f.verifyAudit())
}
