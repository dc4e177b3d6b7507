package verifier

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// runTag creates a tag that requests a run, dated at b.now.
func (b *bench) runTag(key *rig.Key, name string, of signing.Hash) *signing.RequestTag {
	b.t.Helper()
	return rig.Must[*signing.RequestTag](b.t)(signing.DecodeRequestTag(b.actionTag(key, name, "run", of)))
}

// signerOf verifies a new tag and returns its signer.
func (b *bench) signerOf(tag *signing.RequestTag) (string, error) {
	q, _, err := b.VerifyTag(tag)
	return q.Signer, err
}

// TestVerifyRunTag checks that a run tag is accepted only from a signer who may change the deployment,
// only for a day, and only if it points to an accepted commit.
func TestVerifyRunTag(t *testing.T) {
	b := newBench(t)
	accepted := b.deploy(b.alice, "shop", "nginx:1")
	b.claim(accepted, nil)
	if err := b.step(); err != nil {
		t.Fatal(err)
	}
	newer := b.deploy(b.alice, "shop", "nginx:2") // not accepted yet
	good := b.runTag(b.alice, "run/shop/report/1", accepted)
	if who, err := b.signerOf(good); who != "alice" || err != nil {
		t.Fatalf("%q asks for a run: %v", who, err)
	}
	if _, err := b.signerOf(b.runTag(b.alice, "run/shop/report/anchor", b.anchor)); err != nil {
		t.Errorf("a tag of an earlier commit: %v", err)
	}
	for what, tt := range map[string]struct {
		tag  *signing.RequestTag
		want string
	}{
		"a stranger":         {b.runTag(b.mallory, "run/shop/report/2", accepted), "is not listed in trust.yaml"},
		"another deployment": {b.runTag(b.alice, "run/blog/report/1", accepted), "deployment blog has no accepted revision"},
		"cluster.yaml":       {b.runTag(b.alice, "run/cluster/report/1", accepted), "deployment cluster has no accepted revision"},
		"a commit to come":   {b.runTag(b.alice, "run/shop/report/3", newer), "tag an accepted commit, such as " + accepted.Short()},
		"a tag by nobody":    {b.runTag(nil, "run/shop/report/4", accepted), "no signature"},
	} {
		if _, err := b.signerOf(tt.tag); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: error %v, want %q", what, err, tt.want)
		}
	}
	content := b.actionTag(b.alice, "run/shop/report/recorded", "run", accepted)
	record, _, _ := b.VerifyTag(rig.Must[*signing.RequestTag](t)(signing.DecodeRequestTag(content)))
	record.Content = content
	b.now = good.Time.Add(-time.Hour)
	if _, err := b.signerOf(good); !errors.Is(err, claimcheck.ErrTagTooEarly) {
		t.Errorf("a tag from the future: %v", err)
	}
	// The signer's clock may differ from the node's.
	for after, old := range map[time.Duration]bool{-4 * time.Minute: false, cluster.RunRequestAge: false, cluster.RunRequestAge + time.Minute: true} {
		b.now = good.Time.Add(after)
		if _, err := b.signerOf(good); errors.Is(err, claimcheck.ErrTagTooOld) != old || !old && err != nil {
			t.Errorf("after %s: %v", after, err)
		}
		if err := b.VerifyRequest(&record); err != nil {
			t.Errorf("after %s, where it was taken already: %v", after, err)
		}
	}
	// The current trust policy decides.
	b.now = good.Time
	bob := b.mallory
	b.claim(b.commit(b.alice, map[string]string{"keys/bob.pub": bob.Public, "trust.yaml": `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1, signers: [bob]}
`}), nil)
	if _, err := b.signerOf(good); err == nil || !strings.Contains(err.Error(), "(allowed signers: bob)") {
		t.Errorf("alice, who may not any more: %v", err)
	}
	if who, err := b.signerOf(b.runTag(bob, "run/shop/report/bob", accepted)); who != "bob" {
		t.Errorf("bob, who may now: %q, %v", who, err)
	}
}
