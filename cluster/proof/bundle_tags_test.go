package proof

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

// signedTag creates a signed tag for a commit.
func (r *signedRig) signedTag(name string, of signing.Hash, key ed25519.PrivateKey, trailers ...string) signing.Hash {
	r.T.Helper()
	payload := fmt.Sprintf("object %s\ntype commit\ntag %s\ntagger B <b@example.com> 1767225600 +0000\n\napprove\n", of, name)
	for _, trailer := range trailers {
		payload += trailer + "\n"
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		r.T.Fatal(err)
	}
	signature, err := sshsig.Sign(strings.NewReader(payload), signer, sshsig.HashSHA512, "git")
	if err != nil {
		r.T.Fatal(err)
	}
	armor := "-----BEGIN SSH SIGNATURE-----\n"
	for line := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString(signature.Marshal())), 70) {
		armor += string(line) + "\n"
	}
	return r.History.Add(signing.TagObject, []byte(payload+armor+"-----END SSH SIGNATURE-----\n"))
}

// twoPeople returns a trust policy that requires approvals from both alice and bob.
func twoPeople(t *testing.T) string {
	t.Helper()
	bob, err := clustertest.SSHLine("bob")
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer("version: 1", "version: 2", "signers:\n", fmt.Sprintf("signers:\n  bob: {keys: [%q]}\n", bob),
		"approvals: 1", "approvals: 2").Replace(clustertest.TrustFile(t))
}

// approvedRig returns a cluster with a pending change by alice, and bob's approval tag for it. The
// tag is stored but not claimed yet.
func approvedRig(t *testing.T) (r *signedRig, tag signing.Hash) {
	t.Helper()
	r = newSignedRig(t)
	files := clustertest.Fleet(t, "shop:3")
	files["trust.yaml"] = twoPeople(t)
	r.PushFiles(files)
	files["deployments/shop/compose.yaml"] = "services:\n  api:\n    image: shop:4\n"
	r.PushFiles(files)
	if !waits(r.At, "shop") {
		t.Fatalf("the change does not wait: %+v", r.At.Units["shop"])
	}
	tag = r.signedTag("approve/shop/1", r.At.Commit, clustertest.Key("bob"))
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	return r, tag
}

func waits(p signing.Position, unit string) bool { return len(p.Units[unit].Vouched) > 0 }

// claimTags claims the accepted commit again. The claim lists the tags in named, but its digest is
// computed with the tags in judged.
func (r *signedRig) claimTags(named, judged []signing.Hash) {
	r.T.Helper()
	verdict, err := signing.Verify(r.Objects, r.At, r.At.Commit, r.Options(judged...))
	if err != nil {
		r.T.Fatal(err)
	}
	digest, err := cluster.ContentDigest(r.Objects, verdict.Position)
	if err != nil {
		r.T.Fatal(err)
	}
	last, _ := r.State.Read().LastClaim()
	r.Must(&cluster.AdvanceRevision{Claim: cluster.Claim{
		Number: last.Number + 1, From: r.At.Commit, Commit: r.At.Commit, Digest: digest, Tags: named,
	}})
	r.At = verdict.Position
}

// TestBundleWithTags checks that an approval tag can be verified from the bundle alone, and appears
// in the report.
func TestBundleWithTags(t *testing.T) {
	r, tag := approvedRig(t)
	ignored := r.signedTag("approve/blog/1", r.At.Commit, clustertest.Key("alice"))
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	r.claimTags([]signing.Hash{ignored, tag}, []signing.Hash{tag})
	if waits(r.At, "shop") {
		t.Fatalf("the change still waits: %+v", r.At.Units["shop"])
	}
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	last := report.Claims[len(report.Claims)-1]
	want := []BundleTag{{ID: ignored, Name: "approve/blog/1"}, {ID: tag, Name: "approve/shop/1", Signer: "bob"}}
	if diff := cmp.Diff(want, last.Tags); diff != "" {
		t.Errorf("tags (-want +got):\n%s", diff)
	}
}

// After the claim of a withdrawal, the proof refuses a claim that relies on the withdrawn approval.
func TestBundleWithAWithdrawnApproval(t *testing.T) {
	r, approval := approvedRig(t)
	before := r.At
	withdrawal := r.signedTag("approve/_withdraw/1", r.At.Commit, clustertest.Key("bob"), "Withdraws: approve/shop/1")
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	r.claimTags([]signing.Hash{withdrawal}, []signing.Hash{withdrawal})
	if _, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options()); err != nil {
		t.Fatal(err)
	}
	r.At = before
	r.claimTags([]signing.Hash{approval}, []signing.Hash{approval})
	if _, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options()); err == nil {
		t.Error("the proof counts the withdrawn approval")
	}
}

// TestBundleNamesApproverOfUnsignedCommit covers a claim whose only signature is on a tag.
func TestBundleNamesApproverOfUnsignedCommit(t *testing.T) {
	r := newSignedRig(t)
	claim := func(commit signing.Hash, tags ...signing.Hash) {
		r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
		r.ClaimWith(commit, r.Options(tags...))
	}
	files := clustertest.Fleet(t, "shop:3")
	files["trust.yaml"] = strings.Replace(files["trust.yaml"], "version: 1", "version: 2\nunsigned_commits: wait", 1)
	claim(r.History.Commit(r.At.Commit, files, "wait", clustertest.Key("alice")))
	files["deployments/shop/compose.yaml"] = "services:\n  api:\n    image: shop:4\n"
	unsigned := r.History.Commit(r.At.Commit, files, "change", nil)
	claim(unsigned, r.signedTag("approve/shop/1", unsigned, clustertest.Key("alice")))
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	if last := report.Claims[len(report.Claims)-1]; len(last.Signers) > 0 || last.Tags[0].Signer != "alice" {
		t.Errorf("got %+v, want only alice's tag", last)
	}
}

// TestBundleWithoutItsTag checks that a claim whose digest depends on an approval tag fails
// verification if it lists no tag or the wrong tag.
func TestBundleWithoutItsTag(t *testing.T) {
	for name, names := range map[string]func(r *signedRig) []signing.Hash{
		"none": func(*signedRig) []signing.Hash { return nil },
		"alice's": func(r *signedRig) []signing.Hash {
			own := r.signedTag("approve/shop/2", r.At.Commit, clustertest.Key("alice"))
			r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
			return []signing.Hash{own}
		},
		"of another deployment": func(r *signedRig) []signing.Hash {
			other := r.signedTag("approve/blog/1", r.At.Commit, clustertest.Key("bob"))
			r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
			return []signing.Hash{other}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, tag := approvedRig(t)
			r.claimTags(names(r), []signing.Hash{tag})
			_, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
			var failed *VerificationError
			if !errors.As(err, &failed) || !strings.Contains(failed.What, "digest") {
				t.Errorf("error %v", err)
			}
		})
	}
}

// TestBundleAfterAWrongClock covers a claim with an approval tag that one node refused because its
// own clock was wrong. Later claims do not list the tag again, but must still verify.
func TestBundleAfterAWrongClock(t *testing.T) {
	r, tag := approvedRig(t)
	r.claimTags([]signing.Hash{tag}, []signing.Hash{tag})
	last, _ := r.State.Read().LastClaim()
	r.Must(&cluster.RecordEvents{Events: []cluster.Event{{
		Type: cluster.EventLeaderMisbehaviour, Node: "node-1", Revision: r.At.Commit,
		Message: fmt.Sprintf("claim %d refused (wrong-time): its time is back-dated: by 10 min", last.Number),
	}}})
	files := clustertest.Fleet(t, "shop:4")
	files["trust.yaml"] = twoPeople(t)
	files["README.md"] = "nothing that needs an approval"
	r.PushFiles(files)
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	if report.Accepted != r.At.Commit {
		t.Errorf("accepted %s, the cluster is at %s", report.Accepted, r.At.Commit)
	}
}
