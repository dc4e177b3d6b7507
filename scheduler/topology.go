package scheduler

import (
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// zoneLabel is the node label that identifies a failure domain.
const zoneLabel = "zone"

// topology is a tree that groups the nodes by the values of a list of labels, one level per label.
// Nodes that lack a label form one group.
//
// Nodes and groups are both called members, and share one numbering: first the nodes by index, then
// the groups. Group 0 is the root, and every group comes after its parent.
type topology struct {
	parent []int // by member: the number of its parent group, or -1 for the root
	sizes  []int // by group: the number of its direct members
	labels []string
}

// spreadLabels returns the labels over which replicas are spread, outermost first. These are the
// service's preferences followed by the zone. The pack strategy uses only the preferences.
func spreadLabels(pl desired.Placement) []string {
	if pl.Strategy == desired.Pack {
		return pl.Preferences
	}
	return append(pl.Preferences[:len(pl.Preferences):len(pl.Preferences)], zoneLabel)
}

// topology returns the topology for a placement. Services with the same labels share the cached
// result.
func (ns *nodeSet) topology(pl desired.Placement) *topology {
	labels := spreadLabels(pl)
	var key strings.Builder
	for _, label := range labels {
		key.WriteString(strconv.Quote(label))
	}
	t := ns.topologies[key.String()]
	if t == nil {
		t = newTopology(ns.all, labels)
		ns.topologies[key.String()] = t
	}
	return t
}

func newTopology(nodes []node, labels []string) *topology {
	type value struct {
		within int
		label  string
	}
	t := &topology{parent: make([]int, len(nodes), len(nodes)+1), sizes: []int{0}, labels: labels}
	t.parent = append(t.parent, -1)
	for _, label := range labels {
		groups := map[value]int{}
		for i := range nodes {
			v := value{t.parent[i], nodes[i].labels[label]}
			g, known := groups[v]
			if !known {
				g = len(t.sizes)
				groups[v] = g
				t.parent, t.sizes = append(t.parent, v.within), append(t.sizes, 0)
				t.sizes[v.within]++
			}
			t.parent[i] = g
		}
	}
	for i := range nodes {
		t.sizes[t.parent[i]]++
	}
	return t
}
