package signing

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// missingApprovals is like Trust.missingApprovals for the paths that differ from the approved
// content, which have the signers of all changes. It counts the approvals of the single changes
// instead, if some signers can complete those with fewer signatures.
func (l *changeList) missingApprovals(p *Pending, differing []difference, t *Trust, now time.Time) shortfall {
	var single []difference
	for _, part := range l.parts() {
		if len(part.Paths) == 0 {
			return t.missingApprovals(p, differing, now)
		}
		for _, path := range part.Paths {
			single = append(single, difference{path: path, signers: part.Signers})
		}
	}
	single = t.unsatisfied(single)
	each := *p
	lack := t.missingApprovals(&each, single, now)
	each.Eligible = slices.DeleteFunc(each.Eligible, func(name string) bool {
		return slices.ContainsFunc(single, func(d difference) bool {
			return !t.mayApprove(d.path, name) || slices.Contains(signerNames(t.validApprovals(d.path, d.signers)), name)
		})
	})
	if missing := t.mostMissing(single); missing == 0 || len(each.Eligible) < missing || missing >= t.mostMissing(differing) {
		return t.missingApprovals(p, differing, now)
	}
	*p = each
	return lack
}

// mostMissing returns the highest number of approvals that one of the paths lacks.
func (t *Trust) mostMissing(paths []difference) int {
	most := 0
	for _, d := range t.unsatisfied(paths) {
		most = max(most, t.needed(d.path)-len(signerNames(t.validApprovals(d.path, d.signers))))
	}
	return most
}

// nextTagNumber returns a number for the name of the next approval tag. It grows with every tag
// that covers the newest change.
func (l *changeList) nextTagNumber() int {
	signed := make(map[Hash]bool)
	for _, part := range l.changes[len(l.changes)-1].Parts {
		for _, a := range part.Signers {
			signed[a.Commit] = true
		}
	}
	return len(signed) + 1
}

// explain adds the commits that an approval would cover to a pending unit's reason. Commits whose
// signatures do not count come first. A single signed commit needs no explanation.
func (l *changeList) explain(p *Pending) {
	parts := l.parts()
	if at := slices.IndexFunc(parts, func(part ChangePart) bool { return part.Forge.Signer != "" }); at >= 0 {
		p.ProposedBy = parts[at].Forge.Signer
		p.Reason = fmt.Sprintf("proposed by %s in commit %s: %s", p.ProposedBy, parts[at].Commit.Short(), p.Reason)
	}
	if len(parts) == 1 && parts[0].Ignored == "" {
		return
	}
	rank := func(part ChangePart) int { return count(part.Ignored != IgnoredUnsigned) + count(part.Ignored == "") }
	slices.SortStableFunc(parts, func(a, b ChangePart) int { return rank(a) - rank(b) })
	parts = slices.CompactFunc(parts, func(a, b ChangePart) bool { return a.Commit == b.Commit && a.origin() == b.origin() })
	var commits []string
	for _, part := range parts[:min(len(parts), maxNamedCommits)] {
		if part.Ignored == IgnoredUnsigned {
			p.Unsigned = append(p.Unsigned, part.Commit)
		}
		commits = append(commits, fmt.Sprintf("%s (%s)", part.Commit.Short(), part.origin()))
	}
	if more := len(parts) - len(commits); more > 0 {
		commits = append(commits, fmt.Sprintf("and %d more", more))
	}
	p.Reason += "; an approval would cover commit " + strings.Join(commits, ", ")
}

// origin describes who made the part.
func (p ChangePart) origin() string {
	switch {
	case p.Ignored != "":
		return p.Ignored.describe()
	case p.Forge.Signer != "":
		return "by " + p.Forge.Signer
	case len(p.Signers) > 0 && p.Signers[0].Tree.IsZero():
		return "by " + p.Signers[0].Signer
	}
	return "its signature does not count"
}
