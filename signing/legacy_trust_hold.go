package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// trustHold tracks a trust change until it reaches the root threshold of both the old and the new
// policy. Verification continues under the new policy, because later commits may carry the
// approvals. If verification ends without enough approvals, the state is rolled back to before the
// change.
//
// The accepted commit therefore never lies between a trust change and its last approval, and every
// node that verifies the same range gets the same result.
type trustHold struct {
	commit    Hash
	old, next *Trust
	paths     []string
	segment   map[Hash]bool       // the trust change and the mainline commits after it
	byOld     map[string]bool     // approvers who are root signers in the old policy
	byNew     map[string]bool     // approvers who are root signers in the new policy
	counted   map[countedTag]bool // the approval tags that counted
	saved     *rangeVerifier      // the state before the change
}

// holdTrustChange starts tracking the step's trust change.
func (rv *rangeVerifier) holdTrustChange(s *legacyStep) {
	rv.trustHold = &trustHold{
		commit: s.commit.ID, old: rv.trust, next: s.trust,
		segment: make(map[Hash]bool), byOld: make(map[string]bool), byNew: make(map[string]bool),
		counted: make(map[countedTag]bool), saved: rv.save(),
	}
	if changed, err := rv.history.changes([]surface{s.surface, rv.surface}, same); err == nil {
		for _, c := range changed {
			rv.trustHold.paths = append(rv.trustHold.paths, c.path)
		}
	}
}

// collectTrustApprovals collects approvals for the trust change in rv.trustHold, from the step's
// mainline commit and from the tags on that commit. It clears rv.trustHold once the root thresholds
// of the old and the new policy are met. It returns a refusal if the thresholds are not met within
// Options.MaxStep further commits.
func (rv *rangeVerifier) collectTrustApprovals(s *legacyStep) error {
	h := rv.trustHold
	if h == nil {
		return nil
	}
	c := s.commit
	h.segment[c.ID] = true
	if c.ID == h.commit || h.approvedBy(c) {
		h.add(rv, c.Payload, c.Signature)
	}
	offers, err := rv.tags.of(rv.history, TrustUnit)
	if err != nil {
		return err
	}
	if !s.commits[len(s.commits)-1].Proposal {
		offers = slices.Concat(offers, mergeTags(c, rv.rules.readsLists))
	}
	for _, o := range offers {
		namesChange := o.tag.Object == c.ID || o.mergetag && h.segment[o.tag.Object]
		if o.scope != TrustUnit || !namesChange {
			continue
		}
		added := h.add(rv, o.tag.Payload, o.tag.Signature)
		if added && !o.mergetag {
			h.counted[countedTag{o.id, o.scope}] = true
		}
	}
	switch {
	case len(h.byOld) >= h.old.RootThreshold && len(h.byNew) >= h.next.RootThreshold:
		maps.Copy(rv.counted, h.counted)
		rv.trustHold = nil
	case len(h.segment) > rv.opts.MaxStep:
		return refuse(ReasonTrustPending, "the change to the trust policy was not approved within %d commits", rv.opts.MaxStep)
	}
	return nil
}

// approvedBy reports whether c has an Approves trailer for the trust change. The trailer may name
// the trust change or any mainline commit between it and c, because all of those commits have the
// same policy.
func (h *trustHold) approvedBy(c *Commit) bool {
	return slices.ContainsFunc(trailerApprovals(c, Approval{}, maxStepApprovals), func(found trailerApproval) bool {
		return found.unit == TrustUnit && found.named != c.ID && h.segment[found.named]
	})
}

// add verifies a signature under the old and the new policy, and counts the signature for each
// policy in which it belongs to a root signer. It reports whether either policy gained an approver.
func (h *trustHold) add(rv *rangeVerifier, payload, signature []byte) bool {
	added := false
	for _, by := range []struct {
		trust *Trust
		have  map[string]bool
	}{{h.old, h.byOld}, {h.next, h.byNew}} {
		who, err := by.trust.signature(payload, signature, rv.opts.Now)
		if err == nil && by.trust.isRoot(who.Signer) && !by.have[who.Signer] {
			by.have[who.Signer], added = true, true
		}
	}
	return added
}

// rollBackTrustChange restores the state from before the unapproved trust change, and returns a
// refusal that describes the missing approvals.
func (rv *rangeVerifier) rollBackTrustChange() error {
	h := rv.trustHold
	rv.restore(h.saved)
	rv.awaits = h
	return &refusalError{commit: h.commit, reason: ReasonTrustPending, detail: h.pending(rv).Reason}
}

// pending describes the approvals that the trust change still needs.
func (h *trustHold) pending(rv *rangeVerifier) *Pending {
	now := rv.opts.Now
	have := maps.Clone(h.byOld)
	maps.Copy(have, h.byNew)
	p := &Pending{
		Unit: TrustUnit, Revision: h.commit, Have: slices.Sorted(maps.Keys(have)),
		Need: max(h.old.RootThreshold, h.next.RootThreshold), Paths: h.paths,
	}
	eligible := make(map[string]bool)
	var lacks []string
	for _, by := range []struct {
		name  string
		trust *Trust
		have  map[string]bool
	}{{"the current trust.yaml", h.old, h.byOld}, {"the new trust.yaml", h.next, h.byNew}} {
		if len(by.have) >= by.trust.RootThreshold {
			continue
		}
		lacks = append(lacks, fmt.Sprintf("%d of %d under %s", len(by.have), by.trust.RootThreshold, by.name))
		for _, name := range by.trust.usableRoot(now) {
			if !by.have[name] {
				eligible[name] = true
			}
		}
	}
	p.Eligible = slices.Sorted(maps.Keys(eligible))
	p.Reason = fmt.Sprintf("trust change %s (version %d) needs more root signatures: it has %s; signed by: %s; can still sign: %s",
		h.commit.Short(), h.next.Version, strings.Join(lacks, ", "), joinOrNone(p.Have), joinOrNone(p.Eligible))
	p.Command = tagCommand(TrustUnit, h.commit, len(have)+1, fmt.Sprintf("Approve trust.yaml version %d", h.next.Version))
	return p
}
