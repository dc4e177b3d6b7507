package proof

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

// TestWhatAMemberCanForge modifies a bundle at random and signs it again with a member's key. The
// bundle must either fail verification, or report only properly signed commits as accepted. The
// rest of a bundle depends on trust in that member; see docs/reference/trust-model.md.
func TestWhatAMemberCanForge(t *testing.T) {
	r := newSignedRig(t)
	signed := []signing.Hash{r.State.Read().Meta().Anchor}
	for _, image := range []string{"shop:3", "shop:4", "shop:5"} {
		r.Push(image)
	}
	for _, claim := range r.State.Read().ClaimsAfter(0) {
		signed = append(signed, claim.Commit)
	}
	commits := append(slices.Clone(signed),
		r.History.Commit(r.At.Commit, clustertest.Fleet(t, "evil:1"), "no signature", nil),
		r.History.Commit(r.At.Commit, clustertest.Fleet(t, "evil:2"), "by mallory", clustertest.Key("mallory")),
		signing.Hash{7})
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	bundle := r.bundle()
	last := len(parts(t, bundle))
	accepted := 0
	rapid.Check(t, func(rt *rapid.T) {
		forged := bundle
		for range rapid.IntRange(1, 3).Draw(rt, "changes") {
			forged = forge(t, forged, r.signer, anyChange(t, rt, last, commits))
		}
		report, err := VerifyBundle(bytes.NewReader(forged), r.options())
		if err != nil {
			if _, ok := errors.AsType[*VerificationError](err); !ok {
				rt.Fatalf("no verdict: %v", err)
			}
			return
		}
		accepted++
		if !slices.Contains(signed, report.Accepted) {
			rt.Errorf("accepted %s, which nobody signed", report.Accepted)
		}
		for _, claim := range report.Claims {
			if claim.Refused == "" && (!slices.Contains(signed, claim.Commit) || claim.Commits > 0 && !slices.Equal(claim.Signers, []string{"alice"})) {
				rt.Errorf("claim %d of %s by %q", claim.Number, claim.Commit, claim.Signers)
			}
		}
	})
	if accepted == 0 {
		t.Error("every forgery was refused: the test shows nothing of what is accepted")
	}
}

// anyChange returns a random change to one record. The record remains decodable.
func anyChange(t *testing.T, rt *rapid.T, last int, commits []signing.Hash) func(bundlePart) []bundlePart {
	n, way := rapid.IntRange(1, last).Draw(rt, "record"), rapid.IntRange(0, 7).Draw(rt, "way")
	commit := rapid.SampledFrom(commits).Draw(rt, "commit")
	number := rapid.Uint64Range(0, 30).Draw(rt, "number")
	var held []bundlePart // a record to emit after the next record
	return func(p bundlePart) []bundlePart {
		n--
		if n != 0 {
			all := append([]bundlePart{p}, held...)
			held = nil
			return all
		}
		switch way {
		case 0:
			return nil
		case 1:
			return []bundlePart{p, p}
		case 2:
			held = []bundlePart{p}
			return nil
		}
		if p.kind != bundleAudit {
			return keep(p)
		}
		return changeEntry(t, p, func(e *cluster.AuditEntry, entry *cluster.Entry) {
			switch way {
			case 3:
				e.Index = number
			case 4:
				e.Outcome = map[bool]string{true: "", false: "refused"}[e.Outcome != ""]
			case 5:
				moved := time.Duration(int64(number)-15) * time.Hour
				entry.Time, e.Time = entry.Time.Add(moved), e.Time.Add(moved)
			case 6: // forge a report that a node refused a claim
				entry.Command = &cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventLeaderMisbehaviour, Node: "node-1", Revision: commit, Message: "claim 2 refused (wrong-time): x"}}}
			default:
				if a, ok := entry.Command.(*cluster.AdvanceRevision); ok {
					a.Claim.Commit = commit
				}
			}
		})
	}
}
