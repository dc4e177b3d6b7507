package agent

import (
	"maps"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// missedExits lists the replicas whose containers ended while the agent could not watch them, as in a reboot. The
// heartbeat that makes the node Ready again must name them, because the log still records them as healthy.
type missedExits struct {
	mu         sync.Mutex
	containers map[string]string // the IDs of the ended containers, by replica ID
}

// find records the ended containers of a listing.
func (m *missedExits) find(listed map[string]engine.Container) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.containers = map[string]string{}
	for id := range listed {
		if replica := listed[id].Labels[engine.LabelReplica]; replica != "" && listed[id].Status.Ended() {
			m.containers[replica] = id
		}
	}
}

// dropRecorded forgets the replicas whose records are correct again. The input must be up to date.
func (m *missedExits) dropRecorded(in *input) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for replica, id := range m.containers {
		seemsLive := slices.ContainsFunc(in.assigned, func(r cluster.Replica) bool {
			return r.ID == replica && r.ContainerID == id && r.Phase.Live()
		})
		if !seemsLive || !in.containers[id].Status.Ended() {
			delete(m.containers, replica)
		}
	}
}

// replicas returns the IDs of the replicas.
func (m *missedExits) replicas() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.containers))
}
