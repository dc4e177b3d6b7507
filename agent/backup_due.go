package agent

import (
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// One that failed is tried again after as long as it has been due, within these bounds.
	retryBackupMin, retryBackupMax = time.Minute, 15 * time.Minute
	// missedBackup is how late a backup begins without counting as missed.
	missedBackup = 30 * time.Minute
)

// backupInput is all that says which backups are due on a node.
type backupInput struct {
	node    string
	now     time.Time
	view    *cluster.View // in force
	format  uint32
	volumes []cluster.Volume
	whole   bool // the node has all of the cluster's state
	last    func(DataName) cluster.Backup
}

// backupRun is a backup that is due.
type backupRun struct {
	name     DataName
	volume   *desired.Volume
	engine   string // the volume's name there
	accepted *cluster.Accepted
	target   *desired.BackupTarget
	before   cluster.Backup

	branch    uint64    // the Branch of the live copy's record
	keepUntil time.Time // exempts the backup from retention until then; zero for a scheduled backup
	reason    string    // the tag, or "before update"; empty for a scheduled backup
}

func (k *backupKeeper) lookLocked() backupInput {
	snapshot, view := k.State.Read(), k.Views.View()
	in := backupInput{node: k.cfg.Node, now: time.Now(), format: snapshot.Format()}
	if view == nil || in.format < cluster.FormatBackups || !backsUp(view) {
		return in
	}
	in.view, in.volumes = view.InForce(snapshot.DeploymentStatuses()), snapshot.Volumes()
	in.whole = k.Cluster != nil && k.Cluster.Whole()
	in.last = func(name DataName) cluster.Backup {
		known, _ := snapshot.Backup(name.Deployment, name.Volume)
		if own := k.last[name]; own.Began.After(known.Began) || !own.Began.IsZero() && ahead(known.Began, in.now) { // the cluster could not be told
			return own
		}
		return known
	}
	return in
}

// backsUp reports whether anything has backups: most clusters are asked often for nothing.
func backsUp(view *cluster.View) bool {
	if b := view.Cluster.Backup; b != nil && b.Cluster != nil {
		return true
	}
	for _, a := range view.Deployments {
		if a.Desired != nil && slices.ContainsFunc(a.Desired.Volumes, func(v desired.Volume) bool { return v.Backup != nil }) {
			return true
		}
	}
	return false
}

// dueBackups lists the backups that this node is to make now, by deployment and volume, and
// says when the next one will be due; zero: never. A volume is backed up by the node that has
// it, and by that alone.
func dueBackups(in backupInput) (due []backupRun, wake time.Time) {
	if in.view == nil {
		return nil, wake
	}
	take := func(r backupRun, made time.Time) {
		at := r.dueAt(in.now, made)
		switch {
		case at.IsZero():
		case !at.After(in.now):
			due = append(due, r)
		case wake.IsZero() || at.Before(wake):
			wake = at
		}
	}
	if r, found := stateBackup(&in); found {
		take(r, time.Unix(0, 0)) // the first one is due at once
	}
	for _, name := range slices.Sorted(maps.Keys(in.view.Deployments)) {
		a := in.view.Deployments[name]
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Volumes {
			v := &a.Desired.Volumes[i]
			if v.Backup == nil {
				continue
			}
			engine := a.Desired.EngineVolume(v.Name)
			holder := cluster.LiveCopy(in.volumes, engine)
			target, err := in.view.Cluster.BackupTarget(v.Backup.Target)
			if err != nil || holder == nil || holder.Node != in.node {
				continue // status says why
			}
			r := backupRun{name: DataName{name, v.Name}, volume: v, engine: engine, accepted: a, target: target}
			r.before = in.last(r.name)
			take(r, holder.CreatedAt)
		}
	}
	return due, wake
}

// ahead reports whether a time was told by a clock that has been put back since. Nothing may
// wait until that time comes again.
func ahead(at, now time.Time) bool { return at.After(now.Add(clockSlack)) }

// dueAt is when the next backup begins, given since when there is the volume; one that was due
// before now begins at once. Zero: never.
func (r *backupRun) dueAt(now, made time.Time) time.Time {
	schedule, late := &r.volume.Backup.Schedule, r.jitter()
	never := time.Unix(0, 0)
	since := never
	for _, at := range []time.Time{made, r.before.Saved} {
		if at.After(since) && !ahead(at, now) {
			since = at
		}
	}
	if missed := now.Add(-late - missedBackup); schedule.SkipMissed && missed.After(since) {
		since = missed
	}
	at := schedule.Next(since)
	if at.IsZero() {
		return at
	}
	at = at.Add(late)
	if r.before.Problem == "" || !r.before.Ended.After(at) || ahead(r.before.Ended, now) {
		return at
	}
	if since.Equal(never) { // it has been due for nobody knows how long
		return r.before.Ended.Add(retryBackupMin)
	}
	return r.before.Ended.Add(min(max(r.before.Ended.Sub(at), retryBackupMin), retryBackupMax))
}

// jitter is how much later than due the backup begins: the same each time, so that it is made
// as often as its schedule says.
func (r *backupRun) jitter() time.Duration {
	if r.volume.Backup.Jitter <= 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(r.name.String())) // a hash takes all
	return time.Duration(h.Sum64() % uint64(r.volume.Backup.Jitter)).Truncate(time.Second)
}
