package signing

import (
	"slices"
	"testing"
)

// TestOnlyPredictAssumesSignatures checks that the objects of a prediction approve nothing in a real verification.
func TestOnlyPredictAssumesSignatures(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{shopFile: "B"})
	b.want("shop=1 shop?")
	from, options := b.last.Position, changeOptions(nil)
	trust, err := from.Trust(b.objects)
	if err != nil {
		t.Fatal(err)
	}
	tag := PlannedTag{Name: "approve/shop/planned", Message: "Approve", Commit: b.tip, Key: trust.signer("bob").Keys[0].Fingerprint}
	p, err := Predict(b.objects, Scenario{From: from, Tip: b.tip, Tags: []PlannedTag{tag}}, options)
	if err != nil || !slices.Contains(p.Verdict.Approved, "shop") || len(p.Verdict.Tags) != 1 {
		t.Fatalf("the prediction is %+v, %v", p, err)
	}
	options.Tags = p.Verdict.Tags
	if v, err := Verify(p.Source, from, b.tip, options); err != nil || len(v.Approved)+len(v.Tags) > 0 {
		t.Errorf("the verdict with an unsigned tag is %+v, %v", v, err)
	}
}
