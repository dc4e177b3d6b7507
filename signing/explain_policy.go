package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// pendingPolicy describes why the trust files on the branch are not in force.
func (rv *rangeVerifier) pendingPolicy() Pending {
	waiting := rv.policy
	p := Pending{Unit: TrustUnit, Revision: waiting.Since, Need: rv.trust.RootThreshold, Eligible: rv.trust.forRootSigners().usableRoot(rv.opts.Now)}
	changes, _ := rv.history.policyChanges(waiting.InForce, rv.commit) // evaluatePolicy has read the same objects
	p.Paths = pathsOf(changes)
	next, _ := rv.history.policyOf(rv.commit)
	switch {
	case len(waiting.Changes) == 0:
		p.Invalid = true
		p.Reason = "a root signer's change of trust.yaml was reverted by someone else: make the change again, or increase the version to drop it"
	case waiting.Problem != "" || next == nil:
		p.Invalid = true
		p.Reason = fmt.Sprintf("%s; version %d stays in force until a root signer's commit fixes this", waiting.Problem, rv.trust.Version)
		if len(waiting.Suspended) == 0 { // restoring the files would undo the revocation
			if next == nil || next.Version > rv.trust.Version { // for a forgotten version, status advises a patch instead
				p.Reason += ", or restores that version with the command below"
			}
			p.Command = rv.restorePolicyCommand(p.Paths)
		}
	default:
		rv.describeRootApprovals(&p, next)
	}
	if len(waiting.Suspended) > 0 {
		p.Reason += "; until then, these keys cannot deploy: " + rv.trust.describeKeys(waiting.Suspended)
	}
	return p
}

// describeRootApprovals fills in the root signatures that a valid policy still needs.
func (rv *rangeVerifier) describeRootApprovals(p *Pending, next *Trust) {
	list := &changeList{changes: rv.policy.Changes}
	parts := list.parts()
	have, eligible := make(map[string]bool), make(map[string]bool)
	var lacks []string
	for i, t := range []*Trust{rv.trust.forRootSigners(), next} {
		signed := fewestRootSigners(t, parts)
		if signed < t.RootThreshold {
			lacks = append(lacks, fmt.Sprintf("%d of %d under the %s trust.yaml", signed, t.RootThreshold, []string{"current", "new"}[i]))
		}
		for _, name := range t.usableRoot(rv.opts.Now) {
			switch missing := slices.ContainsFunc(parts, func(part ChangePart) bool { return !t.rootSigners(part)[name] }); {
			case !missing:
				have[name] = true
			case signed < t.RootThreshold && (i == 0 || fewestRootSigners(rv.trust.forRootSigners(), parts) > 0):
				eligible[name] = true
			}
		}
	}
	p.Need, p.Have, p.Eligible = max(p.Need, next.RootThreshold), slices.Sorted(maps.Keys(have)), slices.Sorted(maps.Keys(eligible))
	p.Reason = fmt.Sprintf("trust change %s (version %d) needs more root signatures: it has %s; signed by: %s; can still sign: %s",
		p.Revision.Short(), next.Version, strings.Join(lacks, ", "), joinOrNone(p.Have), joinOrNone(p.Eligible))
	for _, name := range p.Eligible {
		if have[name] { // the two policies have different keys for this signer
			p.Reason += "; " + name + " must sign with both the old and the new key (git's user.signingkey selects the key)"
		}
	}
	list.explain(p)
	p.Command = tagCommand(TrustUnit, p.Revision, list.nextTagNumber(), fmt.Sprintf("Approve trust.yaml version %d", next.Version))
}

// restorePolicyCommand returns the shell command that restores the trust files in force, given the
// paths that differ. Its commit changes no other file.
func (rv *rangeVerifier) restorePolicyCommand(paths []string) string {
	var names []string
	for _, path := range paths {
		names = append(names, firstSegment(path))
	}
	files := strings.Join(slices.Compact(names), " ")
	return fmt.Sprintf(`git switch %s && git pull --ff-only && git diff --exit-code --stat @{upstream} HEAD && `+
		`git restore --source=%s --staged --worktree -- %s && git commit -S -m "Restore the trust policy" -- %[3]s && git push`,
		rv.opts.Branch, rv.policy.InForce, files)
}

// describeKeys lists keys with their signers.
func (t *Trust) describeKeys(fingerprints []string) string {
	var keys []string
	for _, key := range fingerprints[:min(len(fingerprints), maxNamedCommits)] {
		keys = append(keys, fmt.Sprintf("%s of %s", key, t.Signers[t.owners[key]].Name))
	}
	if more := len(fingerprints) - len(keys); more > 0 {
		keys = append(keys, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(keys, ", ")
}
