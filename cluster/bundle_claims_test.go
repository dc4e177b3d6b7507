package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// TestRefusedClaimsAreReported checks that an invalid claim fails verification unless a node
// reported that it refused the claim. In that case it causes only a warning.
func TestRefusedClaimsAreReported(t *testing.T) {
	r := newSignedRig(t)
	unsigned := r.history.commit(r.at.Commit, fleet(t, "evil:1"), "no signature", nil)
	r.must(&PutObjects{Objects: r.history.taken()})
	r.must(&AdvanceRevision{Claim: Claim{Number: 3, From: r.at.Commit, Commit: unsigned}})
	_, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	var failed *VerificationError
	if !errors.As(err, &failed) || failed.Entry != r.index {
		t.Fatalf("a bad claim: %v", err)
	}
	r.must(&RecordEvents{Events: []Event{{Type: EventLeaderMisbehaviour, Node: "node-1", Revision: unsigned, Message: "claim 3 refused"}}})
	r.push("shop:4") // continues from the last accepted commit
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Claims) != 4 || !strings.Contains(report.Claims[2].Refused, "unsigned") || report.Claims[3].Refused != "" {
		t.Errorf("claims %+v", report.Claims)
	}
	if report.Accepted != r.at.Commit || len(report.Warnings) != 1 || !strings.Contains(report.Warnings[0], "claim 3 refused") {
		t.Errorf("accepted %s, warnings %q", report.Accepted, report.Warnings)
	}
}

// TestClaimsRefusedForTheirTime checks that a claim may continue from the position before a claim
// that a node refused only for its timestamp.
func TestClaimsRefusedForTheirTime(t *testing.T) {
	r := newSignedRig(t)
	at := r.at
	r.push("shop:3")
	refused := r.at.Commit
	r.at = at
	r.push("shop:4") // a sibling of the refused commit
	_, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	var failed *VerificationError
	if !errors.As(err, &failed) || failed.Entry != r.index {
		t.Fatalf("two claims of which one is beside the other: %v", err)
	}
	report := func(message string) {
		r.must(&RecordEvents{Events: []Event{{Type: EventLeaderMisbehaviour, Node: "node-1", Revision: refused, Message: message}}})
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
	if want := "node-1: its time is back-dated: by 9 min"; got.Claims[2].TimeDisputed != want || len(got.Warnings) != 2 || got.Claims[3].Refused != "" || got.Accepted != r.at.Commit {
		t.Errorf("claims %+v, accepted %s", got.Claims, got.Accepted)
	}
}

// TestWrongClockOfOneNode checks that a disputed claim is followed, and that its warning ends once the
// node reports that its own clock was wrong. No other node can withdraw that report.
func TestWrongClockOfOneNode(t *testing.T) {
	r := newSignedRig(t)
	r.push("shop:3")
	report := func(node, message string) {
		r.must(&RecordEvents{Events: []Event{{Type: EventLeaderMisbehaviour, Node: node, Revision: r.at.Commit, Message: message}}})
	}
	disputed := func(want bool) {
		t.Helper()
		got, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
		if err != nil || got.Accepted != r.at.Commit || (got.Claims[2].TimeDisputed != "") != want || (len(got.Warnings) > 0) != want {
			t.Errorf("got %+v, want disputed: %t: %v", got, want, err)
		}
	}
	report("node-1", "claim 3 refused (wrong-time): its time is in the future")
	disputed(true)
	report("node-2", "claim 3 was made when it says: the clock was wrong")
	disputed(true)
	report("node-1", "claim 3 was made when it says: the clock was wrong")
	disputed(false)

	r.must(&SetFormat{Format: FormatTypedReasons})
	reportTyped := func(timely bool) {
		r.must(&RecordEvents{Events: []Event{{
			Type: EventLeaderMisbehaviour, Node: "node-1", Revision: r.at.Commit, Message: "other words", Timing: ClaimTiming{Claim: 3, Timely: timely},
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
		r.push(fmt.Sprint("shop:a", i))
	}
	at := r.at
	r.push("shop:skipped")
	r.at = at
	r.push("shop:sibling")
	r.push("shop:last")
	for _, claim := range r.state.Read().ClaimsAfter(0) {
		r.must(&RecordEvents{Events: []Event{{
			Type: EventLeaderMisbehaviour, Node: "node-1", Revision: claim.Commit, Message: fmt.Sprintf("claim %d refused (wrong-time): x", claim.Number),
		}}})
	}
	got, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil || got.Accepted != r.at.Commit || slices.ContainsFunc(got.Claims, func(c BundleClaim) bool { return c.Refused != "" }) {
		t.Errorf("got %+v: %v", got, err)
	}
}

// TestBackDatedClaim checks that offline verification rejects a claim that was backdated to before
// its signer's key expired.
func TestBackDatedClaim(t *testing.T) {
	r := newSignedRig(t)
	bob, err := sshLine("bob")
	if err != nil {
		t.Fatal(err)
	}
	until := r.now.Add(time.Hour)
	files := func(image string) map[string]string {
		f := fleet(t, image)
		f["trust.yaml"] = strings.NewReplacer("version: 1", "version: 2", "rules:", fmt.Sprintf("  bob: {keys: [%q], valid_until: %q}\nrules:", bob, until.Format(time.RFC3339))).Replace(f["trust.yaml"])
		return f
	}
	claim := func(image, by string) {
		tip := r.history.commit(r.at.Commit, files(image), "use "+image, testKey(by))
		r.must(&PutObjects{Objects: r.history.taken()})
		r.claim(tip)
	}
	claim("shop:3", "alice")
	r.now = until.Add(time.Hour)
	claim("shop:4", "alice")
	r.now = until.Add(-time.Minute)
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
	newcomer := testNode("node-2")
	newcomer.CertificateKey = r.signer.fingerprint()
	const id = "00000000000000aa"
	r.must(&PutToken{Token: Token{ID: id, Kind: TokenJoin, Hash: [32]byte{1}, ExpiresAt: r.now.Add(time.Hour), Checkpoint: []byte("c")}})
	if _, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options()); err == nil {
		t.Fatal("the bundle of a node that is no member verifies")
	}
	r.must(&AdmitNode{Node: newcomer, Token: id})
	if _, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options()); err != nil {
		t.Error(err)
	}
}
