package verifier

import (
	"slices"
	"strings"
	"testing"
)

// restartWith edits the stored record and restarts the verifier.
func (b *bench) restartWith(edit func(*Record)) {
	b.t.Helper()
	record := b.Record()
	edit(&record)
	if err := b.store.Save(&record); err != nil {
		b.t.Fatal(err)
	}
	b.open()
	b.verifyAll()
}

// TestRevisionKeepsItsPrivileges checks that each revision has the privileges of the trust.yaml
// that accepted it, also after a restart.
func TestRevisionKeepsItsPrivileges(t *testing.T) {
	b := newBench(t)
	b.claim(b.deploy(b.alice, "shop", "web:0"), nil)
	b.claim(b.commitTrust(2, "allow:\n  - {deployment: shop, privileges: [privileged, \"bind:/srv/**\"]}\n"), nil)
	b.claim(b.commit(b.alice, map[string]string{"deployments/shop/compose.yaml": privilegedFile + "    volumes: [\"/srv/a\\tb:/m\"]\n"}), nil)
	b.claim(b.commitTrust(3, "allow:\n  - {deployment: shop, privileges: [devices]}\n"), nil)
	b.restartWith(func(*Record) {})
	shop := b.View().Deployments["shop"]
	if !slices.Equal(shop.Privileges, []string{"bind:/srv/**", "privileged"}) || shop.HostRoots["/srv/a\tb"] != "/srv" {
		t.Errorf("privileges %q, roots %q", shop.Privileges, shop.HostRoots)
	}
	if len(shop.Previous.Privileges) > 0 || b.Record().Units["shop"].Previous.Privileges == nil {
		t.Errorf("the first revision has privileges %q, or they are not recorded as empty", shop.Previous.Privileges)
	}
}

// TestNewlyGatedFeatureKeepsRunning starts from the record of a release that accepted an annotation
// without a privilege.
func TestNewlyGatedFeatureKeepsRunning(t *testing.T) {
	const privilege = "annotation:org.systemd.property.CollectMode"
	b := newBench(t)
	b.claim(b.commit(b.alice, map[string]string{
		"deployments/shop/compose.yaml": "services:\n  web:\n    image: web:1\n    annotations: {org.systemd.property.CollectMode: x}\n",
	}), nil)
	refused := b.Record().Units["shop"].Invalid
	if refused == nil {
		t.Fatal("the annotation was accepted without its privilege")
	}
	b.restartWith(func(r *Record) {
		unit := r.Position.Units["shop"]
		r.Units = map[string]UnitRecord{"shop": {Active: &Pin{
			Revision: unit.Revision, Tree: unit.Tree, Claim: 1, TrustVersion: 1, Signers: unit.Signers, At: unit.At, Grounds: unit.Grounds,
		}}}
	})
	shop := b.View().Deployments["shop"]
	if shop.Desired == nil || shop.Invalid != nil || !slices.Equal(shop.Privileges, []string{privilege}) {
		t.Fatalf("after the upgrade shop is %+v", shop)
	}
	if shop.Outdated == nil || !strings.Contains(shop.Outdated.Reason, `privileges: ["`+privilege+`"]`) {
		t.Errorf("warning %+v, want the entry of allow", shop.Outdated)
	}
	b.claim(b.commitTrust(2, "allow:\n  - {deployment: shop, privileges: [\""+privilege+"\"]}\n"), nil)
	if outdated := b.View().Deployments["shop"].Outdated; outdated != nil {
		t.Errorf("warning %+v after the privilege was granted", outdated)
	}
}
