package protection

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// ConfirmedCopies persists the volumes that this node has confirmed after a recovery. The map has the
// time of that recovery, by Docker volume name.
type ConfirmedCopies interface {
	Load() (map[string]time.Time, error)
	Save(map[string]time.Time) error
}

// copyChecker keeps outdated copies of volumes out of use. A recovered state may predate a move, a
// failover or a restore, which only the backups of the later copy reveal. A copy from before the
// recovery is therefore unconfirmed until its node has read the target and found no such backup.
type copyChecker struct {
	lister       *backupLister
	data         engine.DataEngine
	store        ConfirmedCopies
	marks        engine.SyncMarks
	log          *slog.Logger
	fetch        func(context.Context)
	started      time.Time
	fetchStarted atomic.Bool
	fetched      chan struct{} // closed once fetch has returned

	mu        sync.Mutex             // guards the fields below
	confirmed map[string]time.Time   // nil until it is loaded
	locked    map[string]bool        // see wasLocked
	unchecked map[string]bool        // see isUnchecked
	targets   map[string]targetCheck // by Docker volume name
}

func newCopyChecker(n *node, lister *backupLister) *copyChecker {
	return &copyChecker{
		lister:    lister,
		data:      n.Data,
		store:     n.ConfirmedCopies,
		marks:     n.SyncMarks,
		log:       n.Log,
		fetch:     n.Fetch,
		started:   time.Now(),
		fetched:   make(chan struct{}),
		targets:   map[string]targetCheck{},
		unchecked: map[string]bool{},
		locked:    map[string]bool{},
	}
}

// checkCopy returns an error if this node's copy of a volume must not be mounted, backed up or moved.
func (c *copyChecker) checkCopy(ctx context.Context, engineName string) error {
	return c.checkCopyWithin(ctx, engineName, revertCheckTimeout)
}

// checkCopyWithin is checkCopy with a time limit for compareWithTarget.
func (c *copyChecker) checkCopyWithin(ctx context.Context, engineName string, timeout time.Duration) error {
	snapshot := c.lister.state.Read()
	era := snapshot.Era()
	record := cluster.Volume{Node: c.lister.node, DockerName: engineName, State: cluster.VolumePlanned}
	for _, v := range snapshot.VolumesOnNode(record.Node) {
		if v.DockerName == engineName {
			record = v
		}
	}
	if err := c.checkReverted(ctx, snapshot, &record); err != nil {
		return err
	}
	if err := c.checkArrived(ctx, snapshot, &record); err != nil {
		return err
	}
	if !era.Recovered || c.isConfirmed(engineName, era) || era.Created(&record) {
		return c.compareWithTarget(ctx, snapshot, &record, timeout)
	}
	mark, err := c.readMark(ctx, engineName)
	if err != nil || unused(&record) && mark.Discardable() { // the start repeats the restore
		return err
	}
	incomplete := mark.Partial && !mark.Copied
	if !incomplete {
		record.Generation = max(record.Generation, mark.Generation) // the volume may have moved away and back
	}
	compared, err := c.compareWithBackups(ctx, snapshot, &record)
	switch {
	case err != nil:
		return err
	case incomplete:
		return fmt.Errorf("volume %s on node %s is an incomplete copy: see jaco status volumes", engineName, record.Node)
	case compared:
		c.setTargetCheck(engineName, targetChecked)
		c.confirm(engineName, era)
	}
	return nil
}

// checkFailover returns an error if a failover would restore a backup of an outdated copy. The lost
// node may never have confirmed its copy.
func (c *copyChecker) checkFailover(ctx context.Context, engineName string) error {
	snapshot := c.lister.state.Read()
	for _, lost := range snapshot.Volumes() {
		if era := snapshot.Era(); era.Recovered && lost.DockerName == engineName && lost.FailingOver() && !era.Created(&lost) {
			_, err := c.compareWithBackups(ctx, snapshot, &lost)
			return err
		}
	}
	return nil
}

// readMark returns a volume's mark, which is zero if the volume does not exist.
func (c *copyChecker) readMark(ctx context.Context, engineName string) (engine.CopyMark, error) {
	mark, err := c.data.VolumeMark(ctx, engineName)
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return mark, fmt.Errorf("read the copy status of volume %s: %w", engineName, err)
	}
	return mark, nil
}

// compareWithBackups returns an error if the target cannot be read, or has a backup of a later copy. The
// result compared is false if the volume has no x-jaco-backup.
func (c *copyChecker) compareWithBackups(ctx context.Context, snapshot Snapshot, held *cluster.Volume) (compared bool, err error) {
	view := c.lister.views.View()
	deployment, v := backedUpVolume(view, held.DockerName)
	if v == nil {
		return false, nil
	}
	target, err := backupTargetOf(view, v)
	if err != nil {
		return false, nil //nolint:nilerr // status reports the unknown target
	}
	w := verified.NewWitness(snapshot, view, time.Now())
	if !v.IgnoreBackups.Before(w.Cluster.Since.Truncate(time.Second)) {
		return true, nil
	}
	listed := c.lister.readInto(ctx, w, target, cluster.DataName{Deployment: deployment, Volume: v.Name}, held.DockerName)
	why := w.CopyObjection(deployment, v, held, &listed.report.Listing, listed.own)
	if why == "" && held.Node == c.lister.node {
		why = c.revertedObjection(ctx, w, deployment, v, held, listed.own)
	}
	if why != "" {
		return false, errors.New(why)
	}
	return true, nil
}

// backedUpVolume returns the declaration of a Docker volume, or nil if it has no x-jaco-backup.
func backedUpVolume(view *verified.View, engineName string) (string, *desired.Volume) {
	if deployment, v := view.Declaration(engineName); v != nil && v.Backup != nil {
		return deployment, v
	}
	return "", nil
}

func (c *copyChecker) isConfirmed(engineName string, era cluster.Era) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.confirmed == nil {
		c.confirmed = map[string]time.Time{}
		stored, err := c.store.Load()
		if err != nil {
			c.log.Warn("cannot read which volumes were checked after the recovery; checking them again", "error", err)
		}
		maps.Copy(c.confirmed, stored)
	}
	return c.confirmed[engineName].Equal(era.Since)
}

// confirm records that a copy has passed the check. The caller has called isConfirmed.
func (c *copyChecker) confirm(engineName string, era cluster.Era) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmed[engineName] = era.Since
	if err := c.store.Save(maps.Clone(c.confirmed)); err != nil {
		c.log.Warn("cannot store that a volume was checked after the recovery; a restart of jacod repeats the check", "volume", engineName, "error", err)
	}
}
