package agent

import (
	"cmp"

	"github.com/jaco-sh/jaco/desired"
)

const (
	// previewOOMScore is the highest oom_score_adj, so the kernel kills a preview first, however small it is.
	previewOOMScore = 1000
	// previewCPUShares is a sixteenth of the default with cgroup v1. With cgroup v2, runc 1.1 converts it to a
	// cpu.weight of 3, against a default of 100. A preview can still pass its health checks on a busy node.
	previewCPUShares = 64
	// previewPidsLimit keeps a preview without pids_limit from filling the node's process table. It is below the
	// limit of about 1150 that systemd gives each other container on a node with 1 GiB of memory.
	previewPidsLimit = 1024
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
