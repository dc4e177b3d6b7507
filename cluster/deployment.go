package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

func deployments() table[DeploymentStatus] {
	return table[DeploymentStatus]{
		in:         func(t *tables) *rows { return &t.deployments },
		key:        func(d *DeploymentStatus) string { return d.Name },
		deployment: func(d *DeploymentStatus) string { return d.Name },
	}
}

// putDeployment replaces a deployment's status. An identical status changes nothing.
func (t *applier) putDeployment(d DeploymentStatus) error {
	if err := checkName("deployment", d.Name); err != nil {
		return err
	}
	d.CreateIndex, d.ModifyIndex = t.index, t.index
	var request RunID
	var pulled signing.Hash
	if old := deployments().get(t.tables, d.Name); old != nil {
		request = old.Request
		pulled = old.Pulled
		d.CreateIndex, d.ModifyIndex = old.CreateIndex, old.ModifyIndex
		if reflect.DeepEqual(d, *old) {
			return nil
		}
		d.ModifyIndex = t.index
	}
	if d.Pulled != pulled {
		if err := t.dropUpdateBackups(d.Name, d.Pulled); err != nil {
			return err
		}
	}
	action := signing.ActionRetry
	if q := tagRequests().get(t.tables, string(d.Request[:])); q != nil && q.Action() == signing.ActionRollback {
		action = signing.ActionRollback
	}
	if err := t.beginRollingAction(action, ServiceKey{Deployment: d.Name}, request, d.Request); err != nil {
		return err
	}
	t.changed = true
	return deployments().put(t.tables, d)
}

func (t *applier) dropDeployment(name string) error {
	if deployments().get(t.tables, name) == nil {
		return fmt.Errorf("%w: no deployment %q to drop", ErrConflict, name)
	}
	t.changed = true
	if err := t.endInterventions(name); err != nil {
		return err
	}
	return deployments().drop(t.tables, name)
}

// FallsBackTo reports whether an automatic rollback would run services of the given revision.
func (d DeploymentStatus) FallsBackTo(revision signing.Hash) bool {
	return revision == d.Converged || slices.ContainsFunc(d.Kept, func(k KeptService) bool { return k.Healthy == revision || k.Starting == revision })
}

// KeptService is a service that is exempt from a rollback, because the older spec may no longer fit
// its data. Since the last converged revision, the service has either used its data with a new
// image, or written to a different volume.
type KeptService struct {
	Service string
	// Healthy is the revision with which the service last became healthy after a change of its
	// image or volume. It is zero if only Starting is set.
	Healthy signing.Hash
	// Starting is a later revision that changes the image or volume, and whose replica is still
	// starting. The replica may serve clients before its report reaches the log, so this revision
	// is exempt from rollback until the replica becomes healthy or fails.
	Starting signing.Hash
}

// Revision returns the revision whose spec the service keeps.
func (k KeptService) Revision() signing.Hash {
	if k.Starting.IsZero() {
		return k.Healthy
	}
	return k.Starting
}

// Downgrade is the part of a requested rollback that returns services to an old image, although a new image has used
// their data.
type Downgrade struct {
	// Services lists those services until the old images have started, as DeploymentStatus.Kept would list them.
	Services []KeptService
	// Failure is set if an old image did not start. The services are then in DeploymentStatus.Kept again.
	Failure string
}

// Includes reports whether a service is being downgraded.
func (d Downgrade) Includes(service string) bool {
	return slices.ContainsFunc(d.Services, func(k KeptService) bool { return k.Service == service })
}

// WithoutDowngrade returns the status with the services of an unfinished downgrade kept again.
func (d DeploymentStatus) WithoutDowngrade() DeploymentStatus {
	if len(d.Downgrade.Services) > 0 {
		d.Kept = slices.Concat(d.Kept, d.Downgrade.Services)
		slices.SortFunc(d.Kept, func(a, b KeptService) int { return strings.Compare(a.Service, b.Service) })
	}
	d.Downgrade = Downgrade{}
	return d
}
