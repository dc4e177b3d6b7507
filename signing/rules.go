package signing

// Rules is a version of the approval rules. A history must always be verified under the version
// that it was first accepted under.
type Rules int

// The versions of the approval rules. The values are stored: never renumber them.
const (
	// RulesWholeFile treats cluster.yaml as one path, and approves only changed content.
	RulesWholeFile Rules = iota
	// RulesSections adds the guarded sections of cluster.yaml, and reapproval of unchanged content.
	RulesSections
	// RulesFleetSize raises the size limit for all deployments together. A revision that exceeds the
	// limit stops only its own deployment, where earlier rules refuse the whole commit. A claim
	// for a merge also no longer needs the whole history as evidence; see ancestry.
	RulesFleetSize
	// RulesChanges approves changes, where earlier rules approve the resulting files; see Change. A
	// problem of one unit, or of the trust policy, no longer stops the other units.
	RulesChanges
	// RulesRelease5 exempts from a rollback floor the content that each deployment had at the floor's
	// commit. A revision also no longer ends a requested rollback unless it changes what would run.
	RulesRelease5
)

// checkPolicy returns an error if the policy has a field that releases with older rules refuse.
// Accepting such a policy during an upgrade would make the nodes disagree.
func (r Rules) checkPolicy(t *Trust) error {
	if r >= RulesChanges || t.newField == "" {
		return nil
	}
	return refuse(ReasonTrust, "trust.yaml: the field %s needs a newer version of JACO on every node: finish the upgrade first", t.newField)
}
