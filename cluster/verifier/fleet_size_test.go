package verifier

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func composeOf(image string) string { return "services:\n  web:\n    image: " + image + "\n" }

func TestFleetOver16MiBNeedsNewRules(t *testing.T) {
	b := newBenchAt(t, cluster.FormatRelease1)
	files := map[string]string{}
	for _, name := range []string{"blog", "shop"} {
		files["deployments/"+name+"/compose.yaml"] = composeOf("web:1")
		for i := range 82 {
			files[fmt.Sprintf("deployments/%s/%d", name, i)] = strings.Repeat("x", 100<<10+4096)
		}
	}
	tip := b.commit(b.alice, files)
	b.load()
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatRelease2})
	e := rig.Must[*Evaluation](t)(b.Evaluate(b.objects, tip, nil))
	if r := e.Verdict.Refusal; r == nil || r.Reason != signing.ReasonTooLarge || e.Moved() {
		t.Fatalf("the rules of release 0.2 accept the claim; the refusal is %+v", r)
	}
	b.apply(b.now, &cluster.SetFormat{Format: cluster.FormatNewest})
	b.claim(tip, nil)
	if view := b.View(); b.image("blog") == "" || b.image("shop") == "" || view.FleetSize().Bytes <= cluster.MaxContentBytes {
		t.Errorf("refusal %+v, size %+v", view.Refusal, view.FleetSize())
	}
}

func TestFullFleetStopsOnlyTheGrowingDeployment(t *testing.T) {
	b := newBench(t)
	b.claim(b.commit(b.alice, map[string]string{
		"deployments/big/compose.yaml": composeOf("big:1"), "deployments/blog/compose.yaml": composeOf("web:1"), "deployments/shop/compose.yaml": composeOf("web:1"),
	}), nil)
	b.View().Deployments["big"].Desired.Size.Files = desired.MaxFleetFiles - 2 // writing that many files would take minutes
	b.claim(b.commit(b.alice, map[string]string{
		"deployments/blog/compose.yaml": composeOf("web:2"), "deployments/shop/compose.yaml": composeOf("web:2"), "deployments/shop/more": "",
	}), nil)
	invalid := b.View().Deployments["shop"].Invalid
	if b.image("blog") != "web:2" || b.image("shop") != "web:1" || invalid == nil || !strings.Contains(invalid.Reason, "100001 files") {
		t.Fatalf("blog runs %s, shop runs %s, invalid: %+v", b.image("blog"), b.image("shop"), invalid)
	}
	b.claim(b.deploy(b.alice, "big", "big:2"), nil)
	if b.image("shop") != "web:2" {
		t.Errorf("shop runs %s after another deployment has shrunk", b.image("shop"))
	}
}

// The leader sends what an evaluation reads. It skips unchanged deployments, unless the state lacks
// their files.
func TestEvaluateReadsUnchangedContentOnlyIfMissing(t *testing.T) {
	b := newBench(t)
	before := b.index
	b.claim(b.deploy(b.alice, "blog", "blog:1"), nil)
	unchanged, tip := b.Record().Position.Units["blog"].Tree, b.deploy(b.alice, "shop", "web:1")
	b.load()
	evaluate := func() (digest [32]byte, read bool) {
		recorder := signing.NewRecorder(b.objects)
		e := rig.Must[*Evaluation](t)(b.Evaluate(recorder, tip, nil))
		for _, id := range recorder.IDs() {
			read = read || id == unchanged
		}
		return e.Digest, read
	}
	warm, read := evaluate()
	if read {
		t.Error("an unchanged deployment was read")
	}
	b.config.State = b.fork(before).state // as after a restore from an older backup
	if cold, read := evaluate(); !read || cold != warm {
		t.Errorf("with an older state: read %t, digest %x, want %x", read, cold, warm)
	}
}
