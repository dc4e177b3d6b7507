package signing

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxAllowed limits the number of entries in the "allow" section of trust.yaml, and the number of
// privileges in each entry.
const maxAllowed = 1_000

// settings reads the top-level options that do not refer to signers.
func (r *trustReader) settings(top map[string]*yaml.Node) error {
	flags := []struct {
		name string
		to   *bool
	}{
		{"combine_approvals", &r.trust.CombineApprovals},
		{"merges_approve", &r.trust.MergesApprove},
		{"require_target", &r.trust.RequireTarget},
	}
	for _, f := range flags {
		if n := top[f.name]; n != nil {
			var err error
			if *f.to, err = flag(n, f.name); err != nil {
				return err
			}
		}
	}
	r.trust.RestrictsMetadata = true
	r.trust.NamesInEnvironment = true
	choices := []struct {
		name, on string // on is the value that sets the field
		to       *bool
	}{
		{"cloud_metadata", "restricted", &r.trust.RestrictsMetadata},
		{"history", "first-parent", &r.trust.FirstParent},
		{"images", "pinned", &r.trust.ImagesPinned},
		{"service_names", "environment", &r.trust.NamesInEnvironment},
		{"unsigned_commits", "wait", &r.trust.UnsignedWait},
	}
	for _, name := range []string{"cloud_metadata", "combine_approvals"} {
		if top[name] != nil {
			r.trust.release5Field = name
		}
	}
	if top["service_names"] != nil {
		r.trust.release6Field = "service_names"
	}
	if top["unsigned_commits"] != nil {
		r.trust.newField = "unsigned_commits"
	}
	if n := top["rollback_approvals"]; n != nil {
		var err error
		if r.trust.RollbackApprovals, err = number(n, "rollback_approvals"); err != nil {
			return err
		}
		r.trust.newField = "rollback_approvals"
	}
	if n := top["emergency_approvals"]; n != nil {
		var err error
		if r.trust.EmergencyApprovals, err = number(n, "emergency_approvals"); err != nil {
			return err
		}
	}
	if n := top["downgrade_approvals"]; n != nil {
		var err error
		if r.trust.DowngradeApprovals, err = number(n, "downgrade_approvals"); err != nil {
			return err
		}
	}
	for _, c := range choices {
		if n := top[c.name]; n != nil {
			value, err := choice(n, c.name, trustSchema.Fields[c.name].Enum...)
			if err != nil {
				return err
			}
			*c.to = value == c.on
		}
	}
	if err := r.clusterKeys(top["cluster_keys"]); err != nil {
		return err
	}
	return r.freshness(top["freshness"])
}

// clusterKeys reads the "cluster_keys" section, whose counters request a rotation of the cluster's
// own keys.
func (r *trustReader) clusterKeys(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	f, err := fields(n, "cluster_keys", clusterKeysSchema.Names()...)
	if err != nil {
		return err
	}
	for _, key := range []struct {
		name string
		to   *uint32
	}{{"ca", &r.trust.ClusterKeys.CA}, {"secret", &r.trust.ClusterKeys.Secret}} {
		if f[key.name] == nil {
			continue
		}
		generation, err := number(f[key.name], "cluster_keys: "+key.name)
		if err != nil {
			return err
		}
		*key.to = uint32(generation)
	}
	return nil
}

// clusterSections reads the delegations of guarded sections of cluster.yaml.
func (r *trustReader) clusterSections(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	sections, err := fields(n, "cluster_sections", GuardedSections()...)
	if err != nil {
		return err
	}
	r.trust.sections = make(map[string]*rule)
	for _, name := range GuardedSections() {
		if sections[name] == nil {
			continue
		}
		what := "cluster_sections: " + name
		f, err := fields(sections[name], what, sectionSchema.Names()...)
		if err != nil {
			return err
		}
		if f["signers"] == nil {
			return trustError(sections[name].Line, "%s: field \"signers\" is missing", what)
		}
		made := &rule{}
		if err := r.approvers(made, f, what); err != nil {
			return err
		}
		r.trust.sections[SectionPath(name)] = made
	}
	return nil
}

// approvers reads the YAML fields "signers" and "approvals" into a rule.
func (r *trustReader) approvers(made *rule, f map[string]*yaml.Node, what string) error {
	var err error
	if f["signers"] != nil {
		if made.signers, err = r.names(f["signers"], what); err != nil {
			return err
		}
	}
	for _, name := range made.signers {
		if r.trust.signer(name).Class == Forge {
			return trustError(f["signers"].Line, "%s: %s is a forge, and a forge's signature never counts as an approval", what, name)
		}
	}
	made.approvals = 1
	if approvals := f["approvals"]; approvals != nil {
		if made.approvals, err = number(approvals, what+": approvals"); err != nil {
			return err
		}
		if have := r.eligible(made); made.approvals > have {
			return trustError(approvals.Line, "%s: approvals: %d exceeds the number of eligible signers (%d), so no change could be approved",
				what, made.approvals, have)
		}
	}
	return nil
}

// eligible counts the signers that a rule allows, ignoring expiry and revocations.
func (r *trustReader) eligible(made *rule) int {
	if made.signers != nil {
		return len(made.signers)
	}
	people := 0
	for _, s := range r.trust.Signers {
		if s.Class == Person {
			people++
		}
	}
	return people
}

// freshness reads the setting for Trust.MaxAge.
func (r *trustReader) freshness(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	f, err := fields(n, "freshness", freshnessSchema.Names()...)
	if err != nil {
		return err
	}
	if age := f["max_age"]; age != nil {
		r.trust.MaxAge, err = duration(age, "freshness: max_age")
	}
	return err
}

// allow reads the privileges of the deployments. The default is no privileges.
func (r *trustReader) allow(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	nodes, err := items(n, "allow")
	if err != nil {
		return err
	}
	if r.allowEntries = len(nodes); r.allowEntries > maxAllowed {
		return trustError(n.Line, "allow: more than %d entries", maxAllowed)
	}
	for _, node := range nodes {
		if err := r.allowEntry(node); err != nil {
			return err
		}
	}
	return nil
}

// allowEntry reads one entry of the "allow" section.
func (r *trustReader) allowEntry(n *yaml.Node) error {
	f, err := fields(n, "allow", allowSchema.Names()...)
	if err != nil {
		return err
	}
	for _, name := range allowSchema.Required {
		if f[name] == nil {
			return trustError(n.Line, "allow: field %q is missing", name)
		}
	}
	deployment, err := text(f["deployment"], "allow: deployment")
	if err != nil {
		return err
	}
	if deployment != everyDeployment && deploymentNameProblem(deployment) != notBlocked {
		return trustError(f["deployment"].Line, "allow: deployment %q: expected the name of a folder under deployments/, or \"*\" for all",
			clip([]byte(deployment)))
	}
	environments, err := r.environmentList(f["environments"], "allow")
	if err != nil {
		return err
	}
	slices.Sort(environments)
	if slices.ContainsFunc(r.trust.grants[deployment], func(g grant) bool { return slices.Equal(g.environments, environments) }) {
		return trustError(f["deployment"].Line, "allow: duplicate deployment %q; list all its privileges in one entry", deployment)
	}
	privileges, err := texts(f["privileges"], "allow: privileges")
	if err != nil {
		return err
	}
	if len(privileges) > maxAllowed {
		return trustError(f["privileges"].Line, "allow: more than %d privileges", maxAllowed)
	}
	for i, privilege := range privileges {
		if err := checkPrivilege(privilege); err != nil {
			return trustError(f["privileges"].Content[i].Line, "allow: %w", err)
		}
		if strings.HasPrefix(privilege, portPrivilege) {
			r.trust.newField = "allow with the privilege " + privilege
		}
		if privilege == cloudMetadataPrivilege || privilege == commandSecretsPrivilege {
			r.trust.release5Field = "allow with the privilege " + privilege
		}
	}
	r.trust.grants[deployment] = append(r.trust.grants[deployment], grant{environments: environments, privileges: privileges})
	return nil
}
