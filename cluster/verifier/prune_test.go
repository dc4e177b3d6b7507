package verifier

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestMassDeletionWaits checks that only the removals wait, also after a restart, and that they take
// effect once a root signer allows them.
func TestMassDeletionWaits(t *testing.T) {
	b := newBench(t)
	for _, name := range []string{"api", "shop", "web"} {
		b.claim(b.deploy(b.alice, name, "nginx:1"), nil)
	}
	if err := b.repo.Remove("deployments/api", "deployments/shop"); err != nil {
		t.Fatal(err)
	}
	removal := b.deploy(b.alice, "web", "nginx:2")
	b.claim(removal, nil)
	b.open()
	b.claim(b.deploy(b.alice, "web", "nginx:3"), nil)
	pending := b.View().Pending
	if len(pending) != 2 || pending[0].Revision != removal || b.image("api") != "nginx:1" || b.image("shop") != "nginx:1" || b.image("web") != "nginx:3" {
		t.Fatalf("pending %+v, deployments %v", pending, b.View().Deployments)
	}

	text := rig.Must[string](t)(b.repo.CommitFiles(t.Context(), nil, rig.CommitOptions{Message: "Clean up\n\nAllow-Prune: 2", Key: b.alice}))
	b.claim(rig.Must[signing.Hash](t)(signing.ParseHash(text)), nil)
	if view := b.View(); len(view.Pending) > 0 || len(view.Deployments) != 1 {
		t.Errorf("pending %+v, deployments %v", view.Pending, view.Deployments)
	}
}

// TestMassDeletionUnderOlderRules checks that a claim that removes too many deployments is refused
// entirely, and is accepted once a root signer allows it.
func TestMassDeletionUnderOlderRules(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	for _, name := range []string{"api", "shop", "web"} {
		b.claim(b.deploy(b.alice, name, "nginx:1"), nil)
	}
	accepted := b.Record().Position.Commit
	if err := b.repo.Remove("deployments/api", "deployments/shop"); err != nil {
		t.Fatal(err)
	}
	tip := b.deploy(b.alice, "web", "nginx:2")
	b.claim(tip, nil)
	if record := b.Record(); record.Position.Commit != accepted || record.Refusal == nil || record.Refusal.Reason != claimcheck.ReasonPrune {
		t.Fatalf("accepted %s, refusal %+v", record.Position.Commit, record.Refusal)
	}
	for _, name := range []string{"api", "shop", "web"} {
		if b.image(name) != "nginx:1" {
			t.Errorf("%s runs %q", name, b.image(name))
		}
	}
	if entry, _ := b.lastEntry(); !strings.Contains(entry.Detail, "api, shop") {
		t.Errorf("the journal says %q", entry.Detail)
	}

	text := rig.Must[string](t)(b.repo.CommitFiles(t.Context(), map[string]string{"README": "smaller"},
		rig.CommitOptions{Message: "Clean up\n\nAllow-Prune: 2", Key: b.alice}))
	b.claim(rig.Must[signing.Hash](t)(signing.ParseHash(text)), nil)
	if b.Record().Refusal != nil || b.image("web") != "nginx:2" || len(b.View().Deployments) != 1 {
		t.Errorf("refusal %+v, deployments %v", b.Record().Refusal, b.View().Deployments)
	}
}
