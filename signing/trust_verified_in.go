package signing

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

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
		return trustError(n.Line, "%s: the rule also applies in %s, which would wait for itself: limit the rule with a field such as environments: [prod]", what, name)
	case !slices.ContainsFunc(r.trust.Clusters, func(c Cluster) bool { return len(c.CA) > 0 && slices.Contains(c.Environments, name) }):
		return trustError(n.Line, "%s: no cluster may sign receipts for %s: add the entry that `jaco status keys` prints on that cluster to the top-level field clusters", what, name)
	}
	made.verifiedIn.Environment = name
	made.verifiedIn.For, err = duration(f["for"], what+": for")
	return err
}
