package cluster

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
)

// TestBundleRules checks that each claim is verified under the rules of the log format at its entry.
func TestBundleRules(t *testing.T) {
	for name, raiseFirst := range map[string]bool{"old claim": false, "new claim that needs the old rules": true} {
		t.Run(name, func(t *testing.T) {
			r := newSignedRig(t)
			files := fleet(t, "shop:3")
			files["trust.yaml"] = strings.Replace(twoPeople(t), "approvals: 2", "approvals: 1", 1)
			files["trust.yaml"] = strings.Replace(files["trust.yaml"], "rules:\n", "rules:\n  - {paths: [cluster.yaml], signers: [bob]}\n", 1)
			r.pushFiles(files)
			if raiseFirst {
				r.must(&SetFormat{Format: FormatRevocation})
			}
			files["cluster.yaml"] = "backup: {targets: {mine: {path: /tmp/elsewhere}}}\n"
			r.pushFiles(files) // signed by root: pending bob's approval under the old rules, approved under the new rules
			r.must(&SetFormat{Format: FormatRevocation})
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
	files := fleet(t, "shop:3")
	r.pushFiles(files)
	files["trust.yaml"] = twoPeople(t)
	r.pushFiles(files)
	r.must(&SetFormat{Format: FormatRevocation})
	tags := []signing.Hash{r.history.tag("approve/shop/1", r.at.Commit, testKey("bob"))}
	r.must(&PutObjects{Objects: r.history.taken()})
	r.claimTags(tags, tags)
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	if last := report.Claims[len(report.Claims)-1]; !slices.Equal(last.Reapproved, []string{"shop"}) {
		t.Errorf("last claim: %+v", last)
	}
}
