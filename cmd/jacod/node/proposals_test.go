package node

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cmd/jacod/node/reposync"
	"github.com/jaco-sh/jaco/signing"
)

// TestUnreadableHeadDoesNotStallSync checks that the leader claims a squash commit although the
// commit that its approval tags point to is missing.
func TestUnreadableHeadDoesNotStallSync(t *testing.T) {
	f := newAttackFixture(t, "200-forge-squash")
	f.begin(cluster.FormatNewest)
	tags := []signing.Hash{f.id("tag-alice"), f.id("tag-bob")}
	for _, missing := range []bool{false, true} {
		objects := slices.DeleteFunc(f.allObjects(), func(o cluster.StoredObject) bool { return missing && o.ID == f.id("head") })
		e, err := reposync.Evaluator{Verifier: f.leader.verifier}.Evaluate(t.Context(), f.source(objects), f.id("squashed"), tags)
		check(t, err)
		if e.To != f.id("squashed") || e.Refusal != nil || slices.Contains(e.Evidence, f.id("head")) == missing || slices.Contains(e.Evidence, tags[0]) == missing {
			t.Errorf("head missing: %t; evaluation %+v", missing, e)
		}
	}
}

// TestProposalsInStatus checks that status names the forge and its rules, and that only a person's
// commit resets the age for freshness.max_age.
func TestProposalsInStatus(t *testing.T) {
	f := newAttackFixture(t, "207-forge-image-tags")
	f.begin(cluster.FormatNewest)
	step := readAttack(t, "207-forge-image-tags").Steps[0]
	step.At = attackTime.Add(time.Hour)
	f.play("update", step)
	view := f.leader.verifier.View()
	if !view.Advanced.Equal(attackTime) {
		t.Errorf("a forge's commit moved the time of the last commit to %s", view.Advanced)
	}
	sync := diagnosis.Build(diagnosis.Input{Snapshot: f.leader.state.Read(), View: view, Now: step.At}).Sync
	if len(sync.Pending) != 1 || sync.Pending[0].ProposedBy != "hub" || len(sync.ImageTagsBy) != 1 || sync.ImageTagsBy[0].Paths[0] != "deployments/blog/**" {
		t.Errorf("sync: %+v", sync)
	}

	f = newAttackFixture(t, "208-forge-deletion")
	f.begin(cluster.FormatNewest)
	step = readAttack(t, "208-forge-deletion").Steps[1]
	step.At = attackTime.Add(time.Hour)
	f.play("add", step)
	if at := f.leader.verifier.View().Advanced; !at.Equal(step.At) {
		t.Errorf("after a person's commit, the time of the last commit is %s", at)
	}
}
