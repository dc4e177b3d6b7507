package cluster

import (
	"fmt"
	"reflect"

	"github.com/jaco-sh/jaco/signing"
)

func deployments() table[DeploymentStatus] {
	return table[DeploymentStatus]{
		in:  func(t *txn) *rows { return &t.deployments },
		key: func(d *DeploymentStatus) string { return d.Name },
	}
}

// putDeployment replaces a deployment's status. An identical status changes nothing.
func (t *tx) putDeployment(d DeploymentStatus) error {
	if err := checkName("deployment", d.Name); err != nil {
		return err
	}
	if !d.TakenBack.IsZero() {
		if err := t.needFormat(FormatTakeBack); err != nil {
			return err
		}
	}
	if len(d.Kept) > 0 {
		if err := t.needFormat(FormatLineage); err != nil {
			return err
		}
	}
	d.CreateIndex, d.ModifyIndex = t.index, t.index
	var retry RunID
	if old := deployments().get(t.txn, d.Name); old != nil {
		retry = old.Request
		d.CreateIndex, d.ModifyIndex = old.CreateIndex, old.ModifyIndex
		if reflect.DeepEqual(d, *old) {
			return nil
		}
		d.ModifyIndex = t.index
	}
	if err := t.beginRollingAction(signing.ActionRetry, ServiceKey{Deployment: d.Name}, retry, d.Request); err != nil {
		return err
	}
	t.changed = true
	return deployments().put(t.txn, d)
}

func (t *tx) dropDeployment(name string) error {
	if deployments().get(t.txn, name) == nil {
		return fmt.Errorf("%w: no deployment %q to drop", ErrConflict, name)
	}
	t.changed = true
	return deployments().drop(t.txn, name)
}
