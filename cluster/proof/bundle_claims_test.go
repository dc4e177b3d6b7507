package proof

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

// TestRefusedClaimsAreReported checks that an invalid claim fails verification unless a node
// reported that it refused the claim. In that case it causes only a warning.
func TestRefusedClaimsAreReported(t *testing.T) {
	r := newSignedRig(t)
	unsigned := r.History.Commit(r.At.Commit, clustertest.Fleet(t, "evil:1"), "no signature", nil)
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	r.Must(&cluster.AdvanceRevision{Claim: cluster.Claim{Number: 3, From: r.At.Commit, Commit: unsigned}})
	_, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	var failed *VerificationError
	if !errors.As(err, &failed) || failed.Entry != r.Index {
		t.Fatalf("a bad claim: %v", err)
	}
	r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventLeaderMisbehaviour, Node: "node-1", Revision: unsigned, Message: "claim 3 refused"}}})
	r.Push("shop:4") // continues from the last accepted commit
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Claims) != 4 || !strings.Contains(report.Claims[2].Refused, "unsigned") || report.Claims[3].Refused != "" {
		t.Errorf("claims %+v", report.Claims)
	}
	if report.Accepted != r.At.Commit || len(report.Warnings) != 1 || !strings.Contains(report.Warnings[0], "claim 3 refused") {
		t.Errorf("accepted %s, warnings %q", report.Accepted, report.Warnings)
	}
}

// TestClaimsRefusedForTheirTime checks that a claim may continue from the position before a claim
// that a node refused only for its timestamp.
func TestClaimsRefusedForTheirTime(t *testing.T) {
	r := newSignedRig(t)
	at := r.At
	r.Push("shop:3")
	refused := r.At.Commit
	r.At = at
	r.Push("shop:4") // a sibling of the refused commit
	_, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	var failed *VerificationError
	if !errors.As(err, &failed) || failed.Entry != r.Index {
		t.Fatalf("two claims of which one is beside the other: %v", err)
	}
	report := func(message string) {
		r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventLeaderMisbehaviour, Node: "node-1", Revision: refused, Message: message}}})
	}
	report("claim 4 refused (wrong-time): of another claim")
	report("claim 3 refused (unsigned): not for its time")
	if _, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options()); !errors.As(err, &failed) {
		t.Fatalf("refused for what is not so: %v", err)
	}
	report("claim 3 refused (wrong-time): its time is back-dated: by 9 min")
	got, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	if want := "node-1: its time is back-dated: by 9 min"; got.Claims[2].TimeDisputed != want || len(got.Warnings) != 2 || got.Claims[3].Refused != "" || got.Accepted != r.At.Commit {
		t.Errorf("claims %+v, accepted %s", got.Claims, got.Accepted)
	}
}

// TestWrongClockOfOneNode checks that a disputed claim is followed, and that its warning ends once the
// node reports that its own clock was wrong. No other node can withdraw that report.
func TestWrongClockOfOneNode(t *testing.T) {
	r := newSignedRigAt(t, cluster.FormatRelease1) // its events have no typed fields
	r.Push("shop:3")
	report := func(node, message string) {
		r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventLeaderMisbehaviour, Node: node, Revision: r.At.Commit, Message: message}}})
	}
	disputed := func(want bool) {
		t.Helper()
		got, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
		if err != nil || got.Accepted != r.At.Commit || (got.Claims[2].TimeDisputed != "") != want || (len(got.Warnings) > 0) != want {
			t.Errorf("got %+v, want disputed: %t: %v", got, want, err)
		}
	}
	report("node-1", "claim 3 refused (wrong-time): its time is in the future")
	disputed(true)
	report("node-2", "claim 3 was made when it says: the clock was wrong")
	disputed(true)
	report("node-1", "claim 3 was made when it says: the clock was wrong")
	disputed(false)

	r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
	reportTyped := func(timely bool) {
		r.Must(&cluster.RecordEvents{Events: []cluster.Event{{
			Type: cluster.EventLeaderMisbehaviour, Node: "node-1", Revision: r.At.Commit, Message: "other words", Timing: cluster.ClaimTiming{Claim: 3, Timely: timely},
		}}})
	}
	reportTyped(false)
	disputed(true)
	reportTyped(true)
	disputed(false)
}

// TestFalseReportsBesideATrueOne disputes every claim of a history in which the nodes really skipped
// one claim.
func TestFalseReportsBesideATrueOne(t *testing.T) {
	r := newSignedRig(t)
	for i := range 2 * maxTracks {
		r.Push(fmt.Sprint("shop:a", i))
	}
	at := r.At
	r.Push("shop:skipped")
	r.At = at
	r.Push("shop:sibling")
	r.Push("shop:last")
	for _, claim := range r.State.Read().ClaimsAfter(0) {
		r.Must(&cluster.RecordEvents{Events: []cluster.Event{{
			Type: cluster.EventLeaderMisbehaviour, Node: "node-1", Revision: claim.Commit, Message: fmt.Sprintf("claim %d refused (wrong-time): x", claim.Number),
		}}})
	}
	got, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil || got.Accepted != r.At.Commit || slices.ContainsFunc(got.Claims, func(c BundleClaim) bool { return c.Refused != "" }) {
		t.Errorf("got %+v: %v", got, err)
	}
}

// TestBackDatedClaim checks that offline verification rejects a claim that was backdated to before
// its signer's key expired.
func TestBackDatedClaim(t *testing.T) {
	r := newSignedRig(t)
	bob, err := clustertest.SSHLine("bob")
	if err != nil {
		t.Fatal(err)
	}
	until := r.Now.Add(time.Hour)
	files := func(image string) map[string]string {
		f := clustertest.Fleet(t, image)
		f["trust.yaml"] = strings.NewReplacer("version: 1", "version: 2", "rules:", fmt.Sprintf("  bob: {keys: [%q], valid_until: %q}\nrules:", bob, until.Format(time.RFC3339))).Replace(f["trust.yaml"])
		return f
	}
	claim := func(image, by string) {
		tip := r.History.Commit(r.At.Commit, files(image), "use "+image, clustertest.Key(by))
		r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
		r.Claim(tip)
	}
	claim("shop:3", "alice")
	r.Now = until.Add(time.Hour)
	claim("shop:4", "alice")
	r.Now = until.Add(-time.Minute)
	claim("shop:5", "bob")
	_, err = VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err == nil || !strings.Contains(err.Error(), string(signing.ReasonExpired)) {
		t.Errorf("a claim that was dated back: %v", err)
	}
}

// TestBundleOfANewcomer checks that a node can sign a bundle as soon as it is admitted, and not
// before.
func TestBundleOfANewcomer(t *testing.T) {
	r := newSignedRig(t)
	r.signer = r.ca.node(t, "node-2")
	newcomer := clustertest.Node("node-2")
	newcomer.CertificateKey = r.signer.fingerprint()
	const id = "00000000000000aa"
	r.Must(&cluster.PutToken{Token: cluster.Token{ID: id, Kind: cluster.TokenJoin, Hash: [32]byte{1}, ExpiresAt: r.Now.Add(time.Hour), Checkpoint: []byte("c")}})
	if _, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options()); err == nil {
		t.Fatal("the bundle of a node that is no member verifies")
	}
	r.Must(&cluster.AdmitNode{Node: newcomer, Token: id})
	if _, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options()); err != nil {
		t.Error(err)
	}
}

// TestBundleWithAMassDeletion checks that offline verification also applies the prune guard.
func TestBundleWithAMassDeletion(t *testing.T) {
	for format, want := range map[uint32]string{
		cluster.FormatNewest:   "digest", // the removals wait, so the content differs from the claim's
		cluster.FormatRelease1: string(claimcheck.ReasonPrune),
	} {
		r := newSignedRigAt(t, format)
		r.PushFiles(clustertest.Apps(t, 6))
		r.PushFiles(clustertest.Apps(t, 1))
		_, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
		if failed, found := errors.AsType[*VerificationError](err); !found || !strings.Contains(failed.What, want) {
			t.Errorf("format %d: error %v", format, err)
		}
	}
}
