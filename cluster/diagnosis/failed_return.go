package diagnosis

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// failedReturn describes an update that has failed, after which the old image fails too. For example, the new image may
// have migrated a database before it failed.
type failedReturn struct {
	services []string
	// step is the way back to the old image.
	step status.Step
	// unsaved lists the volumes of those services that have no backup from before the update.
	unsaved []string
}

// findFailedReturn returns the failedReturn of a deployment, or nil. The view may be nil.
func findFailedReturn(s *cluster.Snapshot, v *verified.View, d *status.Deployment) *failedReturn {
	if v == nil {
		return nil
	}
	a := v.Deployments[d.Name]
	recorded, _ := s.DeploymentStatus(d.Name)
	old := a.LastConverged(recorded)
	if old == nil || a.Desired == nil || a.HasRequestedRollback(recorded) {
		return nil
	}
	backups := backupsBeforeUpdate(s, recorded)
	f := &failedReturn{}
	for i := range d.Services {
		was := old.Desired.Service(d.Services[i].Name)
		is := a.Desired.Service(d.Services[i].Name)
		if was == nil || is == nil || d.Services[i].Healthy > 0 {
			continue
		}
		hasData := len(backups) > 0 || len(verified.DataMounts(a.Desired, is)) > 0
		if !hasData || !verified.MayChangeImage(was, is) || !hasFailedSince(s, a, was.SpecHash) {
			continue
		}
		f.services = append(f.services, was.Name)
		for _, u := range verified.WrittenVolumes(old.Desired, was) {
			if _, isSaved := backups[u.Name]; !isSaved && !slices.Contains(f.unsaved, u.Name) {
				f.unsaved = append(f.unsaved, u.Name)
			}
		}
	}
	if len(f.services) == 0 {
		return nil
	}
	f.step = restoreStep(v, a, old, backups)
	return f
}

// hasFailedSince reports whether a replica of a spec has started and failed since revision a was accepted.
func hasFailedSince(s *cluster.Snapshot, a *verified.Accepted, specHash string) bool {
	claim, _ := s.Claim(a.Claim)
	return slices.ContainsFunc(s.ReplicasOf(a.Name), func(r cluster.Replica) bool {
		hasFailed := r.Phase == cluster.Unhealthy || r.Phase == cluster.Failed && !r.StartedAt.IsZero()
		return hasFailed && r.SpecHash == specHash && r.CreatedAt.After(claim.Time)
	})
}

// backupsBeforeUpdate returns, by volume, the time of the before_update backup whose data the converged revision can
// read.
// A later attempt backs up data that the first attempt may have migrated. So that backup is the last one before the
// outage began, or else the first one since the revision converged.
func backupsBeforeUpdate(s *cluster.Snapshot, recorded cluster.DeploymentStatus) map[string]time.Time {
	var outage time.Time
	for _, f := range cluster.ServingFaults(s) {
		isEarlier := outage.IsZero() || f.Since.Before(outage)
		if f.Deployment == recorded.Name && f.IsOutage() && isEarlier {
			outage = f.Since
		}
	}
	chosen := map[string]time.Time{}
	for _, result := range s.BackupResults() {
		if result.Deployment != recorded.Name || result.Revision.IsZero() {
			continue
		}
		times := []time.Time{result.Saved}
		record, _ := s.Backup(result.Deployment, result.Volume)
		for _, e := range record.Entries {
			if e.Reason == cluster.BeforeUpdate && e.Cluster == "" {
				times = append(times, e.At)
			}
		}
		slices.SortFunc(times, time.Time.Compare)
		for _, at := range times {
			isFirst := chosen[result.Volume].IsZero()
			if at.After(recorded.ConvergedAt) && (isFirst || at.Before(outage)) {
				chosen[result.Volume] = at
			}
		}
	}
	return chosen
}

// restoreStep returns the step that returns from revision a to the revision "old", with the given backups.
func restoreStep(v *verified.View, a, old *verified.Accepted, backups map[string]time.Time) status.Step {
	name := v.DisplayName(a.Name)
	if len(backups) == 0 {
		return status.Step{
			Text:    "There is no backup from just before the update. To see older backups",
			Command: "jaco status backups " + name,
		}
	}
	commands := []string{status.CleanPullCommand}
	if revert, isSafe := revertTo(v, a, old); isSafe { // otherwise the restore says which files to return
		commands = append(commands, revert.StageCommand())
	}
	for _, volume := range slices.Sorted(maps.Keys(backups)) {
		saved := backups[volume].UTC().Format("2006-01-02T15:04:05")
		commands = append(commands, "jaco bootstrap restore volume "+status.ShellQuote(name+"/"+volume)+" --backup "+saved)
	}
	return status.Step{
		Text:    "To return to the old image and to the data from before the update, in a clone",
		Command: strings.Join(commands, " && ") + " --sign",
	}
}

// explain replaces the summary and the steps of the deployment's problem.
func (f *failedReturn) explain(p *status.Problem) {
	p.Summary = "neither image of " + cluster.ListNames(f.services) +
		" runs: the update has failed, and so has the old image"
	p.Details = append(p.Details, "The new image may have changed the data, so that the old image cannot read it.")
	if len(f.unsaved) > 0 {
		p.Details = append(p.Details, "These volumes have no backup from just before the update: "+
			cluster.ListNames(f.unsaved))
	}
	p.Steps = []status.Step{f.step, {Text: "To keep the present data, push a release whose image can read it."}}
}
