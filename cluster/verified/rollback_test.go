package verified

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TestInForce checks that a rolled-back revision is replaced by the converged revision, and that
// nothing else in the view changes.
func TestInForce(t *testing.T) {
	revision := func(n byte, before *Accepted) *Accepted {
		return &Accepted{Name: "shop", Revision: signing.Hash{n}, Rules: signing.RulesNewest, Desired: &desired.Deployment{Name: "shop"}, Previous: before}
	}
	view := func(a *Accepted) *View {
		return &View{Deployments: map[string]*Accepted{"shop": a, "blog": {Name: "blog"}}}
	}
	taken := func(n byte) []cluster.DeploymentStatus {
		return []cluster.DeploymentStatus{{Name: "gone", RolledBack: signing.Hash{9}}, {Name: "blog"}, {Name: "shop", RolledBack: signing.Hash{n}, Converged: signing.Hash{1}}}
	}
	v := view(revision(2, revision(1, nil)))
	in := v.InForce(taken(2))
	if a := in.Deployments["shop"]; a.Revision != (signing.Hash{1}) || a.Previous.Revision != (signing.Hash{2}) || a.Previous.Previous != nil || a.Previous.NoReturn == "" {
		t.Errorf("in force is %+v", a)
	}
	if v.Deployments["shop"].Revision != (signing.Hash{2}) || in.Deployments["blog"] != v.Deployments["blog"] {
		t.Error("the view itself changed, or more than the one deployment")
	}
	// For the commit after a rollback, the fallback is the last converged revision.
	next := view(revision(3, revision(2, revision(1, nil)))).InForce(taken(2)).Deployments["shop"]
	if next.Revision != (signing.Hash{3}) || next.Fallback().Revision != (signing.Hash{1}) {
		t.Errorf("the next commit is %+v, with the fallback %+v", next, next.Fallback())
	}
	forbidden := revision(1, nil)
	forbidden.NoReturn = "a rollback floor"
	for name, same := range map[string]*View{
		"none has converged": view(revision(4, revision(3, nil))), "nothing before": view(revision(2, nil)), "not to be run again": view(revision(2, forbidden)),
	} {
		if got := same.InForce(taken(2)); got != same {
			t.Errorf("%s: %+v", name, got.Deployments["shop"])
		}
	}
}
