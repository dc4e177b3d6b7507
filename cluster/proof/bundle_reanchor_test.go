package proof

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

// TestBundleAfterOperatorsMovedThePin checks that a claim after a manual reanchor verifies only if
// the caller lists the new anchor in BundleOptions.Reanchors.
func TestBundleAfterOperatorsMovedThePin(t *testing.T) {
	r := newSignedRig(t)
	anchor := r.History.Commit(signing.Hash{}, clustertest.Fleet(t, "shop:9"), "another history", clustertest.Key("alice"))
	tip := r.History.Commit(anchor, clustertest.Fleet(t, "shop:10"), "go on", clustertest.Key("alice"))
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	at, _, err := signing.Reanchor(r.Objects, r.At, anchor)
	if err != nil {
		t.Fatal(err)
	}
	r.At = at
	r.Claim(tip)

	verify := func(opts BundleOptions) (*BundleReport, string) {
		report, err := VerifyBundle(bytes.NewReader(r.bundle()), opts)
		var failed *VerificationError
		if err != nil && !errors.As(err, &failed) {
			t.Fatal(err)
		}
		if failed != nil {
			return nil, failed.What
		}
		return report, ""
	}
	if _, problem := verify(r.options()); !strings.Contains(problem, "rewritten") {
		t.Errorf("without a word of any operator: %q", problem)
	}
	r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventReanchored, Node: "node-1", Revision: anchor, Message: "moved"}}})
	if _, problem := verify(r.options()); !strings.Contains(problem, "rewritten") || !strings.Contains(problem, "--reanchor") {
		t.Errorf("without trust in it: %q", problem)
	}
	opts := r.options()
	opts.Reanchors = []signing.Hash{{1}}
	if _, problem := verify(opts); problem == "" {
		t.Error("another commit will do")
	}
	opts.Reanchors = append(opts.Reanchors, anchor)
	report, problem := verify(opts)
	if problem != "" {
		t.Fatal(problem)
	}
	last := report.Claims[len(report.Claims)-1]
	if report.Accepted != tip || !last.Reanchored || len(report.Warnings) != 1 || !strings.Contains(report.Warnings[0], anchor.String()) {
		t.Errorf("accepted %s, claim %+v, warnings %q", report.Accepted, last, report.Warnings)
	}
}
