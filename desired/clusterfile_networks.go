package desired

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// engineNetworks are Docker's predefined networks.
var engineNetworks = []string{"bridge", "host", "none"}

// readSharedNetworks reads the networks section of cluster.yaml. Deployments join these networks
// with external: true.
func readSharedNetworks(v *value, name string, rep *report) []SharedNetwork {
	rep.expect(name, yamlschema.Of(yamlschema.Object))
	if v.shape != mapping {
		rep.addf(v.line, name, "must be a mapping of network names")
		return nil
	}
	var out []SharedNetwork
	for _, e := range v.entries {
		here := join(name, e.key)
		switch {
		case len(e.key) > maxEngineName || !objectName.MatchString(e.key):
			rep.addf(e.line, here, "invalid network name: use at most %d letters, digits, . _ and -", maxEngineName)
		case slices.Contains(engineNetworks, e.key) || strings.HasPrefix(e.key, enginePrefix) || strings.Contains(e.key, bridgeMark):
			rep.addf(e.line, here, "the name is reserved by Docker or JACO; choose another name")
		}
		n := SharedNetwork{Name: e.key}
		if !e.value.isNull() {
			rep.fields(e.value, here, map[string]func(entry, string){
				"internal": func(e entry, name string) { n.Internal = rep.boolean(e.value, name) },
			})
		}
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b SharedNetwork) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
