package verified

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// RestoreSignatureAge is how long after its last signature a restore may reach the branch without a confirmation. Anyone
// who can push could otherwise replay a restore that was approved, but not needed.
const RestoreSignatureAge = 24 * time.Hour

// restoreObjection returns why revision a may not restore its volume v, or nil. The last parameter is set if the
// deployment has data that the volume would replace.
func (g *DataGate) restoreObjection(a *Accepted, v *desired.Volume, hidesWrites bool) *Verdict {
	engine, name := v.EngineName(a.Name), g.view.DisplayName(a.Name)
	if !v.Restores() || g.byName[engine] != nil || a.mayRestoreUnchecked() {
		return nil
	}
	cancel := Remedy{Purpose: "to cancel the restore, revert its commit"}
	if hidesWrites && slices.Contains(a.StaleRestores, engine) {
		return &Verdict{
			Code:     RestoreUnconfirmed,
			Problem:  fmt.Sprintf("the restore of volume %s would hide writes, and reached the branch more than a day after it was signed", v.Name),
			Remedies: []Remedy{cancel, {Purpose: "to confirm it, run " + restoreCommand(name, v) + ", and push the new line"}},
		}
	}
	running, rolledBack := g.running(a.Name), a.rolledBackBefore(engine, g.status(a.Name))
	if running == nil || rolledBack == nil {
		return nil
	}
	returning := desired.ReturningServices(running, rolledBack.Desired, a.Desired)
	if len(returning) == 0 {
		return nil
	}
	revert := fmt.Sprintf("to restore under the release that serves now, undo the changes of %s since commit %s, and keep x-jaco-restore",
		cluster.ListNames(returning), g.status(a.Name).Converged.Short())
	return &Verdict{
		Code:     WouldRepeatRelease,
		Problem:  fmt.Sprintf("the restore of volume %s would deploy the release of %s again that was rolled back", v.Name, cluster.ListNames(returning)),
		Remedies: []Remedy{{Purpose: revert}, cancel},
	}
}

// restoreCommand returns the command that writes a new line for the backup that the volume v selects.
func restoreCommand(deployment string, v *desired.Volume) string {
	command := "jaco bootstrap restore volume " + deployment + "/" + v.Name
	switch r := v.Restore; {
	case r.Exact:
		return command + " --backup " + r.Started.UTC().Format("2006-01-02T15:04:05")
	case !r.At.IsZero():
		return command + " --backup " + r.At.UTC().Format("2006-01-02T15:04")
	}
	return command
}

// rolledBackBefore returns the revision that failed or was withdrawn before revision a added a restored Docker volume, or nil.
func (a *Accepted) rolledBackBefore(engine string, s cluster.DeploymentStatus) *Accepted {
	if r := a.withdrawn(s); r != nil && r.VolumeOf(engine) == nil {
		return r
	}
	if !s.RolledBack.IsZero() || !slices.Contains(s.Hold.Awaits, engine) {
		return nil
	}
	// Before release 0.7, a hold overwrote the rollback. The revision before the restore then
	// stands for the revision that was rolled back. If the view no longer has it, the oldest held revision does.
	var oldest *Accepted
	for r := a.Previous; r != nil && r.Desired != nil && r.Revision != s.Converged; r = r.Previous {
		if r.mayLackRollbackRecord() {
			oldest = r
		}
		if r.VolumeOf(engine) == nil {
			break
		}
	}
	return oldest
}
