package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/liveness"
)

// memoryPressureWarnings returns a warning for each node whose processes have recently waited for memory. The text has
// no measured values, so it stays the same while the pressure lasts.
func memoryPressureWarnings(in Input) (out []string) {
	if in.Soft.FromLeader == nil {
		return nil
	}
	stalls := in.Soft.FromLeader.MemoryStalls
	for _, node := range slices.Sorted(maps.Keys(stalls)) {
		if isUnresponsive(in, node) {
			continue
		}
		cause, remedy := "the machine has free memory, so a container may be at its own limit", "Raise the memory limit of a service that has reached it."
		if stalls[node].MachineFull {
			cause, remedy = "the machine's memory was almost used up", "Limit or move the largest services, or add memory."
		}
		out = append(out, fmt.Sprintf("processes on node %s have stalled on memory in the last %.0f minutes; %s\n"+
			"Its containers may respond slowly or be killed. Run `jaco status usage DEPLOYMENT` to see their memory use. %s",
			node, liveness.StallPeriod.Minutes(), cause, remedy))
	}
	return out
}
