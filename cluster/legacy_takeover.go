package cluster

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// LegacyRequirement returns the approvals that a takeover needs and has under the rules before signing.RulesChanges.
// The signers of the file with the takeover's line must also be allowed to approve the owner's compose.yaml. The result
// is nil if approvals make no difference.
func (t TakeOver) LegacyRequirement(deployment string, unit signing.Unit, need desired.Need) *signing.Requirement {
	owner, holds := t.ownerOf(deployment, need)
	if t.Rules >= signing.RulesChanges || holds || need.Cluster != "" || t.leavesEnvironment(deployment, owner, need) != "" {
		return nil
	}
	folder, environment := t.Position.Locate(owner)
	r := t.Trust.In(environment).AlsoApproves("deployments/"+folder+"/compose.yaml", need.File, unit, t.Now)
	return &r
}

// legacyAdvice explains how to get the missing approvals. It returns "" if none are missing.
func legacyAdvice(r *signing.Requirement) string {
	const needs = "that needs approval from signers who may also approve that deployment: "
	switch {
	case r.Met():
		return ""
	case len(r.Eligible) < r.Need:
		return needs + "too few signers may approve both deployments"
	case r.Need == 1:
		return needs + "ask " + strings.Join(r.Eligible, " or ") + " to sign a change of this file"
	}
	have := "none"
	if len(r.Have) > 0 {
		have = strings.Join(r.Have, ", ")
	}
	return fmt.Sprintf("%s%d of %s must approve (approvals so far: %s): change this file again, and push the commit together with all its approvals",
		needs, r.Need, strings.Join(r.Eligible, ", "), have)
}
