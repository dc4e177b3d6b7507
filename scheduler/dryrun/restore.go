package dryrun

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// errNotListed is the result of chooseBackup if only the node that restores the volume can find the backup.
var errNotListed = errors.New("the cluster lists only some of the older backups")

// chooseBackup returns the record of the backups that x-jaco-restore selects from, and the backup
// that it would select now.
func (p *planner) chooseBackup(view *verified.View, deployment string, v *desired.Volume) (cluster.Backup, cluster.BackupEntry, error) {
	record := view.BackupsOf(p.State.Backups, verified.RestoreSource(deployment, v))
	if record.Deployment == "" { // the change may also give the volume another Docker name
		record = p.State.View.BackupsOf(p.State.Backups, verified.RestoreSource(deployment, v))
	}
	name := cluster.DataName{Deployment: deployment, Volume: v.Name}
	if record.Deployment == "" && v.Restore.Volume != "" { // a former name may have no record of its own
		record = p.State.View.BackupsOf(p.State.Backups, name)
		record.Kept, record.Entries = nil, slices.DeleteFunc(slices.Clone(record.Entries), func(e cluster.BackupEntry) bool { return e.FormerName != v.Restore.Volume })
	}
	entries := slices.DeleteFunc(slices.Clone(record.Listed()), func(e cluster.BackupEntry) bool {
		return !p.State.View.Deployments[deployment].MayRestore(v.Engine, e.At)
	})
	era := p.State.Witness(view).Cluster
	if cluster.MayOmit(record.Listed(), v.Restore, era.ID) {
		return record, cluster.BackupEntry{}, errNotListed
	}
	i, err := view.ChooseRestore(deployment, v.Restore, entries, era, p.Now)
	if err != nil {
		return record, cluster.BackupEntry{}, err
	}
	if former := verified.FormerName(name, &record, &entries[i]); former != "" && v.Restore.Volume == "" && !record.Describes(v.Engine) {
		return record, cluster.BackupEntry{}, fmt.Errorf("the backup is stored under a former name: add `volume: %s` to x-jaco-restore", former)
	}
	return record, entries[i], nil
}

// restores adds a warning for each volume that the change creates from a backup. That includes a
// restore line from an earlier commit whose restore has not succeeded yet.
func (p *planner) restores(view *verified.View) {
	w := p.State.Witness(view)
	w.DryRun = true
	for name, d := range p.next {
		for i := range d.Volumes {
			switch v := &d.Volumes[i]; {
			case !v.Restores() || v.Home != "":
			case p.holdsData(v.Engine):
				running, _ := p.inForce(name)
				if text := w.UsedLatestWarning(name, v); text != "" && (running == nil || running.EngineVolume(v.Name) != v.Engine) {
					p.plan.Warn(status.CodeDataRisk, text)
				}
			// The simulation reports why a service waits. A wait for a password may end when the target is read again.
			case w.Objection(name, v) != "" && w.RestoreAdvice(name, v.Name).Locked == "":
			case isUnlisted(w, name, v):
				p.plan.Warnf(status.CodeRestoring, "volume %s/%s will be restored; from which backup was not checked: %s", name, v.Name, w.RestoreAdvice(name, v.Name).String())
			default:
				p.plan.Warn(status.CodeRestoring, p.describeRestore(view, name, v))
				if why := restoreObstacle(view, d, v); why != "" {
					p.plan.Warnf(status.CodeDataRisk, "the services of volume %s/%s would stop for a restore that fails: %s", p.displayName(name), v.Name, why)
				}
			}
		}
	}
}

// restoreObstacle returns the setting that a volume lacks for its restore, or "". It assumes that the backup was made
// with the source volume's current settings.
func restoreObstacle(view *verified.View, d *desired.Deployment, v *desired.Volume) string {
	name := verified.RestoreSource(d.Name, v)
	source := view.DeclaredVolume(name)
	isDump := source != nil && source.Backup != nil && source.Backup.IsDump()
	switch {
	case isDump && source.Backup.Dump != nil && v.DumpLoader() == nil:
		return name.String() + " is backed up as a dump, and this volume has no command to load it; see docs/data/restore.md#load-a-dump"
	case isDump && d.DumpService(v) == "":
		return name.String() + " is backed up as a dump, and several services could load it; " +
			"see docs/data/restore.md#load-a-dump"
	}
	return ""
}

// isUnlisted reports whether a recovered cluster has yet to list the backups from which a volume is restored.
func isUnlisted(w *verified.Witness, deployment string, v *desired.Volume) bool {
	return w.Cluster.Recovered && v.Restore.Volume == "" && w.IsLost(deployment, v) && w.RestoreAdvice(deployment, v.Name).Unknown
}

// describeRestore names the backup that a volume is restored from, and the expected downtime.
func (p *planner) describeRestore(view *verified.View, deployment string, v *desired.Volume) string {
	name := p.displayName(deployment) + "/" + v.Name
	if source := verified.RestoreSource(deployment, v); source.Deployment != deployment {
		name += ", which gets a copy of the data of " + source.String() + ","
	}
	record, chosen, err := p.chooseBackup(view, deployment, v)
	if errors.Is(err, errNotListed) {
		return fmt.Sprintf("volume %s will be restored into the new volume %s from %s; that backup was not checked, "+
			"because %v; the restore fails unless the backup target has it",
			name, v.Engine, verified.DescribeSelection(v.Restore), err)
	}
	if err != nil {
		return fmt.Sprintf("volume %s will be restored, but the cluster has no record of a matching backup (%v); "+
			"the restore fails unless the backup target has one", name, err)
	}
	text := fmt.Sprintf("volume %s will be restored into the new volume %s from the backup of %s, which is %s old", name, v.Engine,
		chosen.At.UTC().Format(time.RFC3339), p.Now.Sub(chosen.At).Round(time.Second))
	if chosen.Cluster != "" {
		text += " and was made by cluster " + chosen.Cluster
	}
	if chosen.Verification == cluster.VerificationFailed {
		text += " and FAILED VERIFICATION"
	}
	if chosen.Verification == cluster.VerificationPending {
		text += " and whose verification has not finished"
	}
	if i := slices.IndexFunc(record.Listed(), func(e cluster.BackupEntry) bool {
		return e.Cluster == chosen.Cluster && e.At.After(chosen.At) && e.Verification.Passed()
	}); i >= 0 {
		text += "; a newer verified backup is from " + record.Listed()[i].At.UTC().Format(time.RFC3339)
	}
	var live *cluster.Volume
	if running, _ := p.inForce(deployment); running != nil && running.Volume(v.Name) != nil && v.Restore.Volume == "" {
		live = cluster.LiveCopy(p.State.Volumes, running.EngineVolume(v.Name))
	}
	for _, doubt := range restoreDoubts(&record, &chosen, live, v.Restore.At.IsZero()) {
		text += "; " + doubt.Text
		if !doubt.Instead.IsZero() {
			text += "; " + doubt.InsteadName + " is from " + doubt.Instead.UTC().Format(time.RFC3339)
		}
	}
	if v.Restore.At.IsZero() {
		text += "; `latest` takes a newer backup if one is complete by then"
	} else if mayBeOvertaken(&record, v.Restore, chosen) {
		exact := *v.Restore
		exact.Started, exact.Exact = verified.ExactTime(record.Listed(), chosen.At), true
		text += "; the line also matches later backups, and takes one if it is complete by then; to restore only this backup, write `x-jaco-restore: " +
			exact.Setting() + "`"
	}
	if took := record.Ended.Sub(record.Began); took > 0 && !record.Proved.IsZero() {
		text += fmt.Sprintf("; its services will be down during the restore (the last backup and its verification took %s)", took.Round(time.Second))
	}
	return text
}

// restoreDoubts returns the doubts that the restore command prints for a backup. The plan has no reports of missing
// URLs. The live copy may be nil.
func restoreDoubts(
	record *cluster.Backup, chosen *cluster.BackupEntry, live *cluster.Volume, isLatest bool,
) []status.Doubt {
	describe := func(e *cluster.BackupEntry) status.BackupEntry {
		isOther := e.RelationTo(live) == cluster.RelationOther
		return status.BackupEntry{At: e.At, Size: e.Size, Cluster: e.Cluster, Verification: e.Verification, OtherCopy: isOther}
	}
	listed := status.Backup{Warnings: record.Warnings}
	for _, e := range record.Listed() {
		listed.Entries = append(listed.Entries, describe(&e))
	}
	return listed.Doubts(new(describe(chosen)), isLatest)
}

// mayBeOvertaken reports whether a restore by time may select a later backup than it selects from a record. A backup
// is recorded only when it ends, and is skipped while its verification is pending.
func mayBeOvertaken(record *cluster.Backup, r *desired.VolumeRestore, chosen cluster.BackupEntry) bool {
	if chosen.At.Truncate(time.Second).Equal(r.Started.Truncate(time.Second)) {
		return false
	}
	end := r.At.Add(time.Minute)
	reached := record.Ended.After(end) && chosen.Cluster == "" // the record has every backup that started in time
	for _, e := range record.Listed() {
		switch {
		case e.Cluster != chosen.Cluster:
		case !e.At.Before(end):
			reached = true
		case e.At.After(chosen.At) && e.Verification == cluster.VerificationPending:
			return true
		}
	}
	return !reached
}

// declaredIn returns a volume of a deployment's newest revision in a view, or nil.
func declaredIn(view *verified.View, deployment, name string) *desired.Volume {
	a := view.Deployments[deployment]
	if a == nil || a.Desired == nil {
		return nil
	}
	for i := range a.Desired.Volumes {
		if a.Desired.Volumes[i].Name == name {
			return &a.Desired.Volumes[i]
		}
	}
	return nil
}
