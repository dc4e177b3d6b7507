package scheduler

import (
	"container/heap"

	"github.com/jaco-sh/jaco/desired"
)

// ranking orders the candidate nodes for a replica. Each group of the topology is a heap of its
// members, so finding the best node and updating the order take logarithmic time.
type ranking struct {
	*topology
	nodes  []node
	pack   bool
	groups []group
	at     []int  // by member: its position in its group's heap, or -1 if it contains no candidate
	failed []bool // by node: a replica of the service failed there recently; may be nil
	image  []bool // by node: the node is known to have the image; may be nil
}

// group is a heap of nodes, or of smaller groups.
type group struct {
	ranking  *ranking
	replicas int // number of replicas of the service in the group
	members  []int
}

// rank returns a ranking of the nodes for which candidate returns true.
func (pl *placer) rank(q *request, candidate func(i int) bool) *ranking {
	t := pl.nodes.topology(q.spec.Placement)
	r := &ranking{
		topology: t, nodes: pl.nodes.all, pack: q.spec.Placement.Strategy == desired.Pack,
		groups: make([]group, len(t.sizes)), at: make([]int, len(t.parent)), failed: q.service.failedNodes(pl.nodes, pl.now),
		image: pl.nodesWithImage(q.spec.Container.Image),
	}
	room := make([]int, len(t.parent))
	for g, size := range t.sizes {
		r.groups[g], room = group{ranking: r, members: room[:0:size]}, room[size:]
	}
	for i := range pl.nodes.all {
		r.groups[t.parent[i]].replicas += pl.nodes.all[i].serviceReplicas
		r.at[i] = -1
		if candidate(i) {
			r.join(i)
		}
	}
	for g := len(r.groups) - 1; g >= 0; g-- { // children before parents
		heap.Init(&r.groups[g])
		member := len(r.nodes) + g
		r.at[member] = -1
		if g > 0 {
			r.groups[t.parent[member]].replicas += r.groups[g].replicas
			if len(r.groups[g].members) > 0 {
				r.join(member)
			}
		}
	}
	return r
}

// join appends a member to its group, before the group's heap is initialised.
func (r *ranking) join(member int) {
	g := &r.groups[r.parent[member]]
	r.at[member] = len(g.members)
	g.members = append(g.members, member)
}

// best returns the index of the best node, or -1 if there is none.
func (r *ranking) best() int {
	if len(r.groups[0].members) == 0 {
		return -1
	}
	return r.first(len(r.nodes))
}

// first returns the best node within a member of the topology, which is a group or a single node.
func (r *ranking) first(member int) int {
	for member >= len(r.nodes) {
		member = r.groups[member-len(r.nodes)].members[0]
	}
	return member
}

// count adds replicas to the groups that enclose the i-th node, and reorders the node and those groups.
func (r *ranking) count(i, replicas int) {
	for member := i; r.parent[member] >= 0; member = len(r.nodes) + r.parent[member] {
		g := &r.groups[r.parent[member]]
		g.replicas += replicas
		if r.at[member] >= 0 {
			heap.Fix(g, r.at[member])
		}
	}
}

// drop removes the i-th node, and any groups that become empty.
func (r *ranking) drop(i int) {
	empty := true
	for member := i; r.parent[member] >= 0; member = len(r.nodes) + r.parent[member] {
		g := &r.groups[r.parent[member]]
		if empty {
			heap.Remove(g, r.at[member])
		} else {
			heap.Fix(g, r.at[member])
		}
		empty = len(g.members) == 0
	}
}

// before reports whether one member (a node or a subgroup) ranks ahead of another member of the
// same group. The subgroup with fewer replicas of the service ranks ahead. Ties are broken by
// comparing the subgroups' best members.
func (r *ranking) before(a, b int) bool {
	for a >= len(r.nodes) {
		x, y := &r.groups[a-len(r.nodes)], &r.groups[b-len(r.nodes)]
		if x.replicas != y.replicas {
			return x.replicas < y.replicas
		}
		a, b = x.members[0], y.members[0]
	}
	return r.nodeBefore(a, b)
}

// nodeBefore reports whether the i-th node ranks ahead of the j-th. The spread strategy prefers the
// node with the fewest replicas of the service, then the fewest replicas overall. The pack strategy
// prefers the node with the most reserved memory, then the most reserved CPU, then the most
// replicas. Ties go to a node without a recent failure of the service, then to a node that has the
// image, then to the first node by name.
func (r *ranking) nodeBefore(i, j int) bool {
	a, b := &r.nodes[i], &r.nodes[j]
	switch {
	case r.pack && a.usedMemory != b.usedMemory:
		return a.usedMemory > b.usedMemory
	case r.pack && a.usedCPU != b.usedCPU:
		return a.usedCPU > b.usedCPU
	case r.pack && a.replicas != b.replicas:
		return a.replicas > b.replicas
	case !r.pack && a.serviceReplicas != b.serviceReplicas:
		return a.serviceReplicas < b.serviceReplicas
	case !r.pack && a.replicas != b.replicas:
		return a.replicas < b.replicas
	case r.failed != nil && r.failed[i] != r.failed[j]:
		return r.failed[j]
	case r.image != nil && r.image[i] != r.image[j]:
		return r.image[i]
	}
	return i < j
}

// shift changes the replica count of the i-th node, in order to evaluate a hypothetical move.
func (r *ranking) shift(i, replicas int) {
	r.nodes[i].serviceReplicas += replicas
	r.nodes[i].replicas += replicas
	r.count(i, replicas)
}

// compare returns the service's replica counts around the i-th and the j-th node. It uses the
// outermost topology level (such as the zone) at which the two counts differ. If they differ at no
// level, it returns the counts on the nodes themselves. The result label is the index of that level
// in r.labels, or len(r.labels) for the nodes themselves.
func (r *ranking) compare(i, j int) (atI, atJ, label int) {
	atI, atJ, label = r.nodes[i].serviceReplicas, r.nodes[j].serviceReplicas, len(r.labels)
	a, b := r.parent[i], r.parent[j]
	for l := len(r.labels) - 1; a != b; l-- {
		if x, y := r.groups[a].replicas, r.groups[b].replicas; x != y {
			atI, atJ, label = x, y, l
		}
		a, b = r.parent[len(r.nodes)+a], r.parent[len(r.nodes)+b]
	}
	return atI, atJ, label
}

// Len implements heap.Interface.
func (g *group) Len() int { return len(g.members) }

// Less implements heap.Interface.
func (g *group) Less(i, j int) bool { return g.ranking.before(g.members[i], g.members[j]) }

// Swap implements heap.Interface.
func (g *group) Swap(i, j int) {
	g.members[i], g.members[j] = g.members[j], g.members[i]
	g.ranking.at[g.members[i]], g.ranking.at[g.members[j]] = i, j
}

// Push implements heap.Interface. It does nothing, because groups only shrink.
func (g *group) Push(any) {}

// Pop implements heap.Interface. It returns nil, because no caller needs the removed member.
func (g *group) Pop() any {
	n := len(g.members) - 1
	g.ranking.at[g.members[n]] = -1
	g.members = g.members[:n]
	return nil
}
