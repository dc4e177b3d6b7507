package agent

import (
	"cmp"

	"github.com/jaco-sh/jaco/desired"
)

const (
	// previewOOMScore is the highest oom_score_adj, so the kernel kills a preview first, however small it is.
	previewOOMScore = 1000
	// previewCPUShares is a sixteenth of the default. A preview can still pass its health checks on a busy node.
	previewCPUShares = 64
	// previewPidsLimit keeps a preview without pids_limit from filling the node's process table.
	previewPidsLimit = 2048
)

// previewResources returns the resources of a preview's container. It keeps the limits of the compose files, but not their
// priorities, which a preview usually inherits from production.
func previewResources(r desired.Resources) desired.Resources {
	r.OOMScoreAdj = previewOOMScore
	r.CPUShares = min(cmp.Or(r.CPUShares, previewCPUShares), previewCPUShares)
	r.PidsLimit = cmp.Or(r.PidsLimit, previewPidsLimit)
	r.MemoryReservation = 0 // the kernel would reclaim the memory of other containers first
	return r
}
