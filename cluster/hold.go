package cluster

import (
	"reflect"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// Hold records why the newest revision of a deployment must not start on its data. It is independent of the
// deployment's rollback, because a revision that never started ends no rollback.
//
// Old logs store a hold in the fields of a rollback; see withHoldAsRollback.
type Hold struct {
	// Revision is the held revision, in whose place an earlier revision runs. It is zero if no earlier
	// revision replaces the held revision. Only Awaits is then set.
	Revision signing.Hash
	Reason   string
	// NeedsCommit is the first service whose wait only a commit can end, or "".
	NeedsCommit string
	// Awaits lists the Docker volumes and host paths that the hold protects; see Binding.
	Awaits []string
}

// withHoldAsRollback returns d in the old form, in which a held revision replaces the revision that was rolled back.
func (d DeploymentStatus) withHoldAsRollback() DeploymentStatus {
	if !d.Hold.Revision.IsZero() {
		d.RolledBack, d.OnRequest = d.Hold.Revision, false
		d.Failure, d.FailedService = d.Hold.Reason, d.Hold.NeedsCommit
	}
	d.Hold = Hold{Awaits: d.Hold.Awaits}
	return d
}

// withRollbackAsHold converts d from the old form, in which an automatic rollback that awaits data is a hold.
func (d DeploymentStatus) withRollbackAsHold() DeploymentStatus {
	if d.RolledBack.IsZero() || d.OnRequest || len(d.Hold.Awaits) == 0 {
		return d
	}
	d.Hold = Hold{Revision: d.RolledBack, Reason: d.Failure, NeedsCommit: d.FailedService, Awaits: d.Hold.Awaits}
	d.RolledBack, d.Failure, d.FailedService = signing.Hash{}, "", ""
	return d
}

// deployment encodes a status. It uses the old form of a hold if that form loses nothing. A record that was
// stored in an older format is therefore encoded to the same bytes.
func (w *encoder) deployment(v DeploymentStatus) *jacov1.DeploymentStatus {
	if old := v.withHoldAsRollback(); reflect.DeepEqual(old.withRollbackAsHold(), v) {
		m := w.deploymentWithoutHold(old)
		m.Awaits = v.Hold.Awaits
		return m
	}
	m := w.deploymentWithoutHold(v)
	m.Hold = &jacov1.Hold{
		Revision:    w.hash(v.Hold.Revision),
		Reason:      w.text(v.Hold.Reason),
		NeedsCommit: v.Hold.NeedsCommit,
		Awaits:      v.Hold.Awaits,
	}
	return m
}

// deployment decodes a status with either form of a hold.
func (r *decoder) deployment(m *jacov1.DeploymentStatus) DeploymentStatus {
	d, hold := r.deploymentWithoutHold(m), m.GetHold()
	if hold == nil {
		d.Hold.Awaits = m.GetAwaits()
		return d.withRollbackAsHold()
	}
	d.Hold = Hold{
		Revision:    r.hash(hold.GetRevision()),
		Reason:      hold.GetReason(),
		NeedsCommit: hold.GetNeedsCommit(),
		Awaits:      hold.GetAwaits(),
	}
	return d
}
