package proof

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

// TestBundleRules checks that each claim is verified under the rules of the log format at its entry.
func TestBundleRules(t *testing.T) {
	for name, raiseFirst := range map[string]bool{"old claim": false, "new claim that needs the old rules": true} {
		t.Run(name, func(t *testing.T) {
			r := newSignedRigAt(t, cluster.FormatRelease1)
			files := clustertest.Fleet(t, "shop:3")
			files["trust.yaml"] = strings.Replace(twoPeople(t), "approvals: 2", "approvals: 1", 1)
			files["trust.yaml"] = strings.Replace(files["trust.yaml"], "rules:\n", "rules:\n  - {paths: [cluster.yaml], signers: [bob]}\n", 1)
			r.PushFiles(files)
			oldRules := r.Options()
			if raiseFirst {
				r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
			}
			files["cluster.yaml"] = "backup: {targets: {mine: {path: /tmp/elsewhere}}}\n"
			// A root signer's change waits for bob under the old rules, and is approved under the new rules.
			tip := r.History.Commit(r.At.Commit, files, "change", clustertest.Key("alice"))
			r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
			r.ClaimWith(tip, oldRules)
			r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
			_, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
			var failed *VerificationError
			if errors.As(err, &failed) != raiseFirst {
				t.Errorf("error: %v", err)
			}
		})
	}
}

func TestBundleReportsReapproval(t *testing.T) {
	r := newSignedRig(t)
	files := clustertest.Fleet(t, "shop:3")
	r.PushFiles(files)
	files["trust.yaml"] = twoPeople(t)
	r.PushFiles(files)
	tags := []signing.Hash{r.signedTag("approve/shop/1", r.At.Commit, clustertest.Key("bob"))}
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	r.claimTags(tags, tags)
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	if last := report.Claims[len(report.Claims)-1]; !slices.Equal(last.Reapproved, []string{"shop"}) {
		t.Errorf("last claim: %+v", last)
	}
}
