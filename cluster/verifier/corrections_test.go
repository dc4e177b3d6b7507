package verifier

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// TestCorrectedResultWaitsForTheNextCommit checks that an upgrade changes nothing that runs.
func TestCorrectedResultWaitsForTheNextCommit(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	follower := b.follower(t).withOldRules()
	b.claim(b.commit(b.alice, map[string]string{
		"deployments/shop/compose.yaml": composeOf("web:1"), "deployments/shop/prod.yaml": composeOf("web:prod"),
		"deployments/shop/.env": "COMPOSE_FILE=compose.yaml:prod.yaml\n",
	}), nil)
	want := func(when, image string) {
		t.Helper()
		follower.open()
		follower.catchUp(b)
		if b.image("shop") != image || follower.image("shop") != image {
			t.Fatalf("%s, shop runs %q on the leader and %q on a follower, want %q", when, b.image("shop"), follower.image("shop"), image)
		}
	}
	want("before the upgrade", "web:1")
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatRelease4})
	b.open()
	b.verifyAll()
	want("after the upgrade", "web:1")
	b.claim(b.deploy(b.alice, "blog", "blog:1"), nil)
	want("after a commit to another deployment", "web:1")
	b.claim(b.commit(b.alice, map[string]string{"deployments/shop/README.md": "a change"}), nil)
	want("after its next commit", "web:prod")
}
