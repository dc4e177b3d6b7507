package cluster

import (
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// LastNodeAdvice explains why a removal of all nodes has no effect.
const LastNodeAdvice = "`availability: removed` would remove the cluster's last node: delete that line, " +
	"and follow docs/start/install.md#uninstall to stop using JACO"

// RemovesAll reports whether cluster.yaml marks every member as removed.
func RemovesAll(settings *desired.Cluster, members []Node) bool {
	return len(members) > 0 && !slices.ContainsFunc(members, func(n Node) bool { return settings.Nodes[n.Name].Availability != desired.NodeRemoved })
}

// Removes reports whether a member has to leave the cluster. No member leaves while cluster.yaml marks
// all of them as removed, because their services could run nowhere. The view may be nil.
func (v *View) Removes(node string, members []Node) bool {
	return v != nil && v.Cluster.Nodes[node].Availability == desired.NodeRemoved && !RemovesAll(&v.Cluster, members)
}
