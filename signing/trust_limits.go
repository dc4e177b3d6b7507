package signing

import (
	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/limit"
)

// NearLimits returns a warning for each limit of trust.yaml that the policy has almost reached.
func (t *Trust) NearLimits() limit.Warnings { return t.nearLimits }

// checkLimits records the limits that the parsed policy has almost reached. The parameters size and
// nodes are the file's length and its number of YAML nodes.
func (r *trustReader) checkLimits(size, nodes int) {
	const (
		usePatterns   = "Use patterns to cover several deployments with one entry."
		removeSigners = "Remove the signers and keys that are no longer in use."
	)
	check := func(l limit.Limit, used int) { r.trust.nearLimits.Check(l, trustFile, int64(used)) }
	check(limit.Limit{Of: "file size", Max: maxTrustSize, Bytes: true, Remedy: "Move keys into files below keys/."}, size)
	check(limit.Limit{Of: "YAML nodes", Max: maxTrustNodes, Remedy: usePatterns}, nodes)
	check(limit.Limit{Of: "signers", Max: maxSigners, Remedy: removeSigners}, len(r.trust.Signers))
	check(limit.Limit{Of: "keys", Max: maxKeys, Remedy: removeSigners}, r.keys)
	check(limit.Limit{Of: "rules", Max: maxRules, Remedy: usePatterns}, len(r.trust.rules))
	check(limit.Limit{Of: "path patterns", Max: maxPatterns, Remedy: usePatterns}, r.patterns)
	check(limit.Limit{Of: "entries of allow", Max: maxAllowed, Remedy: "Remove the entries of deployments that no longer exist."}, r.allowEntries)
	check(limit.Limit{Of: "revoked keys", Max: maxRevoked, Remedy: "Remove the oldest revocations, after you have removed their keys from all signers."}, len(r.trust.Revoked))
	check(limit.Limit{Of: "environments", Max: maxEnvironments, Remedy: "Remove unused environments."}, len(r.trust.Environments))
	check(limit.Limit{Of: "clusters", Max: maxClusters, Remedy: "Remove the clusters that no longer exist."}, len(r.trust.Clusters))
	check(limit.Limit{Of: "reserved domains and port ranges", Max: maxReserved, Remedy: "Use wildcards and ranges."}, r.trust.reserved.count())
}

// countNodes returns the number of nodes in a document that checkNodes has accepted.
func countNodes(n *yaml.Node) int {
	count := 1
	for _, child := range n.Content {
		count += countNodes(child)
	}
	return count
}
