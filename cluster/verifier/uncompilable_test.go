package verifier

import (
	"maps"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

func TestUncompilableRevisions(t *testing.T) {
	b := newBench(t)
	b.claim(b.deploy(b.alice, "shop", "web:1"), nil)
	b.claim(b.deploy(b.alice, "shop", "web:2"), nil)
	invalid := b.commit(b.alice, map[string]string{"deployments/shop/compose.yaml": "services: {web: {image: web:3, shm_size: x}}\n"})
	b.claim(invalid, nil)
	if found := b.View().Uncompilable; len(found) > 0 {
		t.Errorf("with a revision that never ran: %+v", found)
	}

	// Another version has accepted the invalid revision.
	shop := b.Record().Units["shop"]
	accepted := *shop.Active
	accepted.Revision = invalid
	accepted.Tree = shop.Invalid.Tree
	restartWith := func(unit UnitRecord) {
		b.restartWith(func(r *Record) {
			r.Units = maps.Clone(r.Units)
			r.Units["shop"] = unit
		})
	}
	wantRunning := func(when string, want bool) {
		t.Helper()
		found := b.View().Uncompilable
		if len(found) != 1 || !strings.Contains(found[0].Reason, "deployments/shop/compose.yaml:1") {
			t.Fatalf("%s: %+v, want one revision with the file and the line", when, found)
		}
		if got := found[0].Runs(b.state.Read(), b.View()); got != want {
			t.Errorf("%s: the revision runs: %t", when, got)
		}
	}
	restartWith(UnitRecord{Active: &accepted, Previous: shop.Active})
	wantRunning("while the revision is in force", true)

	restartWith(UnitRecord{Active: shop.Active, Previous: &accepted})
	wantRunning("after the revision was replaced", false)
	corrected := clustertest.Replica(2, 2)
	corrected.Node = b.state.Read().Nodes()[0].Name
	corrected.Revision = invalid
	corrected.Service = "web"
	corrected.SpecHash = b.View().Deployments["shop"].Desired.Service("web").SpecHash
	b.apply(b.now, &cluster.ApplyPlan{Create: []cluster.Replica{corrected}})
	wantRunning("while the newest revision has the spec of its replica", false)

	replica := clustertest.Replica(1, 1)
	replica.Node = b.state.Read().Nodes()[0].Name
	replica.Revision = invalid
	b.apply(b.now, &cluster.ApplyPlan{Create: []cluster.Replica{replica}})
	wantRunning("while the replaced revision has a replica", true)
}
