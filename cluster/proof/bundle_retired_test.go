package proof

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

func TestBundleWithRetiredEvidence(t *testing.T) {
	r := retiringRig(t)
	r.Retire(2)
	clear(r.History.Made) // the next push stores retired objects again
	r.Push("shop:4")
	r.Push("shop:20")
	r.Retire(1)
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil || len(report.Claims) != 14 || report.Accepted != r.At.Commit || len(report.Warnings) > 0 {
		t.Fatalf("report %+v, error %v", report, err)
	}
}

func TestMissingSegmentIsNotAMissingObject(t *testing.T) {
	r := retiringRig(t)
	first, _ := r.State.Read().Claim(1)
	r.Retire(2)
	joined := clustertest.NewRig(t)
	if err := joined.State.Load(bytes.NewReader(clustertest.Saved(t, r.State))); err != nil {
		t.Fatal(err)
	}
	s := joined.State.Read()
	_, objectErr := s.Evidence().Object(first.Commit)
	_, claimErr := s.Evidence().Claim(1)
	_, lookupErr := s.HadCommit(first.Commit)
	for _, err := range []error{objectErr, claimErr, lookupErr, WriteBundle(new(bytes.Buffer), s, r.signer)} {
		if !errors.Is(err, cluster.ErrSegmentMissing) || errors.Is(err, signing.ErrNotFound) {
			t.Errorf("error %v", err)
		}
	}
	// An object is deleted only if a local segment has it.
	commit, _ := r.State.Read().Evidence().Object(first.Commit)
	err := errors.Join(s.KeepObjects([]cluster.StoredObject{{ID: first.Commit, Object: commit}}), s.DeleteRetired(map[signing.Hash]bool{first.Commit: true}))
	if kept, _ := joined.Objects.Has(first.Commit); !kept || !errors.Is(err, cluster.ErrSegmentMissing) {
		t.Errorf("kept: %t, error %v", kept, err)
	}
}

// TestOutcomesAcrossUpgrade replays a log with refusals before and after FormatRelease3.
func TestOutcomesAcrossUpgrade(t *testing.T) {
	r := newSignedRigAt(t, cluster.FormatRelease1)
	r.Apply(&cluster.RecordEvents{})
	r.Must(&cluster.SetFormat{Format: cluster.FormatRelease3})
	r.Apply(&cluster.RecordEvents{})
	var outcomes []string
	for entry, err := range r.State.Read().AuditEntries(false) {
		if err != nil {
			t.Fatal(err)
		}
		if entry.Outcome != "" {
			outcomes = append(outcomes, entry.Outcome)
		}
	}
	if want := []string{"invalid: no events", "invalid"}; !slices.Equal(outcomes, want) {
		t.Errorf("got the outcomes %q, want %q", outcomes, want)
	}
	if _, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options()); err != nil {
		t.Error(err)
	}
}
