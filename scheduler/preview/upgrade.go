package preview

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/verified"
)

// upgrades warns about the nodes whose version of jacod the change alters.
func (p *planner) upgrades(next *verified.View) {
	wanted := next.Cluster.Upgrade
	if wanted == nil || wanted.Equal(p.State.View.Cluster.Upgrade) {
		return
	}
	from := map[string][]string{}
	for _, n := range p.State.Nodes {
		if n.Version != wanted.Version && !removesNode(next, n.Name) {
			from[n.Version] = append(from[n.Version], n.Name)
		}
	}
	for _, version := range slices.Sorted(maps.Keys(from)) {
		slices.Sort(from[version])
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf("jacod will change from %s to %s on %s, one node at a time; containers keep running, but the edge (mesh, DNS and ingress) restarts",
			version, wanted.Version, strings.Join(from[version], ", ")))
	}
}
