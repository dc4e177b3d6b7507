package verifier

import (
	"maps"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

func TestCheckRunningRevisions(t *testing.T) {
	b := newBench(t)
	b.claim(b.deploy(b.alice, "shop", "web:1"), nil)
	b.claim(b.deploy(b.alice, "shop", "web:2"), nil)
	invalid := b.commit(b.alice, map[string]string{"deployments/shop/compose.yaml": "services: {web: {image: web:3, shm_size: x}}\n"})
	b.claim(invalid, nil)
	if err := b.CheckRunningRevisions(); err != nil {
		t.Errorf("with a revision that never ran: %v", err)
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
	wantRefusal := func(when string) {
		t.Helper()
		if err := b.CheckRunningRevisions(); err == nil || !strings.Contains(err.Error(), "deployments/shop/compose.yaml:1") {
			t.Errorf("%s: %v, want an error with the file and the line", when, err)
		}
	}
	restartWith(UnitRecord{Active: &accepted, Previous: shop.Active})
	wantRefusal("while the revision is in force")

	restartWith(UnitRecord{Active: shop.Active, Previous: &accepted})
	if err := b.CheckRunningRevisions(); err != nil {
		t.Errorf("after the revision was replaced: %v", err)
	}
	replica := clustertest.Replica(1, 1)
	replica.Node = b.state.Read().Nodes()[0].Name
	replica.Revision = invalid
	b.apply(b.now, &cluster.ApplyPlan{Create: []cluster.Replica{replica}})
	wantRefusal("while the replaced revision has a replica")
}
