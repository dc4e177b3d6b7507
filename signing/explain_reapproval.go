package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Reapproval describes a unit whose approved content needs to be approved again.
type Reapproval struct {
	// Suspect is set if a compromised key approved the content.
	Suspect bool
	// Pending holds the reason, the eligible signers and the command. Its Command field is empty if
	// a tag cannot help at the moment, and its Reason field then explains why.
	Pending
}

// Reapprovals lists the units of a position that are outdated or suspect under the policy, sorted
// by name. It returns nil unless the options enable RulesSections.
func (t *Trust) Reapprovals(src Source, at Position, opts Options) ([]Reapproval, error) {
	if !opts.Guards(t) {
		return nil, nil
	}
	h, units := newHistory(src), unitStates(at)
	l := layout{history: h, pinned: at.Environments, declared: t.Environments, units: units}
	var list []Reapproval
	for _, name := range slices.Sorted(maps.Keys(units)) {
		state, unit := units[name], l.site(name)
		t := t.In(unit.environment)
		if name == ClusterUnit {
			var err error
			if state, err = h.withSectionGrounds(opts.Sections, t, state); err != nil {
				return nil, fmt.Errorf("read %s: %w", clusterFile, err)
			}
		}
		standing := t.Judge(name, state.approved())
		if standing == (Standing{}) {
			continue
		}
		r := Reapproval{Suspect: standing.Suspect, Pending: Pending{Unit: name, Revision: at.Commit}}
		advice := "a newer change has to be approved or reverted before this can be cleared"
		if !at.Anchor && state.current() {
			paths, err := t.reapprovalPaths(h, unit, state, standing)
			if err != nil {
				return nil, fmt.Errorf("read %s: %w", name, err)
			}
			advice = t.describeReapproval(&r.Pending, unit.scope(), state, paths, opts.Now)
		}
		r.Reason = standing.Reason + "; " + advice
		list = append(list, r)
	}
	return list, nil
}

// describeReapproval fills in the signers and the command of a reapproval, and returns the advice.
func (t *Trust) describeReapproval(p *Pending, scope string, state unitState, paths []difference, now time.Time) string {
	for i, d := range paths {
		paths[i].signers = t.countingApprovals(d.path, d.signers)
	}
	slices.SortFunc(paths, func(a, b difference) int { return strings.Compare(a.path, b.path) })
	lack := t.missingApprovals(p, paths, now)
	if lack.stuck != "" {
		return lack.stuck
	}
	name := fmt.Sprintf("%s%s/%s-again-%d", approvePrefix, scope, p.Revision.Short(), len(state.reapprovals)+1)
	p.Command = signTagCommand(name, p.Revision, "Approve "+scope+" again")
	return "to clear this, " + AwaitedSigners(p.Need-lack.counted, p.Eligible) + " must review the content and sign an approval tag"
}
