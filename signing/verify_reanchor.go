package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// reanchorReach limits how many commits back from the tip a reanchor target can be.
const reanchorReach = 500

// Reanchor returns a Position at a commit of a rewritten history, and pins that commit's trust
// policy. Approved revisions and pinned environments stay, and pending changes are dropped.
// Content that differs from the approved content waits for approval. Before RulesChanges, the signer
// of the first accepted descendant approves that content instead, except for proposed paths.
//
// Reanchor checks no authorization. It is for an operator's request on a node's local socket.
func Reanchor(src Source, from Position, to Hash) (Position, *Trust, error) {
	at, trust, err := Anchor(src, to)
	if err != nil {
		return Position{}, nil, fmt.Errorf("re-%w", err)
	}
	at.Environments, at.Units, at.NotBefore = from.Environments, approvedUnits(from.Units), from.NotBefore
	at.Withdrawals = from.Withdrawals
	return at, trust, nil
}

// approvedUnits returns the units without their pending changes, or nil if none is left.
func approvedUnits(units map[string]Unit) map[string]Unit {
	var kept map[string]Unit
	for name, u := range units {
		if u.Revision.IsZero() && len(u.Proposed) == 0 {
			continue
		}
		u.Changes, u.Vouched, u.Reapprovals, u.Since, u.Waits = nil, nil, nil, Hash{}, Hash{}
		if kept == nil {
			kept = make(map[string]Unit)
		}
		kept[name] = u
	}
	return kept
}

// reanchorTarget is a candidate commit for a reanchor, with the signatures that request it.
type reanchorTarget struct {
	commit  Hash
	signers map[string]Approval // root signers under the policy in force
	counted []Hash
	date    int64 // of the last signature, but not in the future
}

// reanchor searches for an order by the root signers to skip a refused commit and continue from
// another commit, the target. An order is the line "Reanchor: <accepted commit>". The line is
// either a trailer of the signed target commit, or part of a signed approve/reanchor/… tag on the
// target. The order must meet the root threshold of the policy in force.
//
// If a valid order exists, reanchor makes the target the accepted commit and returns the mainline
// after it. Otherwise it returns the refusal.
func (rv *rangeVerifier) reanchor(tip Hash, refusal *refusalError) ([]Hash, error) {
	offers, err := rv.tags.of(rv.history, ReanchorUnit)
	if err != nil {
		return nil, err
	}
	line, err := rv.reanchorCandidates(tip)
	if err != nil {
		return nil, err
	}
	var best *reanchorTarget
	for i, id := range slices.Backward(line) {
		found, err := rv.collectReanchorOrders(id, offers)
		if err != nil {
			return nil, err
		}
		if len(found.signers) >= rv.trust.RootThreshold {
			problem, err := rv.rules.procedure.reanchor(rv, found, offers)
			if err != nil {
				return nil, err
			}
			if problem == "" {
				return line[i+1:], nil
			}
			refusal = &refusalError{commit: refusal.commit, reason: refusal.reason,
				detail: fmt.Sprintf("the root signers requested a reanchor to %s, but %s", id.Short(), problem)}
		} else if len(found.signers) > 0 && best == nil {
			best = found
		}
	}
	if best != nil {
		rv.awaits = best
	}
	return nil, refusal
}

// reanchorCandidates returns the possible targets of a reanchor, oldest first and ending with the
// branch tip. They are the newest commits of the mainline. If the history was rewritten, they are
// the newest commits of the tip's first-parent history.
func (rv *rangeVerifier) reanchorCandidates(tip Hash) ([]Hash, error) {
	line, err := rv.history.line(rv.commit, tip)
	if line != nil || err != nil {
		return line[max(0, len(line)-reanchorReach):], err
	}
	for id := tip; len(line) < reanchorReach; {
		n, err := rv.history.node(id)
		if err != nil {
			return nil, blame(id, err)
		}
		if line = append(line, id); len(n.parents) == 0 {
			break
		}
		id = n.parents[0]
	}
	slices.Reverse(line)
	return line, nil
}

// collectReanchorOrders returns the root signers who ordered a reanchor to the commit.
func (rv *rangeVerifier) collectReanchorOrders(id Hash, offers []*tagOffer) (*reanchorTarget, error) {
	to := &reanchorTarget{commit: id, signers: make(map[string]Approval)}
	line, trust := rv.commit.String(), rv.trust.forRootSigners()
	add := func(who Approval, object Hash, by Ident) bool {
		if _, twice := to.signers[who.Signer]; twice || !rv.trust.isRoot(who.Signer) {
			return false
		}
		who.Commit = object
		to.signers[who.Signer], to.date = who, max(to.date, min(by.Time.Unix(), rv.opts.Now.Unix()))
		return true
	}
	c, err := rv.history.commit(id)
	ordersReanchor := err == nil && slices.Contains(c.Trailers("Reanchor"), line)
	switch {
	case ordersReanchor && rv.hasOwnMessage(c):
		if who, err := trust.signature(c.Payload, c.Signature, rv.opts.Now); err == nil {
			add(who, id, c.Committer)
		}
	case err != nil && (isSourceError(err) || !isBadObject(err)):
		return nil, err
	}
	for _, o := range offers {
		if o.tag.Object != id || !slices.Contains(strings.Split(o.tag.Message, "\n"), "Reanchor: "+line) {
			continue
		}
		if who, valid := o.signer(rv, trust); valid && add(who, o.id, o.tag.Tagger) {
			to.counted = append(to.counted, o.id)
		}
	}
	return to, nil
}

// jump makes the target of a reanchor the accepted commit, and drops all pending changes.
func (rv *rangeVerifier) jump(to *reanchorTarget) error {
	surface, err := rv.history.surface(to.commit)
	if err != nil {
		return blame(to.commit, err)
	}
	from := rv.commit
	if rv.reanchored != nil {
		from = rv.reanchored.From
	}
	rv.reanchored = &Reanchored{From: from, To: to.commit}
	for _, name := range slices.Sorted(maps.Keys(to.signers)) {
		rv.reanchored.Signers = append(rv.reanchored.Signers, to.signers[name])
	}
	for _, id := range to.counted {
		rv.counted[countedTag{id, ReanchorUnit}] = true
	}
	rv.commit, rv.surface, rv.anchor = to.commit, surface, true
	rv.units = unitStates(Position{Units: approvedUnits(exportUnits(rv.units))})
	return nil
}

// skipTo performs a reanchor, which approves nothing. Deployments and trust files that differ in the
// target wait for approval.
func (rv *rangeVerifier) skipTo(to *reanchorTarget) error {
	c, err := rv.history.commit(to.commit)
	if err != nil {
		return blame(to.commit, err)
	}
	before := rv.save()
	policy := WaitingPolicy{InForce: rv.commit}
	if rv.policy != nil {
		policy = WaitingPolicy{InForce: rv.policy.InForce, Suspended: rv.policy.Suspended}
	}
	policy.Since, rv.policy, rv.notBefore = to.commit, &policy, max(rv.notBefore, to.date)
	if err = rv.jump(to); err == nil {
		s := &step{verifier: rv, commit: c, surface: rv.surface, revisit: true}
		err = s.evaluateChanges()
	}
	if err != nil {
		rv.restore(before)
	}
	return blame(to.commit, err)
}

// predatesReanchor reports whether a committer or tagger has signed before the last reanchor.
func (rv *rangeVerifier) predatesReanchor(by Ident) bool { return by.Time.Unix() < rv.notBefore }
