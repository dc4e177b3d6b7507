package agent

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// SavedLog says whose log was saved when its container was removed.
type SavedLog struct {
	Container  string    `json:"container"` // id
	Deployment string    `json:"deployment"`
	Service    string    `json:"service"`
	Slot       int       `json:"slot"`
	Replica    string    `json:"replica"`
	First      time.Time `json:"first"` // of the lines
	Last       time.Time `json:"last"`
}

// LogFiles keep the logs of containers that are gone, within bounds of their own. They are safe
// for concurrent use.
type LogFiles interface {
	// Since is from when on lines are worth saving.
	Since() time.Time
	// Save keeps the newest lines that read calls line with, in the place of what was saved of
	// that container before. Where read fails, nothing changes.
	Save(log SavedLog, read func(line func(LogLine) error) error) error
	// Saved lists the logs of a deployment, oldest first.
	Saved(deployment string) ([]SavedLog, error)
	// Read calls line for each line of a container from a time on. ErrNotFound: there are none.
	Read(ctx context.Context, container string, since time.Time, line func(LogLine) error) error
	// Prune removes what is too old.
	Prune() error
}

const (
	// saveTail is how many of the last lines are saved before the container is removed, within
	// saveTailTimeout.
	saveTail        = 1000
	saveTailTimeout = 8 * time.Second
	// saveLines is how many are read of a longer log: an engine would hand out a log of many
	// gigabytes from its beginning. The removal waits for the first of them, openTimeout at most;
	// the others have until saveTimeout.
	saveLines   = 200_000
	openTimeout = 2 * time.Second
	saveTimeout = time.Minute
	// savesAtOnce bounds the memory that long logs take on their way.
	savesAtOnce = 4
	// pruneEvery is how long after its time a log may still be there.
	pruneEvery = 30 * time.Minute
)

// errLogCut says that an engine ended a log before its last line.
var errLogCut = errors.New("the engine ended it early")

// saveLog saves the log of a container, and returns when that may be removed. The removal does
// not depend on it: a log that cannot be read is lost.
//
// An engine takes seconds to hand out a long log, and the next container on a volume waits for
// the removal. So only its end is saved first. The whole takes the place of that later, read from
// files that the engine has open; run bounds that.
func (x *executor) saveLog(ctx, run context.Context, c *Container) {
	if x.saved == nil || c.Labels[LabelReplica] == "" || c.StartedAt.IsZero() {
		return
	}
	tail, err := call(ctx, saveTailTimeout, func(ctx context.Context) (logRead, error) {
		return x.copyLog(ctx, c, saveTail, time.Time{}, func() error { return nil })
	})
	if err != nil && !errors.Is(err, ErrNotFound) && ctx.Err() == nil {
		x.log.Info("the log of a container is lost with it", "replica", c.Labels[LabelReplica], "error", err)
	}
	if err != nil || tail.lines < saveTail/2 { // the engine counts a long line more than once
		return
	}
	waiting, release := context.WithTimeout(ctx, openTimeout)
	defer release()
	x.wg.Go(func() {
		defer release()
		if err := x.saveLongLog(run, c, tail.last, release); err != nil && run.Err() == nil {
			x.log.Info("only the end of a container's log is saved", "replica", c.Labels[LabelReplica], "lines", tail.lines, "error", err)
		}
	})
	<-waiting.Done()
}

// saveLongLog saves a log that goes on until last. It calls opened before it waits for its turn.
func (x *executor) saveLongLog(ctx context.Context, c *Container, last time.Time, opened func()) error {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	leave := func() {}
	defer func() { leave() }()
	_, err := x.copyLog(ctx, c, saveLines, last, func() error {
		opened()
		select {
		case x.saves <- struct{}{}:
			leave = func() { <-x.saves }
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	return err
}

// logRead is what an engine handed out of a log.
type logRead struct {
	lines int
	last  time.Time
}

// copyLog saves the last lines of a container, unless they end before until. It calls begin when
// the first one has come.
func (x *executor) copyLog(ctx context.Context, c *Container, tail int, until time.Time, begin func() error) (read logRead, err error) {
	slot, _ := strconv.Atoi(c.Labels[LabelSlot]) // every replica's container has one
	log := SavedLog{
		Container: c.ID, Deployment: c.Labels[LabelDeployment], Service: c.Labels[LabelService], Slot: slot, Replica: c.Labels[LabelReplica],
	}
	err = x.saved.Save(log, func(line func(LogLine) error) error {
		err := x.engine.Logs(ctx, c.ID, LogOptions{Since: x.saved.Since(), Tail: tail}, func(l LogLine) error {
			if read.lines == 0 {
				if err := begin(); err != nil {
					return err
				}
			}
			read.lines++
			if l.Time.After(read.last) {
				read.last = l.Time
			}
			return line(l)
		})
		if err == nil && read.last.Before(until) {
			err = errLogCut
		}
		for _, l := range healthLines(c) {
			err = errors.Join(err, line(l))
		}
		return err
	})
	return read, err
}

// pruneLogs removes saved logs in time until ctx ends.
func (a *Agent) pruneLogs(ctx context.Context) error {
	ticker := time.NewTicker(pruneEvery)
	defer ticker.Stop()
	for {
		if err := a.SavedLogs.Prune(); err != nil {
			a.Log.Warn("logs of containers that are gone are kept for longer than they should be", "error", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// Saved lists the logs that are kept of a deployment's containers that are gone, oldest first.
func (a *Agent) Saved(deployment string) ([]SavedLog, error) {
	if a.SavedLogs == nil {
		return nil, nil
	}
	return a.SavedLogs.Saved(deployment)
}

// ReadSaved calls line for the lines of a saved log from a time on.
func (a *Agent) ReadSaved(ctx context.Context, log SavedLog, since time.Time, line func(LogLine) error) error {
	return a.SavedLogs.Read(ctx, log.Container, since, line)
}

// savedLines are the lines that were saved of a replica whose container is gone.
func (a *Agent) savedLines(ctx context.Context, r cluster.Replica, o LogOptions, line func(LogLine) error) error {
	if a.SavedLogs == nil || r.ContainerID == "" {
		return ErrNotFound
	}
	var last []LogLine
	each := line
	if o.Tail > 0 {
		each = func(l LogLine) error {
			if last = append(last, l); len(last) > o.Tail {
				last = last[1:]
			}
			return nil
		}
	}
	if err := a.SavedLogs.Read(ctx, r.ContainerID, o.Since, each); err != nil {
		return fmt.Errorf("read what was saved: %w", err)
	}
	for _, l := range last {
		if err := line(l); err != nil {
			return err
		}
	}
	return nil
}
