package verifier

import (
	"maps"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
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

// The older version may be installed again until the format is raised, and could not compile the revision.
func TestRefusedRevisionWaitsForTheNewFormat(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease7)
	b.claim(b.deploy(b.alice, "shop", "web:1"), nil)
	b.claim(b.deploy(b.alice, "shop", "web:2"), nil)
	b.restartWith(refusedBy(cluster.FormatRelease7))
	if image := b.image("shop"); image != "web:1" {
		t.Fatalf("before the format is raised, shop runs %q", image)
	}
	b.raiseFormat()
	if pin := b.Record().Units["shop"].Active; b.image("shop") != "web:2" || pin.Rules != signing.RulesRelease7 {
		t.Errorf("after the format is raised, shop runs %q under the rules %d", b.image("shop"), pin.Rules)
	}
}

func TestRefusalByTheLegacyCompilerIsNotFinal(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	files := map[string]string{
		"deployments/shop/compose.yaml": composeOf("web:1"),
		"deployments/shop/jaco.yaml":    "replaces: old_shop\n",
	}
	b.claim(b.commit(b.alice, files), nil)
	if image := b.image("shop"); image != "" {
		t.Fatalf("the legacy compiler accepts a later setting, and shop runs %q", image)
	}
	b.raiseFormat()
	b.claim(b.deploy(b.alice, "blog", "blog:1"), nil)
	if shop := b.View().Deployments["shop"]; b.image("shop") != "web:1" {
		t.Errorf("after the next claim, shop has the refusal %+v", shop.Invalid)
	}
}

// A node that stopped before a claim activates it after the upgrade, with the spec hash that the other nodes have.
func TestOldClaimKeepsItsSpecHash(t *testing.T) {
	for format, options := range map[uint32]desired.Options{
		cluster.FormatRelease1: {Legacy: true},
		cluster.FormatRelease7: {},
	} {
		b := newBenchAt(t, format)
		behind := b.follower(t)
		behind.setRules(cluster.RulesOf(format))
		tip := b.commitSecret("AAAA", "age1a")
		b.push(tip)
		b.raiseFormat()
		behind.catchUp(b)

		files := signing.NewTreeFS(b.objects, treeAt(t, b, tip, "shop"))
		compile := func(options desired.Options) string {
			options.Ungated = true
			d := rig.Must[*desired.Deployment](t)(desired.CompileWith(files, "shop", "deployments/shop", options))
			return d.Service("db").SpecHash
		}
		want := compile(options)
		if want == compile(desired.Options{IgnoreReaders: true}) {
			t.Fatalf("format %d: the spec hash does not depend on the rules", format)
		}
		if got := behind.databaseSpec(); got != want {
			t.Errorf("format %d: the spec hash is %s, want %s", format, got, want)
		}
	}
}
