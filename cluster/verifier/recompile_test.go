package verifier

import (
	"maps"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// refusedBy returns an edit that makes shop's active revision invalid, as a version with the given
// log format would have recorded it.
func refusedBy(format uint32) func(*Record) {
	return func(r *Record) {
		shop := r.Units["shop"]
		r.Units = maps.Clone(r.Units)
		r.Units["shop"] = UnitRecord{
			Active:  shop.Previous,
			Invalid: &InvalidPin{Revision: shop.Active.Revision, Tree: shop.Active.Tree, Reason: "unknown field", Format: format},
		}
	}
}

func TestUpgradeActivatesRefusedRevision(t *testing.T) {
	b := newBench(t)
	b.claim(b.deploy(b.alice, "shop", "web:1"), nil)
	b.claim(b.deploy(b.alice, "shop", "web:2"), nil)
	b.claim(b.commit(b.alice, map[string]string{"deployments/blog/compose.yaml": privilegedFile}), nil)
	b.restartWith(refusedBy(0))
	for _, when := range []string{"after the upgrade", "after another restart"} {
		shop := b.View().Deployments["shop"]
		if b.image("shop") != "web:2" || shop.Invalid != nil || shop.Claim == 0 || shop.Previous == nil || shop.Previous.Previous != nil {
			t.Errorf("%s, shop is %+v", when, shop)
		}
		if blog := b.View().Deployments["blog"]; blog.Desired != nil || blog.Invalid == nil {
			t.Errorf("%s, a revision without its privilege is %+v", when, blog)
		}
		b.restartWith(func(*Record) {})
	}
}

// TestRestartKeepsOwnRefusal checks that a restart without an upgrade changes no result. A conflict
// can depend on the claim in which it arose, and the other nodes keep their result too.
func TestRestartKeepsOwnRefusal(t *testing.T) {
	b := newBench(t)
	b.claim(b.deploy(b.alice, "shop", "web:1"), nil)
	b.claim(b.deploy(b.alice, "shop", "web:2"), nil)
	b.restartWith(refusedBy(cluster.FormatNewest))
	if shop := b.View().Deployments["shop"]; b.image("shop") != "web:1" || shop.Invalid == nil {
		t.Errorf("shop is %+v", shop)
	}
}

// TestSettingUsedBeforeTheUpgrade follows the advice for a revision that came before the last node was upgraded.
func TestSettingUsedBeforeTheUpgrade(t *testing.T) {
	const file = "services: {web: {image: 'web:1', x-jaco-healthcheck: {port: 80, path: /, host: shop.test}}}\n"
	b := newBenchAt(t, cluster.FormatRelease1)
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatRelease7})
	b.claim(b.commit(b.alice, map[string]string{"deployments/shop/compose.yaml": file}), nil)
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatNewest})
	b.claim(b.deploy(b.alice, "blog", "web:1"), nil)
	invalid := b.View().Deployments["shop"].Invalid
	if invalid == nil || !strings.Contains(invalid.Reason, "when the upgrade is complete, change any file of the deployment") {
		t.Fatalf("after the upgrade, shop has the refusal %+v", invalid)
	}
	b.claim(b.commit(b.alice, map[string]string{"deployments/shop/README.md": "retry"}), nil)
	if shop := b.View().Deployments["shop"]; shop.Invalid != nil || b.image("shop") != "web:1" {
		t.Errorf("after a change, shop is %+v", shop)
	}
}
