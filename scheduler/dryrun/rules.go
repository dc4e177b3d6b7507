package dryrun

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// reasonNoSigners is the reason for a change that too few signers may approve.
const reasonNoSigners = "no-signers"

// checkRules refuses the changes that no set of signatures can approve, because they would wait
// forever. A change passes if a new trust policy in the same tree allows its approval. An offline
// plan cannot know which deployments were approved earlier, so it checks all of them.
func (p *planner) checkRules() error {
	trust := p.Trust
	if _, changed := p.changed[signing.TrustUnit]; changed && !p.invalidTrust {
		var err error
		if trust, err = signing.LoadTreeTrust(p.source, p.Tree.Root); err != nil {
			return fmt.Errorf("read the new trust policy: %w", err)
		}
	}
	units := slices.Collect(maps.Values(p.changed))
	if trust != p.Trust {
		review, err := trust.ReviewAt(p.source, signing.Hash{}, p.Tree.Root, p.position(), p.verifyOptions())
		if err != nil {
			return fmt.Errorf("check the changes against the new trust policy: %w", err)
		}
		units = review.Units
	} else if p.State == nil {
		review, err := trust.ReviewAt(p.source, signing.Hash{}, p.Tree.Root, signing.Position{Environments: p.Environments}, p.verifyOptions())
		if err != nil {
			return fmt.Errorf("check the deployments against the trust policy: %w", err)
		}
		for _, u := range review.Units {
			if _, changed := p.changed[u.Unit]; !changed {
				units = append(units, u)
			}
		}
	}
	slices.SortFunc(units, func(a, b signing.UnitReview) int { return strings.Compare(a.Unit, b.Unit) })
	for _, u := range units {
		for _, need := range u.Needs {
			if u.Unit != signing.TrustUnit && !canBeMet(need) {
				p.plan.Refused = append(p.plan.Refused, unapprovable(u, need, p.Trust.Version, trust.Version))
				p.neverApproved[u.Unit] = true
			}
		}
	}
	return nil
}

// canBeMet reports whether enough signers have approved or may still approve.
func canBeMet(need signing.Requirement) bool {
	signers := slices.Concat(need.Have, need.Eligible)
	slices.Sort(signers)
	return len(slices.Compact(signers)) >= need.Need
}

// unapprovable explains why a requirement cannot be met, and how to change trust.yaml. The
// parameters current and written are the versions of the policy in force and of the working tree.
func unapprovable(u signing.UnitReview, need signing.Requirement, current, written int) Refusal {
	fix := "A root signer must change trust.yaml in a commit of its own"
	if current == written && current > 0 {
		fix += fmt.Sprintf(", set `version: %d`,", current+1)
	}
	r := Refusal{Unit: u.Unit, Environment: u.Environment, File: need.Paths[0]}
	if need.NoRule {
		r.Reason = string(signing.ReasonNoRule)
		r.Message = fmt.Sprintf("no rule in trust.yaml matches this file, so no signer can approve it\n%s and add a rule:\nrules:\n"+
			"  - {paths: [\"deployments/%s/**\"], approvals: 1}", fix, cmp.Or(u.Folder, u.Unit))
		return r
	}
	r.Reason = reasonNoSigners
	r.Message = fmt.Sprintf("this file needs %d approvals, but the signers with valid keys who may approve it are: %s\n"+
		"%s and add a signer, renew a key or lower `approvals`.",
		need.Need, strings.Join(orNone(need.Eligible), ", "), fix)
	return r
}

func orNone(names []string) []string {
	if len(names) == 0 {
		return []string{"none"}
	}
	return names
}
