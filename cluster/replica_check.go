package cluster

import (
	"cmp"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// CheckState is a node's report on the x-jaco-healthcheck of a running replica.
type CheckState struct {
	// Responds is set while the replica is Unhealthy, but responds to its check, for example with status 503.
	Responds bool
	// Tried is the hash of another spec that differs only in its healthcheck, once the node has tried that check on the
	// replica. Failure is the error of the check, or "" if it has passed.
	Tried, Failure string
}

// Passed reports whether the healthcheck of another spec has passed on the replica.
func (c CheckState) Passed(specHash string) bool { return c.Tried == specHash && c.Failure == "" }

// CheckChange gives a running replica a spec that differs only in its healthcheck. The container keeps running.
type CheckChange struct {
	Replica  string // the ID
	Revision signing.Hash
	SpecHash string
}

// ContainerSpec returns the hash of the spec with which the replica's container was created.
func (r *Replica) ContainerSpec() string { return cmp.Or(r.FirstSpecHash, r.SpecHash) }

// RespondsWithErrors reports whether a replica has served, and now responds to its healthcheck with an error. If no
// replica of its service is ready, the cause is probably a fault that they share, such as a database that is down.
func (r *Replica) RespondsWithErrors() bool {
	hasServed := !r.HealthyAt.IsZero()
	return r.Check.Responds && hasServed && !r.Stop
}

// withCheck returns r with another healthcheck. A replica that has passed that check is Healthy.
func withCheck(r Replica, c CheckChange, now time.Time) Replica {
	r.FirstSpecHash = r.ContainerSpec()
	r.Revision = c.Revision
	r.SpecHash = c.SpecHash
	if r.Check.Passed(c.SpecHash) {
		return WithReport(r, ReplicaReport{Phase: Healthy}, now)
	}
	return r
}

func (t *applier) changeCheck(c CheckChange) error {
	if c.Revision.IsZero() || c.SpecHash == "" {
		return fmt.Errorf("%w: the new healthcheck of replica %s has no revision or spec", ErrInvalid, c.Replica)
	}
	old := replicas().get(t.tables, c.Replica)
	if old == nil || !old.Phase.Live() {
		return fmt.Errorf("%w: replica %s is not running, so its healthcheck cannot change", ErrConflict, c.Replica)
	}
	r := withCheck(*old, c, t.clockTime())
	r.ModifyIndex = t.index
	t.changed = true
	return replicas().put(t.tables, r)
}
