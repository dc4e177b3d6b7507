package agent

import (
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

const (
	// retryBackupMin and retryBackupMax bound the delay before a failed backup is retried.
	retryBackupMin, retryBackupMax = time.Minute, 15 * time.Minute
	// missedBackup is how late a backup may begin without counting as missed.
	missedBackup = 30 * time.Minute
)

// backupInput holds everything that determines which backups are due on a node.
type backupInput struct {
	node         string
	now          time.Time
	view         *verified.View // with rollbacks applied
	format       uint32
	volumes      []cluster.Volume
	hasFullState bool // the node has all of the cluster's state
	keys         cluster.Keyring
	last         func(DataName) cluster.Backup

	holds   map[string]*verified.BackupHold // by deployment
	open    map[DataName][]demand
	demands *demands
	checker *copyChecker // may be nil
}

// backupRun is a backup that is due.
type backupRun struct {
	name       DataName
	volume     *desired.Volume
	engine     string // the volume's name on the engine
	accepted   *verified.Accepted
	target     *desired.BackupTarget
	before     cluster.Backup
	branch     uint64 // the volume's Branch, which identifies its history of writes, or a keysFingerprint
	generation uint64 // the volume's Generation
	// markPending is set if the backup is stored as cluster.VerificationPending at first.
	markPending bool
	// unchecked makes the backup due at once, because it begins with a check for a reverted disk.
	unchecked bool
	due       time.Time // when a scheduled backup was due

	// The fields below are zero for a scheduled backup.
	cause     cluster.BackupCause
	keepUntil time.Time // retention does not delete the backup before this time
	reason    string    // the tag, or cluster.BeforeUpdate
}

// readInputLocked reads the input of dueBackups from the current state and view.
func (k *backupKeeper) readInputLocked() backupInput {
	snapshot, view := k.State.Read(), k.Views.View()
	in := backupInput{node: k.cfg.Node, now: time.Now(), format: snapshot.Format(), demands: k.demands, checker: k.checker}
	if view == nil || in.format < cluster.FormatRelease2 || !hasBackups(view) {
		k.demands.forgetClosed(nil)
		return in
	}
	statuses := snapshot.DeploymentStatuses()
	in.view, in.volumes = view.InForce(statuses), snapshot.Volumes()
	in.hasFullState = k.Cluster != nil && k.Cluster.Complete()
	if in.hasFullState {
		in.keys = k.Cluster.Keys()
	}
	in.last = func(name DataName) cluster.Backup {
		known, _ := snapshot.Backup(name.Deployment, name.Volume)
		if a := in.view.Deployments[name.Deployment]; a != nil && a.Desired != nil && !known.Describes(a.Desired.EngineVolume(name.Volume)) {
			known = cluster.Backup{}
		}
		// Prefer this process's own result if the cluster's record does not reflect it, as after a
		// failed report. Otherwise the backup would be repeated.
		own := k.last[name]
		if own.Began.After(known.Began) || own.Saved.After(known.Saved) || !own.Began.IsZero() && isInFuture(known.Began, in.now) {
			return own
		}
		return known
	}
	if in.format >= cluster.FormatRelease3 {
		results := snapshot.BackupResults()
		if view.BacksUpBeforeUpdate() {
			in.holds = view.BackupHolds(verified.HoldState{Format: in.format, Statuses: statuses, Services: snapshot.Services(), Volumes: in.volumes, Results: results})
		}
		in.open = openDemands(snapshot, in.holds, results, in.now)
	}
	k.demands.forgetClosed(in.open)
	return in
}

// hasBackups reports whether the view configures any backup. It is a fast path, because the check
// runs at every state change and most clusters have no backups.
func hasBackups(view *verified.View) bool {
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

// dueBackups returns the backups that this node must make now, at most one per volume. It also
// returns the time when the next backup is due, or zero. A volume is backed up only by the node
// that holds its live copy (the copy that services use). Requested backups are listed before
// scheduled backups, and also satisfy the schedule. The scheduled backup that has been due the longest
// comes first, so that a slow backup cannot starve the others.
func dueBackups(in backupInput) (due []backupRun, wake time.Time) {
	if in.view == nil {
		return nil, wake
	}
	var scheduled []backupRun
	add := func(r backupRun, created time.Time) {
		if open := in.open[r.name]; len(open) > 0 {
			retryAt := in.demands.assign(&r, open, in.now)
			if r.requested() {
				due = append(due, r)
				return
			}
			wake = earliest(wake, retryAt)
		}
		if r.due = r.dueAt(in.now, created); !r.due.IsZero() && !r.due.After(in.now) {
			scheduled = append(scheduled, r)
		} else {
			wake = earliest(wake, r.due)
		}
	}
	if r, found := stateBackup(&in); found {
		add(r, time.Unix(0, 0)) // the first backup is due immediately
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
			engineName := a.Desired.EngineVolume(v.Name)
			holder := cluster.LiveCopy(in.volumes, engineName)
			target, err := in.view.Cluster.BackupTarget(v.Backup.Target)
			if err != nil || holder == nil || holder.Node != in.node {
				continue // jaco status explains why there is no backup
			}
			r := backupRun{name: DataName{Deployment: name, Volume: v.Name}, volume: v, engine: engineName, accepted: a, target: target, branch: holder.Branch, generation: holder.Generation}
			r.unchecked = in.checker.isUnchecked(engineName)
			r.before, r.markPending = in.last(r.name), in.format >= cluster.FormatRelease4
			if hold := in.holds[name]; hold != nil && hold.Running != nil {
				r.useRunning(hold.Running)
			}
			add(r, holder.CreatedAt)
		}
	}
	slices.SortStableFunc(scheduled, func(a, b backupRun) int { return a.due.Compare(b.due) })
	return append(due, scheduled...), wake
}

// earliest returns the earlier of two times, where zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// isInFuture reports whether a recorded timestamp is more than clockSlack in the future. That means
// the clock was set back after the timestamp was recorded, so callers must not wait for it.
func isInFuture(at, now time.Time) bool { return at.After(now.Add(clockSlack)) }

// dueAt returns the start time of the next scheduled backup or retry, or zero if none is scheduled.
// A time in the past means that the backup is overdue. The parameter made is the volume's creation
// time.
func (r *backupRun) dueAt(now, made time.Time) time.Time {
	schedule, late := &r.volume.Backup.Schedule, r.name.Jitter(r.volume.Backup.Jitter)
	never := time.Unix(0, 0)
	since := never
	for _, at := range []time.Time{made, r.before.Saved} {
		if at.After(since) && !isInFuture(at, now) {
			since = at
		}
	}
	if missed := now.Add(-late - missedBackup); schedule.SkipMissed && missed.After(since) {
		since = missed
	}
	at := schedule.Next(since)
	switch {
	case r.hasNewKeys(), r.unchecked:
		since, at = never, never
	case at.IsZero():
		return at
	default:
		at = at.Add(late)
	}
	if r.before.Problem == "" || r.before.Ended.Before(at) || isInFuture(r.before.Ended, now) {
		return at
	}
	if since.Equal(never) { // it is unknown how long the backup has been overdue
		return r.before.Ended.Add(retryBackupMin)
	}
	return r.before.Ended.Add(min(max(r.before.Ended.Sub(at), retryBackupMin), retryBackupMax))
}
