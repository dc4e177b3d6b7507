package proof

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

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
