package preview

import (
	"fmt"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler"
)

// backupsBeforeUpdate warns of the before_update backups that the rollout of the given view will
// wait for. The simulation takes no backups, so the rest of the plan assumes that the backups
// succeed.
func (p *planner) backupsBeforeUpdate(w *simulation, view *verified.View) {
	for name, hold := range scheduler.BackupHolds(w.input(view)) {
		for _, b := range hold.Pending {
			p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf("volume %s/%s will be backed up first (before_update); nothing in %s changes until that backup has succeeded", name, b.Volume, name))
		}
	}
}
