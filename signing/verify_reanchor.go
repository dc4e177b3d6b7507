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
// Proposed paths stay proposed. The first accepted descendant is verified as if it had changed every
// path in its tree.
//
// Reanchor checks no authorization. Verify calls it after the root signers have ordered a reanchor.
// An operator can also request a reanchor on a node's local socket.
func Reanchor(src Source, from Position, to Hash) (Position, *Trust, error) {
	at, trust, err := Anchor(src, to)
	if err != nil {
		return Position{}, nil, fmt.Errorf("re-%w", err)
	}
	at.Environments = from.Environments
	for name, u := range from.Units {
		if u.Revision.IsZero() && len(u.Proposed) == 0 {
			continue
		}
		u.Vouched, u.Reapprovals, u.Since, u.Waits = nil, nil, Hash{}, Hash{}
		if at.Units == nil {
			at.Units = make(map[string]Unit)
		}
		at.Units[name] = u
	}
	return at, trust, nil
}

// reanchorTarget is a candidate commit for a reanchor, with the signatures that request it.
type reanchorTarget struct {
	commit  Hash
	signers map[string]Approval // root signers under the policy in force
	counted []Hash
}

// reanchor searches for an order by the root signers to skip a refused commit and continue from
// another commit, the target. An order is the line "Reanchor: <accepted commit>". The line is
// either a trailer of the signed target commit, or part of a signed approve/reanchor/… tag on the
// target. The order must meet the root threshold of the policy in force. If the target has a
// different policy, the order must meet that policy's root threshold too.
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
			next, problem, err := rv.reanchorTrust(found, offers)
			if err != nil {
				return nil, err
			}
			if problem == "" {
				return line[i+1:], rv.moveTo(found, next)
			}
			refusal = &refusalError{commit: refusal.commit, reason: refusal.reason, detail: fmt.Sprintf("the root signers requested a reanchor to %s, but %s", id.Short(), problem)}
		} else if len(found.signers) > 0 && best == nil {
			best = found
		}
	}
	if best != nil {
		rv.awaits = best.pending(rv)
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
	line := rv.commit.String()
	add := func(who Approval, object Hash) bool {
		if _, twice := to.signers[who.Signer]; twice || !rv.trust.isRoot(who.Signer) {
			return false
		}
		who.Commit = object
		to.signers[who.Signer] = who
		return true
	}
	c, err := rv.history.commit(id)
	switch {
	case err == nil && slices.Contains(c.Trailers("Reanchor"), line):
		if who, err := rv.trust.signature(c.Payload, c.Signature, rv.opts.Now); err == nil {
			add(who, id)
		}
	case err != nil && (isSourceError(err) || !isBadObject(err)):
		return nil, err
	}
	for _, o := range offers {
		if o.tag.Object != id || !slices.Contains(strings.Split(o.tag.Message, "\n"), "Reanchor: "+line) {
			continue
		}
		if who, valid := o.signer(rv, rv.trust); valid && add(who, o.id) {
			to.counted = append(to.counted, o.id)
		}
	}
	return to, nil
}

// reanchorTrust loads the trust policy of a reanchor's target commit. A policy that differs from
// the policy in force must have a higher version, and the reanchor's signers must meet its root
// threshold too. If the target is not acceptable, the result "problem" explains why.
func (rv *rangeVerifier) reanchorTrust(to *reanchorTarget, offers []*tagOffer) (next *Trust, problem string, err error) {
	if next, err = LoadTrust(rv.history.src, to.commit); err == nil {
		err = rv.opts.Rules.checkPolicy(next)
	}
	switch {
	case isSourceError(err):
		return nil, "", err
	case err != nil:
		return nil, "its trust policy is invalid: " + err.Error(), nil
	case next.Digest == rv.trust.Digest:
		return next, "", nil
	case next.Version <= rv.trust.Version:
		return nil, fmt.Sprintf("its trust policy differs from the accepted policy, and its version %d is not higher than %d", next.Version, rv.trust.Version), nil
	}
	names := make(map[string]bool)
	payloads := map[Hash][2][]byte{}
	if c, err := rv.history.commit(to.commit); err == nil {
		payloads[c.ID] = [2][]byte{c.Payload, c.Signature}
	}
	for _, o := range offers {
		payloads[o.id] = [2][]byte{o.tag.Payload, o.tag.Signature}
	}
	for _, a := range to.signers {
		signed := payloads[a.Commit]
		if who, err := next.signature(signed[0], signed[1], rv.opts.Now); err == nil && next.isRoot(who.Signer) {
			names[who.Signer] = true
		}
	}
	if len(names) < next.RootThreshold {
		return nil, fmt.Sprintf("the request has only %d of the %d root signatures that the trust.yaml of that commit requires", len(names), next.RootThreshold), nil
	}
	return next, "", nil
}

// moveTo performs a reanchor: it makes the target the accepted commit, and switches to the target's
// trust policy.
func (rv *rangeVerifier) moveTo(to *reanchorTarget, next *Trust) error {
	position, _, err := Reanchor(rv.history.src, Position{Commit: rv.commit, Units: exportUnits(rv.units)}, to.commit)
	if err != nil {
		return err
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
		rv.counted[id] = true
	}
	if rv.surface, err = rv.history.surface(to.commit); err != nil {
		return blame(to.commit, err)
	}
	rv.commit, rv.anchor, rv.units, rv.trust = to.commit, true, unitStates(position), next
	rv.signatures.reset()
	return blame(to.commit, rv.approveAnchor())
}

// approveAnchor evaluates the units at the target commit of a reanchor. The root signers who
// ordered the reanchor count as approvers of the whole tree, so the target can be deployed without
// a further commit.
func (rv *rangeVerifier) approveAnchor() error {
	c, err := rv.history.commit(rv.commit)
	if err != nil {
		return err
	}
	held := vouches{}
	s := &step{verifier: rv, commit: c, surface: rv.surface, revisit: true}
	s.vouches, s.anchorSigners = map[Hash]vouches{c.ID: held}, rv.reanchored.Signers
	for _, who := range s.anchorSigners {
		if err := s.vouchForAll(held, who); err != nil {
			return err
		}
	}
	return s.evaluateUnits()
}

// pending describes the signatures that the reanchor still needs.
func (to *reanchorTarget) pending(rv *rangeVerifier) *Pending {
	p := &Pending{
		Unit: ReanchorUnit, Revision: to.commit, Have: slices.Sorted(maps.Keys(to.signers)), Need: rv.trust.RootThreshold,
	}
	for _, name := range rv.trust.usableRoot(rv.opts.Now) {
		if _, signed := to.signers[name]; !signed {
			p.Eligible = append(p.Eligible, name)
		}
	}
	p.Reason = fmt.Sprintf("the request to continue from commit %s (a reanchor) has %s from root signers; signed by: %s; can still sign: %s",
		to.commit.Short(), countText(len(to.signers), p.Need), joinOrNone(p.Have), joinOrNone(p.Eligible))
	p.Command = reanchorCommand(rv.commit, to.commit, len(to.signers)+1)
	return p
}

// reanchorCommand returns the shell command with which a root signer orders a reanchor.
func reanchorCommand(from, to Hash, n int) string {
	return tagCommand(ReanchorUnit, to, n, "Reanchor: "+from.String())
}
