package verifier

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/signing/gitobject"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// overBudget returns the files of a shop that exceeds the read budget, but compiles quickly without
// it.
func overBudget(image string) map[string]string {
	aliases := "x-t: &t " + strings.Repeat("x", 50<<10) + "\nx-l: [" + strings.Repeat("*t,", 1000) + "]\n"
	return map[string]string{"deployments/shop/compose.yaml": aliases + composeOf(image)}
}

func TestBudgetSparesRunningRevisions(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	b.claim(b.commit(b.alice, overBudget("web:1")), nil)
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatRelease4})
	b.open()
	b.claim(b.commit(b.alice, overBudget("web:2")), nil)
	if shop := b.View().Deployments["shop"]; b.image("shop") != "web:1" || shop.Invalid == nil || !strings.Contains(shop.Invalid.Reason, "budget") {
		t.Errorf("shop runs %q, and its problem is %+v", b.image("shop"), shop.Invalid)
	}
}

func TestLaterCommitsDoNotCompileABrokenRevisionAgain(t *testing.T) {
	b := newBench(t)
	b.claim(b.commit(b.alice, overBudget("web:1")), nil)
	tip := b.deploy(b.alice, "blog", "blog:1")
	b.load()
	recorder := signing.NewRecorder(b.objects)
	e := rig.Must[*Evaluation](t)(b.Evaluate(recorder, tip, nil))
	if e.Units["shop"].Invalid == nil || e.Units["blog"].Active == nil {
		t.Fatalf("units %+v", e.Units)
	}
	if slices.ContainsFunc(recorder.Reads(), func(r gitobject.Read) bool { return r.Size > 50<<10 }) {
		t.Error("the compose file of shop was read again")
	}
}

func TestHalfwayTriesOnlyRecentRevisions(t *testing.T) {
	b := newBench(t)
	valid := b.deploy(b.alice, "shop", "web:1")
	for broken := 1; broken <= maxHalfwayRevisions+1; broken++ {
		tip := b.deploy(b.alice, "shop", strings.Repeat("INVALID", broken))
		if broken < maxHalfwayRevisions {
			continue
		}
		b.load()
		half, err := rig.Must[*Evaluation](t)(b.Evaluate(b.objects, tip, nil)).Halfway(b.objects)
		if err != nil || (half == valid) != (broken == maxHalfwayRevisions) {
			t.Errorf("after %d broken revisions: commit %s, error %v", broken, half, err)
		}
	}
}

func TestLaterCommitsDoNotCompileAConflictingRevisionAgain(t *testing.T) {
	b := newBench(t)
	const route = "routes: [{domain: a.example.com, service: web, port: 80}]\n"
	b.claim(b.commit(b.alice, map[string]string{"deployments/shop/compose.yaml": composeOf("web:1"), "deployments/shop/jaco.yaml": route}), nil)
	b.claim(b.commit(b.alice, map[string]string{
		"deployments/test/compose.yaml": composeOf("web:1"), "deployments/test/jaco.yaml": route,
		"deployments/test/.env": "#" + strings.Repeat("x", 51<<10), // only the compiler reads this file
	}), nil)
	tip := b.commit(b.alice, map[string]string{"deployments/shop/jaco.yaml": "routes: []\n"})
	b.load()
	recorder := signing.NewRecorder(b.objects)
	if b.View().Deployments["test"].Invalid == nil {
		t.Fatal("two deployments have the same route")
	}
	if e := rig.Must[*Evaluation](t)(b.Evaluate(recorder, tip, nil)); e.Units["test"].Active == nil {
		t.Fatalf("the route was released, but test is %+v", e.Units["test"].Invalid)
	}
	if slices.ContainsFunc(recorder.Reads(), func(r gitobject.Read) bool { return r.Size > 50<<10 }) {
		t.Error("the .env file of test was read again")
	}
}
