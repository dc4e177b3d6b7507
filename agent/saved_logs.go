package agent

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// SavedLog describes the saved log of a removed container.
type SavedLog struct {
	Container  string    `json:"container"` // the container's ID
	Deployment string    `json:"deployment"`
	Service    string    `json:"service"`
	Slot       int       `json:"slot"`
	Replica    string    `json:"replica"`
	First      time.Time `json:"first"` // time of the first line
	Last       time.Time `json:"last"`
}

// LogFiles stores the logs of removed containers, and enforces its own retention limits. It is safe
// for concurrent use.
type LogFiles interface {
	// Since returns the time before which lines are too old to save.
	Since() time.Time
	// Save stores a container's log, replacing any earlier log of that container. The callback read
	// supplies the lines, of which Save keeps the newest. If the callback fails, the stored log is
	// unchanged.
	Save(log SavedLog, read func(line func(engine.LogLine) error) error) error
	// Saved lists the logs of a deployment, oldest first.
	Saved(deployment string) ([]SavedLog, error)
	// Read passes a container's saved lines to the callback, starting at the given time. It returns
	// ErrNotFound if the container has no saved log.
	Read(ctx context.Context, container string, since time.Time, line func(engine.LogLine) error) error
	// Prune removes expired logs.
	Prune() error
}

const (
	// The last saveTail lines are saved before the container is removed, within saveTailTimeout.
	saveTail        = 1000
	saveTailTimeout = 8 * time.Second
	// saveLines limits how many lines of a long log are read, because the engine would otherwise
	// send a log of many gigabytes from its beginning. The container's removal waits up to
	// openTimeout for the first line. The remaining lines must arrive within saveTimeout.
	saveLines   = 200_000
	openTimeout = 2 * time.Second
	saveTimeout = time.Minute
	// maxConcurrentSaves limits concurrent saves of long logs, to bound memory use.
	maxConcurrentSaves = 4
	// logPruneInterval is the interval between removals of expired logs.
	logPruneInterval = 30 * time.Minute
)

// errLogCut means that the engine ended a log stream before the last line.
var errLogCut = errors.New("the engine closed the log stream early")

// saveLog saves a container's log, and returns when the container may be removed. A failure loses
// the log, but does not block the removal.
//
// The engine needs seconds to send a long log, and the next container on the same volume is waiting
// for the removal. So saveLog saves only the tail synchronously. A goroutine then replaces the tail
// with the longer log, unless saveTimeout expires or the loop's context (the parameter run) is done
// first. The goroutine can keep reading after the removal, because the engine already has the log
// files open.
func (x *executor) saveLog(ctx, run context.Context, c *engine.Container) {
	if c.Labels[engine.LabelReplica] == "" || c.StartedAt.IsZero() {
		return
	}
	tail, err := engine.Call(ctx, saveTailTimeout, func(ctx context.Context) (logRead, error) {
		return x.copyLog(ctx, c, saveTail, time.Time{}, func() error { return nil })
	})
	if err != nil && !errors.Is(err, engine.ErrNotFound) && ctx.Err() == nil {
		x.log.With(containerAttrs(c)...).Info("cannot save the log of a container before its removal", "error", err)
	}
	if err != nil || tail.records < saveTail/2 { // short log; halved as a margin
		return
	}
	waiting, release := context.WithTimeout(ctx, openTimeout)
	defer release()
	x.wg.Go(func() {
		defer release()
		if err := x.saveLongLog(run, c, tail.last, release); err != nil && run.Err() == nil {
			x.log.With(containerAttrs(c)...).Info("saved only the end of a container's log", "lines", tail.lines, "error", err)
		}
	})
	<-waiting.Done()
}

// saveLongLog saves up to saveLines lines of a container's log. The parameter last is the time of
// the log's final line, and the save fails if the stream ends earlier. The callback opened is
// called when the first line arrives. saveLongLog then waits until fewer than maxConcurrentSaves
// other saves are running.
func (x *executor) saveLongLog(ctx context.Context, c *engine.Container, last time.Time, opened func()) error {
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

// logRead summarizes the lines that were read from a log.
type logRead struct {
	lines   int
	records int
	last    time.Time
}

// copyLog saves the end of a container's log. The parameter tail is the number of lines. If the
// newest line is older than the parameter until, copyLog fails without saving. The callback begin
// is called when the first line arrives.
func (x *executor) copyLog(ctx context.Context, c *engine.Container, tail int, until time.Time, begin func() error) (read logRead, err error) {
	slot, _ := strconv.Atoi(c.Labels[engine.LabelSlot]) // every replica's container has this label
	log := SavedLog{
		Container: c.ID, Deployment: c.Labels[engine.LabelDeployment], Service: c.Labels[engine.LabelService], Slot: slot, Replica: c.Labels[engine.LabelReplica],
	}
	err = x.saved.Save(log, func(line func(engine.LogLine) error) error {
		err := x.engine.Logs(ctx, c.ID, engine.LogOptions{Since: x.saved.Since(), Tail: tail}, func(l engine.LogLine) error {
			if read.lines == 0 {
				if err := begin(); err != nil {
					return err
				}
			}
			read.lines++
			read.records += l.Records()
			read.last = latest(l.Time, read.last)
			return line(l)
		})
		if errors.Is(err, engine.ErrLogDamaged) { // the lines before the damage are worth saving
			err = nil
		}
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

// pruneLogs periodically removes expired logs until ctx ends.
func (a *Agent) pruneLogs(ctx context.Context) error {
	ticker := time.NewTicker(logPruneInterval)
	defer ticker.Stop()
	for {
		if err := a.SavedLogs.Prune(); err != nil {
			a.Log.Warn("cannot delete the expired logs of removed containers", "error", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// Saved lists the saved logs of a deployment's removed containers, oldest first.
func (a *Agent) Saved(deployment string) ([]SavedLog, error) {
	return a.SavedLogs.Saved(deployment)
}

// ReadSaved passes the lines of a saved log to the callback, starting at the given time.
func (a *Agent) ReadSaved(ctx context.Context, log SavedLog, since time.Time, line func(engine.LogLine) error) error {
	return a.SavedLogs.Read(ctx, log.Container, since, line)
}

// savedLines passes the saved log lines of a replica's removed container to the callback.
func (a *Agent) savedLines(ctx context.Context, r cluster.Replica, o engine.LogOptions, line func(engine.LogLine) error) error {
	if r.ContainerID == "" {
		return engine.ErrNotFound
	}
	var last []engine.LogLine
	each := line
	if o.Tail > 0 {
		each = func(l engine.LogLine) error {
			if last = append(last, l); len(last) > o.Tail {
				last = last[1:]
			}
			return nil
		}
	}
	if err := a.SavedLogs.Read(ctx, r.ContainerID, o.Since, each); err != nil {
		return fmt.Errorf("read the saved log: %w", err)
	}
	for _, l := range last {
		if err := line(l); err != nil {
			return err
		}
	}
	return nil
}
