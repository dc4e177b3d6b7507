package backup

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
	name  cluster.DataName
	cause cluster.BackupCause
}

// demandAttempt is the latest attempt at an unscheduled backup in this process.
type demandAttempt struct {
	report   cluster.ReportBackupResult
	failures int
	endedAt  time.Time
	atStart  circumstances
	sent     bool // the cluster has the report
}

// circumstances holds the facts that change when the cause of a failed backup is repaired.
type circumstances struct {
	claim   uint64 // changes with each commit, which may fix the target or a command
	serving int    // the number of the deployment's replicas that are ready
	failing bool   // the volume's last backup has failed
}

// retryAt returns when a failed attempt is repeated. The delay doubles with each failure. It is MinRetryDelay if the
// circumstances have changed, because a user or a rollout is waiting for the backup.
func (a *demandAttempt) retryAt(now circumstances) time.Time {
	if now != a.atStart {
		return a.endedAt.Add(MinRetryDelay)
	}
	return a.endedAt.Add(wait.Backoff{Min: MinRetryDelay, Max: MaxRetryDelay}.Delay(a.failures - 1))
}

// Demands tracks the unscheduled backups that this node must make. A signed tag or the
// before_update setting requests them, and the cluster state determines which are still needed.
// Demands remembers each attempt in order to delay retries, and to avoid repeating a backup whose
// result could not be reported yet.
type Demands struct {
	deps    DemandsDeps
	changed chan struct{} // signalled when there is a new result

	mu       sync.Mutex // guards the field below
	attempts map[demandKey]*demandAttempt
}

// DemandsDeps holds the dependencies of Demands.
type DemandsDeps struct {
	Node string // this node's name
	// VerifyTag returns an error unless this node accepts a request's signed tag.
	VerifyTag func(*cluster.TagRequest) error
	// Propose commits a result to the cluster's state.
	Propose func(context.Context, *cluster.ReportBackupResult) error
}

// NewDemands returns a Demands that has recorded no attempt yet.
func NewDemands(deps DemandsDeps) *Demands {
	return &Demands{deps: deps, changed: make(chan struct{}, 1), attempts: map[demandKey]*demandAttempt{}}
}

// Demand is a request for an unscheduled backup that has not succeeded yet.
type Demand struct {
	cause cluster.BackupCause
	tag   *cluster.TagRequest // the requesting tag; nil if before_update requested the backup
}

// OpenDemands lists the unscheduled backups that each volume still needs. A before_update backup is
// first in the list, because a rollout waits for it. Backups requested by tags follow, in the order
// in which the tags were accepted.
func OpenDemands(tags []cluster.TagRequest, holds map[string]*verified.BackupHold, results []cluster.BackupResult,
	now time.Time) map[cluster.DataName][]Demand {
	open := map[cluster.DataName][]Demand{}
	for deployment, hold := range holds {
		if hold.AwaitsImages {
			continue
		}
		for _, b := range hold.Pending {
			if name := (cluster.DataName{Deployment: deployment, Volume: b.Volume}); !b.IsListing {
				open[name] = []Demand{{cause: cluster.BackupCause{Revision: hold.Revision}}}
			}
		}
	}
	for _, q := range tags {
		if !q.IsBackup() || !q.Waits(now) {
			continue
		}
		for _, volume := range q.Volumes {
			name, cause := cluster.DataName{Deployment: q.Deployment, Volume: volume}, cluster.BackupCause{Request: q.ID}
			if result := cluster.FindBackupResult(results, name, cause); !result.Done() {
				open[name] = append(open[name], Demand{cause: cause, tag: &q})
			}
		}
	}
	return open
}

// ForgetClosed drops the attempts whose backup is no longer needed.
func (d *Demands) ForgetClosed(open map[cluster.DataName][]Demand) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.attempts, func(key demandKey, _ *demandAttempt) bool {
		return !slices.ContainsFunc(open[key.name], func(o Demand) bool { return o.cause == key.cause })
	})
}

// assign picks the first backup request that is due, and stores its details in r. A request by tag
// is picked only if this node can verify the tag itself. If no request is due, assign returns the
// time of the next retry, or zero if no retry is pending.
func (d *Demands) assign(r *Run, open []Demand, now time.Time) (at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, o := range open {
		key := demandKey{r.Name, o.cause}
		last := d.attempts[key]
		if last != nil && last.report.Result.Done() {
			continue
		}
		if last == nil || !last.retryAt(r.circumstances).After(now) {
			reason, err := d.reasonFor(o)
			if err == nil {
				r.cause = o.cause
				r.update = o.cause.Revision
				r.Reason = reason
				r.KeepUntil = now.Add(r.Volume.Backup.OnDemandRetention())
				return time.Time{}
			}
			last = d.recordLocked(key, r, cluster.BackupResult{Problem: engine.ErrorReason(err)})
		}
		at = Earliest(at, last.retryAt(r.circumstances))
	}
	return at
}

// reasonFor returns the reason to store with a requested backup. If a tag requested the backup,
// reasonFor verifies the tag first.
func (d *Demands) reasonFor(o Demand) (string, error) {
	if o.tag == nil {
		return cluster.BeforeUpdate, nil
	}
	if err := d.deps.VerifyTag(o.tag); err != nil {
		return "", fmt.Errorf("node %s does not accept the tag: %w", d.deps.Node, err)
	}
	return o.tag.Tag, nil
}

// Finish records the outcome of a run. It ignores scheduled backups.
func (d *Demands) Finish(r *Run, b *cluster.Backup) {
	if !r.requested() {
		return
	}
	var result cluster.BackupResult
	switch {
	case b.Saved.Equal(r.Before.Saved): // nothing new was saved
		result.Problem = b.Problem
	case b.Unproved != "" && !r.IsBeforeUpdate():
		result.Problem = display.Cut("verification failed: "+b.Unproved, engine.MaxReasonBytes)
	default:
		result.Saved, result.KeepUntil = b.Saved, r.KeepUntil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recordLocked(demandKey{r.Name, r.cause}, r, result)
}

// recordLocked stores a result and queues it for reporting.
func (d *Demands) recordLocked(key demandKey, r *Run, result cluster.BackupResult) *demandAttempt {
	result.DataName, result.BackupCause, result.Node = key.name, key.cause, d.deps.Node
	attempt := &demandAttempt{
		report:  cluster.ReportBackupResult{DockerName: r.DockerName, Result: result},
		endedAt: time.Now(),
		atStart: r.circumstances,
	}
	last := d.attempts[key]
	if !result.Done() {
		if last != nil {
			attempt.failures, attempt.sent = last.failures, last.sent && last.report == attempt.report
		}
		attempt.failures++
	}
	d.attempts[key] = attempt
	wait.Wake(d.changed)
	return attempt
}

// Report sends backup results to the cluster until ctx is done. A successful result is sent
// repeatedly until it appears in this node's copy of the state, at which point ForgetClosed drops
// it.
func (d *Demands) Report(ctx context.Context) error {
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
			err := d.deps.Propose(send, &attempt.report)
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

func (d *Demands) unsent() []*demandAttempt {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Values(d.attempts)), func(a *demandAttempt) bool { return a.sent })
}
