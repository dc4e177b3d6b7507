package claimcheck

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// ReasonPrune is the reason for refusing a claim that removes too many deployments at once. The
// value is stored in journals and reports and must not change.
const ReasonPrune signing.Reason = "mass-deletion"

// PruneGuard protects against accidental mass deletion. If the commits in a verdict remove too many
// deployments, it changes the verdict so that those removals wait; see holdRemovals. Before
// signing.RulesChanges, it returns a refusal that applies to all of the commits instead.
//
// The limit is prune.max_deployments in the previously accepted cluster.yaml, and defaults to one
// deployment or a third of all deployments, whichever is more. Removing the last deployment always
// exceeds the limit. A root signer overrides the guard with the trailer "Allow-Prune: N" on one of
// the commits, where N is at least the number of deployments removed.
//
// Each of the cluster's environments is counted separately, and N must cover the removals in all
// environments that exceed their limit. A further environment may lose its last deployment.
//
// The options must be the options of the verdict. An error means that a git object is missing.
//
// Removals are counted from the last accepted claim. Every node sees the same claims in the same
// order, so the result does not depend on when a node polled.
func PruneGuard(src signing.Source, from signing.Position, verdict *signing.Verdict, options signing.Options) (*signing.Refusal, error) {
	if options.Rules >= signing.RulesChanges {
		if err := holdRemovals(src, from, verdict, options.Branch); err != nil {
			return nil, fmt.Errorf("prune guard: %w", err)
		}
		return nil, nil
	}
	p, err := excessiveRemovals(src, from, verdict.Position)
	if err != nil {
		return nil, fmt.Errorf("prune guard: %w", err)
	}
	if len(p.removed) == 0 {
		return nil, nil
	}
	trust, err := verdict.Position.Trust(src)
	if err != nil {
		return nil, fmt.Errorf("prune guard: %w", err)
	}
	allowed := 0
	for _, c := range verdict.Commits {
		allowed = max(allowed, c.AllowPrune)
	}
	if len(p.removed) <= allowed {
		return nil, nil
	}
	return pruneRefusal(p, trust.Root, verdict.Position.Commit, options.Branch), nil
}

// excessiveRemovals returns the removals in the environments that exceed their limit, with the
// limit of the first such environment.
func excessiveRemovals(src signing.Source, from, to signing.Position) (pruning, error) {
	var p pruning
	if !removesAny(from, to) {
		return p, nil
	}
	for further := range max(1, len(from.Environments)) {
		before, removed, left := countDeployments(from, to, further)
		if len(removed) == 0 {
			continue
		}
		most, err := maxRemoved(src, from, before)
		if err != nil {
			return p, err
		}
		empties := left == 0 && further == 0
		if len(removed) <= most && !empties {
			continue
		}
		if len(p.removed) == 0 {
			p.most, p.empties = most, empties
		}
		p.removed, p.before = append(p.removed, removed...), p.before+before
	}
	return p, nil
}

// removesAny reports whether a unit has approved content at the first position, but not at the
// second.
func removesAny(from, to signing.Position) bool {
	for name := range from.Units {
		if to.Units[name].Tree.IsZero() && !from.Units[name].Tree.IsZero() {
			return true
		}
	}
	return false
}

// countDeployments compares the deployments at two verified commits. It returns the number of
// deployments at the first commit, the sorted names of the removed deployments, and the number of
// deployments at the second commit. It counts only the environment with the given index.
func countDeployments(from, to signing.Position, index int) (before int, removed []string, left int) {
	counts := func(p signing.Position, name string) bool {
		_, environment := p.Locate(name)
		return name != signing.ClusterUnit && !p.Units[name].Tree.IsZero() && max(0, slices.Index(p.Environments, environment)) == index
	}
	for name := range from.Units {
		if !counts(from, name) {
			continue
		}
		before++
		if to.Units[name].Tree.IsZero() {
			removed = append(removed, name)
		}
	}
	for name := range to.Units {
		if counts(to, name) {
			left++
		}
	}
	slices.Sort(removed)
	return before, removed, left
}

// maxRemoved returns how many deployments one claim may remove. It returns the default if
// cluster.yaml is oversized or cannot be parsed.
func maxRemoved(src signing.Source, from signing.Position, before int) (int, error) {
	fallback := max(1, before/3)
	unit := from.Units[signing.ClusterUnit]
	if unit.Tree.IsZero() {
		return fallback, nil
	}
	data, err := signing.ReadObject(src, unit.Tree, signing.BlobObject)
	if errors.Is(err, signing.ErrOversized) {
		return fallback, nil
	}
	if err != nil {
		return 0, fmt.Errorf("cluster.yaml: %w", err)
	}
	settings, err := desired.ParseCluster(data)
	if err != nil || settings.MaxPrune == 0 {
		return fallback, nil //nolint:nilerr // an invalid cluster.yaml sets no limit of its own
	}
	return settings.MaxPrune, nil
}

// pruning describes the deployments that a claim removes in excess of the limit.
type pruning struct {
	removed      []string
	before, most int
	empties      bool // no deployment would be left
}

func pruneRefusal(p pruning, root []string, tip signing.Hash, branch string) *signing.Refusal {
	n := len(p.removed)
	why := fmt.Sprintf("which exceeds the limit of %d (prune.max_deployments)", p.most)
	if p.empties {
		why = "which would leave no deployments"
	}
	command := pruneCommand(branch, fmt.Sprintf("Remove %d deployments", n), strconv.Itoa(n))
	return &signing.Refusal{
		Commit: tip, Chain: tip, Reason: ReasonPrune,
		Detail: fmt.Sprintf("the commit removes %d of %d deployments (%s), %s; it is not applied until %s confirms the removal",
			n, p.before, cluster.ListNames(p.removed), why, strings.Join(root, " or ")),
		Advice: fmt.Sprintf("To confirm the removal, a root signer (%s) must run:\n  %s\n"+
			"Otherwise, restore the folders with git revert and push.", strings.Join(root, " or "), command),
	}
}

// pruneCommand returns the shell command that pushes an Allow-Prune trailer. With --only, the commit
// stays empty even if the signer has staged changes.
func pruneCommand(branch, subject, value string) string {
	return fmt.Sprintf(`git switch %s && git pull --ff-only && git diff --exit-code --stat @{upstream} HEAD && git commit --allow-empty --only -S -m "%s" --trailer "%s: %s" --trailer "Deploy-Target: %[1]s" && git push`,
		cmp.Or(branch, "main"), subject, signing.PruneTrailer, value)
}
