package signing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// pending lists the units that await more approvals at the accepted commit. The result depends only
// on the Position reached so far, its trust policy and Options.Now.
func (rv *rangeVerifier) pending() []Pending {
	var list []Pending
	for name, state := range rv.units {
		if len(state.vouched) == 0 && state.promoting == nil {
			continue
		}
		if p, waits := rv.pendingUnit(name, state); waits {
			list = append(list, p)
		}
	}
	if rv.policy != nil {
		list = append(list, rv.pendingPolicy())
	}
	slices.SortFunc(list, func(a, b Pending) int { return strings.Compare(a.Unit, b.Unit) })
	return list
}

// pendingUnit describes a unit's missing approvals, and reports whether the unit is pending.
func (rv *rangeVerifier) pendingUnit(name string, state unitState) (Pending, bool) {
	if state.blocked != nil { // no signature would help
		return Pending{}, false
	}
	p := Pending{Unit: name, Revision: state.since}
	if p.Revision.IsZero() {
		p.Revision = rv.commit
	}
	at := rv.layout().site(name)
	trust := rv.trust.In(at.environment)
	var paths []difference
	for _, path := range slices.Sorted(maps.Keys(state.vouched)) {
		paths = append(paths, difference{path: path, signers: state.vouched[path].signers})
	}
	list := state.changeList()
	if len(trust.unsatisfied(paths)) > 0 {
		lack := list.missingApprovals(&p, paths, trust, rv.opts.Now)
		p.Reason = pendingReason(p, lack.strictest, lack.counted, lack.stuck)
		number := len(p.Have) + 1
		if explainProposal(&p, state.proposed); len(list.changes) > 0 {
			list.explain(&p)
			number = list.nextTagNumber()
		}
		if len(p.Eligible) > 0 {
			p.Command = tagCommand(at.scope(), p.Revision, number, "Approve "+at.scope())
		}
	}
	if !state.promoting.met(trust) {
		trust.describePromotion(&p, at.scope(), state, rv.opts.Now)
		return p, true
	}
	return p, len(p.Paths) > 0
}

// shortfall summarizes the approvals that a unit lacks.
type shortfall struct {
	strictest string // the pending path that needs the most approvals
	counted   int    // the number of valid approvals of the strictest path
	stuck     string // why the eligible signers are not enough; "" if they are
}

// missingApprovals finds the paths with too few approvals, and sets p.Paths, p.Need, p.Have and
// p.Eligible for them. A path may be listed once for each change of it.
func (t *Trust) missingApprovals(p *Pending, paths []difference, now time.Time) shortfall {
	var lack shortfall
	have, eligible := make(map[string]bool), make(map[string]bool)
	for _, d := range paths {
		path, signers := d.path, d.signers
		counting := signerNames(t.validApprovals(path, signers))
		need := t.needed(path)
		if t.satisfied(path, signers) {
			continue
		}
		p.Paths = append(p.Paths, path)
		for _, a := range signers {
			have[a.Signer] = true
		}
		able := 0
		for _, name := range t.approvers(path, now) {
			if !slices.Contains(counting, name) {
				eligible[name] = true
				able++
			}
		}
		if lack.stuck == "" && len(counting)+able < need {
			lack.stuck = t.stuckReason(path)
		}
		if lack.strictest == "" || need > p.Need || need == p.Need && len(counting) < lack.counted {
			lack.strictest, p.Need, lack.counted = path, need, len(counting)
		}
	}
	slices.Sort(p.Paths)
	p.Paths, p.Have, p.Eligible = slices.Compact(p.Paths), slices.Sorted(maps.Keys(have)), slices.Sorted(maps.Keys(eligible))
	return lack
}

// pendingReason returns the text for Pending.Reason.
func pendingReason(p Pending, strictest string, counted int, stuck string) string {
	what := strictest
	if n := len(p.Paths) - 1; n > 0 {
		what = fmt.Sprintf("%s and %d more", what, n)
	}
	signed := countText(counted, p.Need)
	if len(p.Have) > 0 {
		signed += " (" + strings.Join(p.Have, ", ") + ")"
	}
	if len(p.Have) > counted {
		signed = countText(counted, p.Need) + " (" + strings.Join(p.Have, ", ") + " signed, which counts only in part)"
	}
	if stuck != "" {
		return fmt.Sprintf("%s: %s; %s", what, signed, stuck)
	}
	return fmt.Sprintf("%s: %s; waiting for %s", what, signed, AwaitedSigners(p.Need-counted, p.Eligible))
}

// AwaitedSigners describes who can give the missing approvals, as in "bob or carol" or "2 of alice, bob, carol".
func AwaitedSigners(missing int, eligible []string) string {
	if missing > 1 {
		return fmt.Sprintf("%d of %s", missing, joinOrNone(eligible))
	}
	return cmp.Or(strings.Join(eligible, " or "), "none")
}

// MissingSigners returns AwaitedSigners for the fields of a Pending. It returns "" if only Pending.Reason can describe
// them, because there are too few signers, or a signer must sign again.
func MissingSigners(need int, have, eligible []string) string {
	missing := need - len(have)
	signsAgain := slices.ContainsFunc(eligible, func(name string) bool { return slices.Contains(have, name) })
	if missing < 1 || missing > len(eligible) || signsAgain {
		return ""
	}
	return AwaitedSigners(missing, eligible)
}

// stuckReason explains why the available signers cannot approve a path.
func (t *Trust) stuckReason(path string) string {
	if !defaultsToRoot(path) && t.rule(path) == nil {
		return fmt.Sprintf("no rule in trust.yaml matches %s: a root signer must add one", path)
	}
	return fmt.Sprintf("too few signers with valid keys may approve %s: a root signer must update trust.yaml", path)
}

// countText formats a count of approvals against its threshold.
func countText(have, need int) string { return fmt.Sprintf("%d of %d approvals", have, need) }

// joinOrNone joins names with commas, or returns "none" for an empty list.
func joinOrNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// tagCommand returns the shell command that approves a commit for a unit. The command pushes a tag
// and not a commit, so several signers can approve concurrently. The number n distinguishes the
// tags of one commit.
func tagCommand(unit string, commit Hash, n int, message string) string {
	return signTagCommand(fmt.Sprintf("%s%s/%s-%d", approvePrefix, unit, commit.Short(), n), commit, message)
}

// signTagCommand returns the shell command that signs and pushes a tag.
func signTagCommand(name string, commit Hash, message string) string {
	return fmt.Sprintf(`git fetch origin && git tag -s -m "%s" %s %s && git push origin refs/tags/%s`, message, name, commit, name)
}
