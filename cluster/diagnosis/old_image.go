package diagnosis

import (
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// failedReturn describes an update that has failed, after which the old image fails on the service's data too. For
// example, the new image may have migrated a database before it failed.
type failedReturn struct {
	service string
	old     *verified.Accepted
	backups []cluster.BackupResult // of the service's data, from before the update
}

// findFailedReturn returns the failedReturn of a deployment whose newest revision is a, or nil.
func findFailedReturn(s *cluster.Snapshot, a *verified.Accepted, d *status.Deployment) *failedReturn {
	recorded, _ := s.DeploymentStatus(d.Name)
	old := a.LastConverged(recorded)
	if old == nil || a.Desired == nil || a.HasRequestedRollback(recorded) {
		return nil
	}
	claim, _ := s.Claim(a.Claim)
	for i := range d.Services {
		name := d.Services[i].Name
		was := old.Desired.Service(name)
		is := a.Desired.Service(name)
		if was == nil || len(verified.DataMounts(a.Desired, is)) == 0 || !verified.MayChangeImage(was, is) {
			continue
		}
		hasFailed := func(r cluster.Replica) bool {
			isOld := r.Service == name && r.SpecHash == was.SpecHash
			return isOld && r.CreatedAt.After(claim.Time) && hasFailedAfterStart(&r)
		}
		if d.Services[i].Healthy == 0 && slices.ContainsFunc(s.ReplicasOf(d.Name), hasFailed) {
			isBefore := func(r cluster.BackupResult) bool {
				return r.Deployment == d.Name && r.Revision == a.Revision && r.Done()
			}
			backups := slices.DeleteFunc(s.BackupResults(), func(r cluster.BackupResult) bool { return !isBefore(r) })
			return &failedReturn{service: name, old: old, backups: backups}
		}
	}
	return nil
}

func hasFailedAfterStart(r *cluster.Replica) bool {
	return r.Phase == cluster.Unhealthy || r.Phase == cluster.Failed && !r.StartedAt.IsZero()
}

// explain replaces the summary and the steps of the deployment's problem.
func (f *failedReturn) explain(p *status.Problem, d *status.Deployment) {
	p.Details = append(p.Details, "The new image may have changed the data, so that the old image cannot read it.")
	p.Summary = "neither image of " + f.service + " runs: the update has failed, and so has the old image"
	p.Steps = []status.Step{f.step(d), {Text: "To keep the present data, push a release whose image can read it."}}
}

// step returns the way back to the old image.
func (f *failedReturn) step(d *status.Deployment) status.Step {
	if len(f.backups) == 0 {
		return status.Step{
			Text:    "There is no backup from just before the update. To see older backups",
			Command: "jaco status backups " + d.DisplayName(),
		}
	}
	commands := []string{status.PullCommand, status.RestoreFilesCommand(d.DisplayName(), f.old.Revision)}
	for _, b := range f.backups {
		data := d.DisplayName() + "/" + b.Volume
		saved := b.Saved.UTC().Format(backupTime)
		commands = append(commands, "jaco bootstrap restore volume "+status.ShellQuote(data)+" --backup "+saved)
	}
	return status.Step{
		Text:    "To return to the old image and to the data from before the update, run in a clone",
		Command: strings.Join(commands, " && "),
	}
}

const backupTime = time.DateOnly + "T" + time.TimeOnly
