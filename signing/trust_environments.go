package signing

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Limits of the "clusters" section of trust.yaml.
const (
	maxClusters   = 200
	maxClusterCAs = 16
)

// Cluster is an entry of the "clusters" section of trust.yaml.
type Cluster struct {
	// Name is the entry's key. It need not match the name that the cluster was initialized with.
	Name string
	// ID is the cluster's id, 16 hexadecimal digits.
	ID string
	// Environments are added to the cluster's pinned environments, in this order.
	Environments []string
	// CA lists the fingerprints ("sha256:…") of the CAs whose nodes may sign receipts.
	CA []string
}

// In returns the policy with the rules and privileges that apply in an environment. A policy from
// ParseTrust, like In(""), has only the rules and privileges that name no environment. Use
// Position.Locate to find the environment of a unit.
func (t *Trust) In(environment string) *Trust {
	if len(t.Environments) == 0 || t.environment == environment {
		return t
	}
	scoped := *t
	scoped.environment = environment
	return &scoped
}

// For returns the policy that applies to a unit of the position.
func (t *Trust) For(p Position, unit string) *Trust {
	_, environment := p.Locate(unit)
	if t.reserved.count() == 0 {
		return t.In(environment)
	}
	scoped := *t.In(environment)
	scoped.pinned = p.Environments
	return &scoped
}

// Declares reports whether trust.yaml lists the environment.
func (t *Trust) Declares(environment string) bool {
	return slices.Contains(t.Environments, environment)
}

// Extend returns the pinned environments of the cluster with that id, followed by those that the
// cluster's entry in trust.yaml adds. It does not modify pinned.
func (t *Trust) Extend(pinned []string, clusterID string) []string {
	for _, c := range t.Clusters {
		for _, name := range c.Environments {
			if c.ID == clusterID && !slices.Contains(pinned, name) {
				pinned = append(slices.Clip(pinned), name)
			}
		}
	}
	return pinned
}

// appliesIn reports whether a rule or grant with the given "environments" field applies in an
// environment.
func appliesIn(listed []string, environment string) bool {
	return listed == nil || slices.Contains(listed, environment)
}

// environments reads the top-level list of environments.
func (r *trustReader) environments(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	names, err := texts(n, "environments")
	if err != nil {
		return err
	}
	if len(names) > maxEnvironments {
		return trustError(n.Line, "more than %d environments", maxEnvironments)
	}
	for i, name := range names {
		if err := CheckEnvironmentName(name); err != nil {
			return trustError(n.Content[i].Line, "environments: %w", err)
		}
	}
	r.trust.Environments = names
	return nil
}

// environmentList reads a non-empty list of declared environments. It returns nil if n is nil.
func (r *trustReader) environmentList(n *yaml.Node, what string) ([]string, error) {
	if n == nil {
		return nil, nil
	}
	names, err := texts(n, what+": environments")
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, trustError(n.Line, "%s: environments: the list is empty", what)
	}
	for i, name := range names {
		if !r.trust.Declares(name) {
			return nil, trustError(n.Content[i].Line, "%s: environment %q is not declared: add it to the top-level field environments", what, clip([]byte(name)))
		}
	}
	return names, nil
}

// clusters reads the "clusters" section.
func (r *trustReader) clusters(n *yaml.Node) error {
	if n == nil {
		return nil
	}
	byName := make(map[string]Cluster)
	ids := make(map[string]string)
	err := eachField(n, "clusters", func(name, value *yaml.Node) error {
		if len(byName) == maxClusters {
			return trustError(name.Line, "more than %d clusters", maxClusters)
		}
		if !isSignerName(name.Value) {
			return trustError(name.Line, "cluster %q: expected a name of up to 64 characters (a-z, 0-9, dot, underscore and hyphen) that starts with a letter or digit",
				clip([]byte(name.Value)))
		}
		c, err := r.cluster(name.Value, value)
		if err != nil {
			return err
		}
		if other, taken := ids[c.ID]; taken {
			return trustError(value.Line, "cluster %s: id %s is already listed for cluster %s", c.Name, c.ID, other)
		}
		byName[c.Name], ids[c.ID] = c, c.Name
		return nil
	})
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		r.trust.Clusters = append(r.trust.Clusters, byName[name])
	}
	return err
}

// cluster reads one entry of the "clusters" section.
func (r *trustReader) cluster(name string, n *yaml.Node) (Cluster, error) {
	c, what := Cluster{Name: name}, "cluster "+name
	f, err := fields(n, what, clusterSchema.Names()...)
	if err != nil {
		return c, err
	}
	for _, field := range clusterSchema.Required {
		if f[field] == nil {
			return c, trustError(n.Line, "%s: field %q is missing", what, field)
		}
	}
	// YAML takes some ids for numbers, so the node's tag is ignored.
	if c.ID = f["id"].Value; !isHex(c.ID, 16) {
		return c, trustError(f["id"].Line, "%s: id: expected the cluster's id, 16 lower-case hexadecimal digits, got %s", what, kindName(f["id"]))
	}
	if c.Environments, err = r.environmentList(f["environments"], what); err != nil || f["ca"] == nil {
		return c, err
	}
	if c.CA, err = texts(f["ca"], what+": ca"); err != nil {
		return c, err
	}
	if len(c.CA) > maxClusterCAs {
		return c, trustError(f["ca"].Line, "%s: ca: more than %d fingerprints", what, maxClusterCAs)
	}
	for i, fingerprint := range c.CA {
		if sum, found := strings.CutPrefix(fingerprint, "sha256:"); !found || !isHex(sum, 64) {
			return c, trustError(f["ca"].Content[i].Line, "%s: ca: expected sha256: and 64 lower-case hexadecimal digits, got %q", what, clip([]byte(fingerprint)))
		}
	}
	return c, nil
}

// isHex reports whether s consists of n lower-case hexadecimal digits.
func isHex(s string, n int) bool { return len(s) == n && strings.Trim(s, digits+"abcdef") == "" }

// verifiedIn reads the field verified_in of a rule. It refuses a requirement that no receipt could
// ever meet. The rule's environments and the "clusters" section must have been read.
func (r *trustReader) verifiedIn(made *rule, n *yaml.Node) error {
	if n == nil {
		return nil
	}
	const what = "rule: verified_in"
	f, err := fields(n, what, verifiedInSchema.Names()...)
	if err != nil {
		return err
	}
	for _, field := range verifiedInSchema.Required {
		if f[field] == nil {
			return trustError(n.Line, "%s: field %q is missing", what, field)
		}
	}
	name, err := text(f["environment"], what+": environment")
	if err != nil {
		return err
	}
	switch {
	case !r.trust.Declares(name):
		return trustError(n.Line, "%s: environment %q is not declared: add it to the top-level field environments", what, clip([]byte(name)))
	case appliesIn(made.environments, name):
		return trustError(n.Line, "%s: the rule also applies in %s, which would wait for itself: limit the rule with a field such as environments: [prod]",
			what, name)
	case !slices.ContainsFunc(r.trust.Clusters, func(c Cluster) bool { return len(c.CA) > 0 && slices.Contains(c.Environments, name) }):
		return trustError(n.Line, "%s: no cluster may sign receipts for %s: "+
			"add the entry that `jaco status keys` prints on that cluster to the top-level field clusters", what, name)
	}
	made.verifiedIn.Environment = name
	made.verifiedIn.For, err = duration(f["for"], what+": for")
	return err
}
