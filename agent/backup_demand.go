package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// resultRetryDelay is the delay before a backup result is sent again if the cluster has not
	// recorded it.
	resultRetryDelay = 10 * time.Second
	resultTimeout    = time.Minute
)

// demandKey identifies an unscheduled backup of one volume.
type demandKey struct {
	name  DataName
	cause cluster.BackupCause
}

// demandAttempt is the latest attempt at an unscheduled backup in this process.
type demandAttempt struct {
	report   cluster.ReportBackupResult
	failures int
	retryAt  time.Time // set after a failure
	sent     bool      // the cluster has the report
}

// demands tracks the unscheduled backups that this node must make. A signed tag or the
// before_update setting requests them, and the cluster state determines which are still needed.
// demands remembers each attempt in order to delay retries, and to avoid repeating a backup whose
// result could not be reported yet.
type demands struct {
	node     string
	verify   func(*cluster.TagRequest) error
	reporter Reporter
	changed  chan struct{} // signalled when there is a new result

	mu       sync.Mutex // guards the field below
	attempts map[demandKey]*demandAttempt
}

func newDemands(a *Agent) *demands {
	return &demands{
		node: a.cfg.Node, verify: a.VerifyTag, reporter: a.Reporter,
		changed: make(chan struct{}, 1), attempts: map[demandKey]*demandAttempt{},
	}
}

// demand is a request for an unscheduled backup that has not succeeded yet.
type demand struct {
	cause cluster.BackupCause
	tag   *cluster.TagRequest // the requesting tag; nil if before_update requested the backup
}

// openDemands lists the unscheduled backups that each volume still needs. A before_update backup is
// first in the list, because a rollout waits for it. Backups requested by tags follow, in the order
// in which the tags were accepted.
func openDemands(snapshot Snapshot, holds map[string]*verified.BackupHold, results []cluster.BackupResult, now time.Time) map[DataName][]demand {
	open := map[DataName][]demand{}
	for deployment, hold := range holds {
		for _, b := range hold.Pending {
			open[DataName{Deployment: deployment, Volume: b.Volume}] = []demand{{cause: cluster.BackupCause{Revision: hold.Revision}}}
		}
	}
	for _, q := range snapshot.TagRequests() {
		if !q.IsBackup() || !q.Waits(now) {
			continue
		}
		for _, volume := range q.Volumes {
			name, cause := DataName{Deployment: q.Deployment, Volume: volume}, cluster.BackupCause{Request: q.ID}
			if result := cluster.FindBackupResult(results, name, cause); !result.Done() {
				open[name] = append(open[name], demand{cause: cause, tag: &q})
			}
		}
	}
	return open
}

// forgetClosed drops the attempts whose backup is no longer needed.
func (d *demands) forgetClosed(open map[DataName][]demand) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.attempts, func(key demandKey, _ *demandAttempt) bool {
		return !slices.ContainsFunc(open[key.name], func(o demand) bool { return o.cause == key.cause })
	})
}

// assign picks the first backup request that is due, and stores its details in r. A request by tag
// is picked only if this node can verify the tag itself. If no request is due, assign returns the
// time of the next retry, or zero if no retry is pending.
func (d *demands) assign(r *backupRun, open []demand, now time.Time) (at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, o := range open {
		key := demandKey{r.name, o.cause}
		last := d.attempts[key]
		if last != nil && last.report.Result.Done() {
			continue
		}
		if last == nil || !last.retryAt.After(now) {
			reason, err := d.reasonFor(o)
			if err == nil {
				r.cause, r.reason, r.keepUntil = o.cause, reason, now.Add(r.volume.Backup.OnDemandRetention())
				return time.Time{}
			}
			last = d.recordLocked(key, r.engine, cluster.BackupResult{Problem: engine.ErrorReason(err)})
		}
		at = earliest(at, last.retryAt)
	}
	return at
}

// reasonFor returns the reason to store with a requested backup. If a tag requested the backup,
// reasonFor verifies the tag first.
func (d *demands) reasonFor(o demand) (string, error) {
	if o.tag == nil {
		return cluster.BeforeUpdate, nil
	}
	if err := d.verify(o.tag); err != nil {
		return "", fmt.Errorf("node %s does not accept the tag: %w", d.node, err)
	}
	return o.tag.Tag, nil
}

// finish records the outcome of a run. It ignores scheduled backups.
func (d *demands) finish(r *backupRun, b *cluster.Backup) {
	if !r.requested() {
		return
	}
	var result cluster.BackupResult
	switch {
	case b.Saved.Equal(r.before.Saved): // nothing new was saved
		result.Problem = b.Problem
	case b.Unproved != "":
		result.Problem = display.Cut("verification failed: "+b.Unproved, engine.MaxReasonBytes)
	default:
		result.Saved, result.KeepUntil = b.Saved, r.keepUntil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recordLocked(demandKey{r.name, r.cause}, r.engine, result)
}

// recordLocked stores a result and queues it for reporting. The retry delay doubles with each
// failure.
func (d *demands) recordLocked(key demandKey, engineName string, result cluster.BackupResult) *demandAttempt {
	result.DataName, result.BackupCause, result.Node = key.name, key.cause, d.node
	attempt := &demandAttempt{report: cluster.ReportBackupResult{DockerName: engineName, Result: result}}
	last := d.attempts[key]
	if !result.Done() {
		if last != nil {
			attempt.failures, attempt.sent = last.failures, last.sent && last.report == attempt.report
		}
		attempt.retryAt = time.Now().Add(wait.Backoff{Min: retryBackupMin, Max: retryBackupMax}.Delay(attempt.failures))
		attempt.failures++
	}
	d.attempts[key] = attempt
	wait.Wake(d.changed)
	return attempt
}

// report sends backup results to the cluster until ctx is done. A successful result is sent
// repeatedly until it appears in this node's copy of the state, at which point forgetClosed drops
// it.
func (d *demands) report(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.changed:
		case <-retry:
		}
		retry = nil
		for _, attempt := range d.unsent() {
			send, cancel := context.WithTimeout(ctx, resultTimeout)
			err := d.reporter.BackupResult(send, &attempt.report)
			cancel()
			if err != nil || attempt.report.Result.Done() {
				retry = time.After(resultRetryDelay)
				continue
			}
			d.mu.Lock()
			attempt.sent = true
			d.mu.Unlock()
		}
	}
}

func (d *demands) unsent() []*demandAttempt {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(d.attempts)), func(a *demandAttempt) bool { return a.sent })
}

// requested reports whether a tag or before_update requested the run.
func (r *backupRun) requested() bool { return r.cause != cluster.BackupCause{} }

// useRunning adapts the backup to a deployment whose newest revision is held back, so that an older
// revision still runs. The commands and images come from the running revision, because they match
// the data. The target, schedule and retention come from the newest revision, so that a commit can
// fix those settings.
func (r *backupRun) useRunning(running *verified.Accepted) {
	old := running.VolumeOf(r.engine)
	if old == nil {
		return
	}
	volume, plan := *old, *r.volume.Backup
	if was := old.Backup; was != nil {
		plan.Service, plan.Dump, plan.Restore, plan.Check, plan.Pause = was.Service, was.Dump, was.Restore, was.Check, was.Pause
	}
	volume.Backup = &plan
	r.volume, r.accepted = &volume, running
}
