package review

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TestSignersChangeWholeAndByItem checks both forms, because released scripts read each of them.
func TestSignersChangeWholeAndByItem(t *testing.T) {
	objects := cluster.NewMemoryObjects()
	version := func(text string) signing.FileVersion {
		object := clustertest.Object(signing.BlobObject, text)
		if err := objects.Put([]cluster.StoredObject{object}); err != nil {
			t.Fatal(err)
		}
		return signing.FileVersion{Content: object.ID, Mode: signing.ModeFile}
	}
	var r Review
	_, err := r.addSettings(objects, signing.FileChange{
		Path: "trust.yaml",
		Old:  version("rules: [{paths: [a], signers: [alice, bob]}]"),
		New:  version("rules: [{paths: [b], signers: [alice]}]"),
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []Change{
		{FieldChange: desired.FieldChange{Field: "rules.0.paths.0", Old: "a", New: "b", Private: true}, IsInDiff: true},
		{
			FieldChange: desired.FieldChange{Field: "rules.0.signers", Old: "alice, bob", New: "alice", Private: true},
			IsInDiff:    true,
		},
		{
			FieldChange: desired.FieldChange{Field: "rules.0.signers.1", Old: "bob", Private: true},
			IsInDiff:    true,
			Redundant:   true,
		},
	}
	if diff := cmp.Diff(want, r.Changes); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
}
