package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// divergenceWarnings reports the nodes whose audit chain differs from the majority's or, if there is no
// majority, from that of the answering node.
func divergenceWarnings(in Input) (out []string) {
	leader := in.Soft.FromLeader
	if leader == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(leader.Diverged)) {
		out = append(out, fmt.Sprintf("the cluster state of node %s differs from that of the other voters\n"+
			"The node fetches the state again by itself. Check its memory and disk.", name))
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(leader.Nodes)), func(name string) bool {
		return name == in.Soft.Node || in.Snapshot.CompareAudit(leader.Nodes[name].Audit.Head()) != cluster.ChainDiffers
	})
	if len(out) > 0 || len(others) == 0 {
		return out
	}
	return []string{fmt.Sprintf("the cluster state of node %s differs from that of %s, and no majority of the voters shows which is right\n"+
		"Start any voter that is down. Otherwise see \"The state of two nodes differs\" in docs/operate/failures.md.", in.Soft.Node, strings.Join(others, ", "))}
}
