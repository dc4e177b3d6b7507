package signing

import (
	"slices"
	"strings"
	"time"
)

// Standing reports whether the approvals of a unit (a deployment or cluster.yaml) still hold under
// the current trust policy. The zero value means that they do.
type Standing struct {
	// Outdated is set if the unit's approvals are no longer sufficient. The unit keeps running, and
	// its next change needs approvals under the policy in force.
	Outdated bool
	// Suspect is set if the unit was approved with a key that is now revoked as compromised.
	// Approvals from before Revocation.Since do not make a unit suspect.
	Suspect bool
	// Reason is a human-readable explanation. It is empty for the zero value.
	Reason string
}

// Judge re-evaluates a unit that was approved under an earlier policy. No workload is stopped
// because of the result, but the cluster does not roll back to a revision that is outdated or
// suspect.
//
// Judge considers the first 100 paths of Unit.Grounds, and checks all of them for compromised keys.
// It applies the current rules only to the paths that the approved revision changed, and to those of
// an unconfirmed Ground. If Unit.Grounds is empty, the unit is outdated only when none of its approvals is still valid.
func (t *Trust) Judge(name string, u Unit) Standing {
	var s Standing
	var reasons []string
	if u.Revision.IsZero() {
		return s
	}
	t = t.suspending(nil) // a suspension only prevents new approvals
	suspect := func(approvals []Approval, at time.Time) {
		for _, a := range approvals {
			if r := t.compromised(a.Key, at); r != nil && !s.Suspect {
				s.Suspect = true
				reasons = append(reasons, suspectReason(a, r))
			}
		}
	}
	// Ignore the paths beyond maxGroundPaths. Earlier JACO versions did not store those paths, so
	// some nodes may lack them.
	earlier := earlierKeys(u.Grounds)
	u.Grounds = firstPaths(u.Grounds)
	suspect(u.Signers, u.At)
	for _, g := range slices.Concat(u.Grounds, earlier) {
		suspect(g.Approvals, g.At)
	}
	if problem := t.outdated(name, u); problem != "" {
		s.Outdated = true
		reasons = append(reasons, problem)
	}
	s.Reason = strings.Join(reasons, "; ")
	return s
}

func suspectReason(a Approval, r *Revocation) string {
	reason := "approved by " + a.Signer + " with key " + a.Key + ", which is marked as compromised"
	if !r.Since.IsZero() {
		reason += " since " + r.Since.Format(time.RFC3339)
	}
	if r.Reason != "" {
		reason += " (" + r.Reason + ")"
	}
	return reason
}

// compromised returns the revocation that marks the key as compromised at the given time, or nil.
// The zero time counts as after the compromise.
func (t *Trust) compromised(key string, at time.Time) *Revocation {
	for i := range t.Revoked {
		r := &t.Revoked[i]
		index, listed := t.revoked[key]
		namesKey := r.Key == key || listed && index == i
		afterCompromise := at.IsZero() || !at.Before(r.Since)
		if r.Compromised && namesKey && afterCompromise {
			return r
		}
	}
	return nil
}

// outdated returns the reason why a unit's approvals are no longer sufficient, or "" if they still
// suffice.
func (t *Trust) outdated(name string, u Unit) string {
	for _, g := range u.Grounds {
		if g.confirmed() {
			continue
		}
		from := g.Approvals
		if len(from) == 0 {
			from = approvalsOf(u.Signers, g.Signers)
		}
		for _, path := range g.Paths {
			if isSectionPath(path) && len(g.Signers) == 0 {
				return path + ": an earlier JACO version accepted this section without the separate approval that it needs now"
			}
			if t.rule(path) == nil && !defaultsToRoot(path) {
				return path + ": no rule in trust.yaml matches this path any more"
			}
			if have, need := signerNames(t.validApprovals(path, from)), t.needed(path); !t.satisfied(path, from) {
				return path + ": has " + countText(len(have), need) + " under the current trust.yaml (originally approved by " +
					strings.Join(g.Signers, ", ") + ")"
			}
		}
	}
	if len(u.Grounds) == 0 && !slices.ContainsFunc(u.Signers, t.stillValid) {
		return name + ": all keys that approved this revision have been revoked or removed from trust.yaml"
	}
	return ""
}

// OnlyDeparted reports whether a unit is outdated only because signers or keys were removed from the
// policy. The result is false if the unit is suspect, or if a rule has become stricter.
func (t *Trust) OnlyDeparted(name string, u Unit) bool {
	if s := t.Judge(name, u); s.Suspect || !s.Outdated {
		return false
	}
	return !slices.ContainsFunc(firstPaths(u.Grounds), func(g Ground) bool {
		from := g.Approvals
		if len(from) == 0 {
			from = approvalsOf(u.Signers, g.Signers)
		}
		return !g.confirmed() && slices.ContainsFunc(g.Paths, func(path string) bool {
			counted := slices.DeleteFunc(signerNames(from), func(name string) bool { return t.signer(name) != nil && !rightsTo(t, path).counts(name) })
			return t.rule(path) == nil || !t.satisfied(path, from) && !rightsTo(t, path).enough(counted)
		})
	})
}

// AlsoApproves returns the signers who may approve both paths, as Eligible. Need is the threshold of the path "other".
func (t *Trust) AlsoApproves(other, path string, now time.Time) Requirement {
	r := Requirement{Need: t.needed(other), Paths: []string{path}}
	for _, name := range t.approvers(other, now) {
		if t.mayApprove(path, name) {
			r.Eligible = append(r.Eligible, name)
		}
	}
	return r
}

// Compromised reports whether trust.yaml revokes the key with the given fingerprint as compromised.
func (t *Trust) Compromised(fingerprint string) bool {
	return t.compromised(fingerprint, time.Time{}) != nil
}

// earlierKeys returns the grounds without paths; see Unit.Grounds.
func earlierKeys(grounds []Ground) []Ground {
	return slices.DeleteFunc(slices.Clone(grounds), func(g Ground) bool { return len(g.Paths) > 0 })
}

// keepEarlierKeys adds a Ground without paths for each key that has approved a previous revision, with
// its latest approval. A signature approves only its own change, so a later edit of the same file must
// not hide a stolen key's lines from Judge. Only a reapproval removes these grounds.
func (u *unitState) keepEarlierKeys(before unitState) {
	for _, g := range oneGroundPerKey(slices.Concat([]Ground{{Approvals: before.signers, At: before.at}}, before.grounds)) {
		if !u.tree.IsZero() && !slices.ContainsFunc(u.signers, g.Approvals[0].sameKey) {
			u.grounds = append(u.grounds, g)
		}
	}
}

// markUnconfirmed sets Ground.Unconfirmed for the grounds that the unit has kept from its previous state.
func (u *unitState) markUnconfirmed(trust *Trust, before unitState) {
	for i, g := range u.grounds {
		u.grounds[i].Unconfirmed = len(g.Approvals) > 0 && slices.ContainsFunc(g.Paths, func(path string) bool {
			earlier := groundOf(before.grounds, path)
			return earlier != nil && !earlier.confirmed() && !trust.satisfied(path, trust.countingApprovals(path, u.signers))
		})
	}
}

// oneGroundPerKey returns a Ground without paths for the latest approval of each key, newest first.
// It reorders its argument.
func oneGroundPerKey(grounds []Ground) []Ground {
	slices.SortStableFunc(grounds, func(a, b Ground) int { return b.At.Compare(a.At) })
	var latest []Ground
	seen := make(map[string]bool)
	for _, g := range grounds {
		for _, a := range g.Approvals {
			if !seen[a.Key] {
				seen[a.Key] = true
				latest = append(latest, Ground{Signers: []string{a.Signer}, Approvals: []Approval{a}, At: g.At})
			}
		}
	}
	return latest
}
