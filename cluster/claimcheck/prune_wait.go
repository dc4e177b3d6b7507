package claimcheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// maxPruneNames limits the deployments that one printed command confirms. Each waiting deployment
// carries a copy of its command, so an unlimited list would make the status grow quadratically.
const maxPruneNames = 100

// holdRemovals rewrites the verdict so that each excessive removal waits, while the rest of the
// commits takes effect.
//
// signing.Verify treats a waiting removal as done, so every verdict shows the removal again. It
// stays on hold until a root signer confirms it or the folder returns, even if fewer removals
// remain than the limit allows.
func holdRemovals(src signing.Source, from signing.Position, verdict *signing.Verdict, branch string) error {
	held := map[string]signing.Unit{}
	for name, unit := range from.Units {
		if !unit.Removed.IsZero() && !keepIfReturned(verdict, name, unit) {
			held[name] = unit
		}
	}
	excessive, err := excessiveRemovals(src, from, verdict.Position)
	if err != nil {
		return err
	}
	for _, name := range excessive.removed {
		unit := from.Units[name]
		if unit.Removed = cmp.Or(unit.Removed, verdict.Position.Commit); !keepIfReturned(verdict, name, unit) {
			held[name] = unit
		}
	}
	if len(held) == 0 {
		return nil
	}
	verdict.Approved = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(verdict.Approved, maps.Keys(held)))))
	waiting := unconfirmedRemovals(from, verdict, held)
	for _, name := range waiting {
		keepWaiting(verdict, name, held[name])
	}
	trust, err := verdict.Position.Trust(src)
	if err != nil {
		return err
	}
	verdict.Pending = append(verdict.Pending, pendingRemovals(verdict.Position, waiting, trust.Root, branch)...)
	slices.SortStableFunc(verdict.Pending, func(a, b signing.Pending) int { return strings.Compare(a.Unit, b.Unit) })
	return nil
}

// keepIfReturned reports whether the folder of a waiting removal is back on the branch. If the
// folder has the content that still runs, the running revision stays and needs no new approval. If
// it has other content that is not approved yet, the running revision stays until that approval.
//
// The unit counts as changed by the commit that restored it, so that the approval of the removal
// cannot be used again.
func keepIfReturned(verdict *signing.Verdict, name string, running signing.Unit) bool {
	now := verdict.Position.Units[name]
	switch {
	case now.Tree == running.Tree && now.Environment == running.Environment:
		now.Changed, now.CleanSince = cmp.Or(now.Changed, now.Revision), cmp.Or(now.CleanSince, now.Revision)
		keepUnit(verdict, name, now.WithApprovedOf(running))
	case !now.Tree.IsZero(): // an ordinary new revision
	case now.Waits == running.Tree && now.Blocked == nil:
		keepUnit(verdict, name, signing.Unit{Changed: now.Since, CleanSince: now.Since}.WithApprovedOf(running))
		verdict.Pending = slices.DeleteFunc(verdict.Pending, func(p signing.Pending) bool { return p.Unit == name })
	case !now.Waits.IsZero():
		keepWaiting(verdict, name, running)
	default:
		return false
	}
	return true
}

// keepWaiting puts the running revision of a removed unit back into the verdict.
func keepWaiting(verdict *signing.Verdict, name string, running signing.Unit) {
	unit := verdict.Position.Units[name].WithApprovedOf(running)
	unit.Removed = running.Removed
	keepUnit(verdict, name, unit)
}

// keepUnit sets a unit whose approved revision is the same as before the verdict.
func keepUnit(verdict *signing.Verdict, name string, unit signing.Unit) {
	if verdict.Position.Units == nil {
		verdict.Position.Units = map[string]signing.Unit{}
	}
	verdict.Position.Units[name] = unit
	verdict.Approved = slices.DeleteFunc(verdict.Approved, func(approved string) bool { return approved == name })
	delete(verdict.Passed, name)
}

// unconfirmedRemovals returns the sorted removals that the verdict's Allow-Prune trailers do not
// cover. A number confirms either all removals that no trailer names, or none.
func unconfirmedRemovals(from signing.Position, verdict *signing.Verdict, removed map[string]signing.Unit) []string {
	left, allowed := maps.Clone(removed), 0
	for _, c := range verdict.Commits {
		allowed = max(allowed, c.AllowPrune)
		for _, name := range c.AllowPruneOf {
			if unit, found := from.Resolve(name); found {
				delete(left, unit)
			}
		}
	}
	if len(left) <= allowed {
		return nil
	}
	return slices.Sorted(maps.Keys(left))
}

// pendingRemovals describes the waiting removals, with the command that confirms exactly them.
func pendingRemovals(at signing.Position, waiting, root []string, branch string) []signing.Pending {
	var list []signing.Pending
	for batch := range slices.Chunk(waiting, maxPruneNames) {
		var names []string
		for _, name := range batch {
			names = append(names, signing.QualifiedName(at.Locate(name)))
		}
		value := strings.Join(names, ", ")
		if strings.Trim(value, "0123456789") == "" {
			value += "," // a name that consists of digits would be read as a number
		}
		command := pruneCommand(branch, "Confirm the removal of "+cluster.ListNames(names), value)
		for _, name := range batch {
			folder, _ := at.Locate(name)
			list = append(list, signing.Pending{
				Unit: name, Revision: at.Units[name].Removed, Need: 1, Eligible: root, Paths: []string{"deployments/" + folder}, Command: command,
				Reason: fmt.Sprintf("removing %s is part of a mass deletion (over prune.max_deployments, or the last deployment); "+
					"the deployment keeps running until %s confirms the removal, or a commit restores its folder", name, strings.Join(root, " or ")),
			})
		}
	}
	return list
}
