package verifier

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// CheckRunningRevisions returns an error if this version cannot compile a revision that another version
// has accepted, and that is still in force or has replicas. The node then has no spec from which to
// restart those replicas. The result is nil until the first view is published.
func (v *Verifier) CheckRunningRevisions() error {
	state := v.config.State.Read()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.record == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(v.record.Units)) {
		unit := v.record.Units[name]
		for _, pin := range unit.pins() {
			result := v.compiled[pin.key(name)]
			if result == nil || result.invalid == nil {
				continue
			}
			if pin == unit.Active || hasReplicas(state, name, pin.Revision) {
				return fmt.Errorf("revision %s of %s does not compile: %w", pin.Revision.Short(), name, result.invalid)
			}
		}
	}
	return nil
}

// hasReplicas reports whether a revision of a deployment has a replica that has not ended.
func hasReplicas(state *cluster.Snapshot, deployment string, revision signing.Hash) bool {
	return slices.ContainsFunc(state.ReplicasOf(deployment), func(r cluster.Replica) bool {
		return r.Revision == revision && !r.Phase.Final()
	})
}
