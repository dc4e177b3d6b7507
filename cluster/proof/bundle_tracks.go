package proof

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// claimTrack is a verification state that the cluster may have been in. The first track follows every
// valid claim. If a node disputes a claim's time, the nodes may or may not have skipped that claim, so
// a further track skips it. The further tracks matter only for a claim that is invalid on the first
// track. A report therefore cannot hide a valid claim, or make a valid history fail.
type claimTrack struct {
	at   signing.Position
	last time.Time // the time at which the last valid claim was verified
	// skippedTags holds the approval tags of the claims that were skipped since the last valid claim.
	skippedTags []signing.Hash
}

// maxTracks limits the work that reports can cause.
const maxTracks = 8

// trackResult is the result of verifying a claim on one track. It is zero if that was not needed.
type trackResult struct {
	verdict *signing.Verdict
	problem string
}

func (r trackResult) isValid() bool { return r.verdict != nil }

// dated returns the claim with the time to verify it at. That is never earlier than the previous valid
// claim, or a backdated claim could use an expired key.
func (t *claimTrack) dated(claim cluster.Claim) cluster.Claim {
	if claim.Time.Before(t.last) {
		claim.Time = t.last
	}
	return claim
}

// checkTracks verifies a claim on each track. For a disputed claim it stops at the first success,
// because every track also skips that claim.
func (v *bundleVerifier) checkTracks(claim cluster.Claim, disputed bool) []trackResult {
	results := make([]trackResult, len(v.tracks))
	for i := range v.tracks {
		track, r := &v.tracks[i], &results[i]
		dated := track.dated(claim)
		if r.verdict, r.problem = v.checkClaim(track.at, dated); !r.isValid() && len(track.skippedTags) > 0 {
			// The proposer may have accepted a skipped claim, and then does not repeat its tags.
			dated.Tags = slices.Concat(track.skippedTags, claim.Tags)
			r.verdict, _ = v.checkClaim(track.at, dated)
		}
		if disputed && r.isValid() {
			break
		}
	}
	return results
}

// advanceTracks returns the tracks after a claim: first those that follow the claim, then those that
// skip it. A track skips a disputed claim, and an invalid claim that a node refused.
func advanceTracks(tracks []claimTrack, results []trackResult, claim cluster.Claim, disputed, refused bool) []claimTrack {
	var next []claimTrack
	add := func(track claimTrack) {
		if !slices.ContainsFunc(next, func(t claimTrack) bool { return reflect.DeepEqual(t, track) }) {
			next = append(next, track)
		}
	}
	for i := range tracks {
		if results[i].isValid() {
			add(claimTrack{at: results[i].verdict.Position, last: tracks[i].dated(claim).Time})
		}
	}
	for i, track := range tracks {
		if disputed || refused && !results[i].isValid() {
			if len(track.skippedTags) < cluster.MaxClaimTags {
				track.skippedTags = slices.Concat(track.skippedTags, claim.Tags)
			}
			add(track)
		}
	}
	if len(next) > maxTracks { // keep the last track, which skips every disputed claim
		next = slices.Delete(next, maxTracks-1, len(next)-1)
	}
	return next
}

// recordReanchor records that an operator manually reanchored a node, that is, made it trust a
// commit of a rewritten git history.
func (v *bundleVerifier) recordReanchor(event cluster.Event) {
	if v.moved[event.Revision] == nil {
		v.moved[event.Revision] = new(cluster.NameSet)
	}
	v.moved[event.Revision].Add(event.Node)
}

// checkFromReanchor retries a claim that failed verification, starting from each commit to which an
// operator reanchored a node. No signature covers a manual reanchor. If the caller set
// BundleOptions.Anchor, the commit is therefore trusted only if it is listed in
// BundleOptions.Reanchors.
//
// The verdict is nil if the claim is invalid from every such commit. If the claim is valid from a
// commit that is not trusted, the second result explains the problem.
func (v *bundleVerifier) checkFromReanchor(at signing.Position, claim cluster.Claim, problem string) (verdict *signing.Verdict, untrusted string) {
	byID := func(a, b signing.Hash) int { return bytes.Compare(a[:], b[:]) }
	for _, to := range slices.SortedFunc(maps.Keys(v.moved), byID) {
		position, _, err := signing.Reanchor(v.objects, at, to)
		if err != nil {
			continue
		}
		verdict, elsewhere := v.checkClaim(position, claim)
		if elsewhere != "" {
			continue
		}
		nodes := v.moved[to].Join()
		if v.opts.Anchor != nil && !slices.Contains(v.opts.Reanchors, to) {
			return nil, fmt.Sprintf("%s; an operator re-anchored node %s at commit %s, and the claim is valid from there: if you trust that commit, pass it with --reanchor",
				problem, nodes, to)
		}
		v.warn("claim %d is verified from commit %s, at which an operator re-anchored node %s: no signature links that commit to the earlier history",
			claim.Number, to, nodes)
		return verdict, ""
	}
	return nil, ""
}
