package docker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
)

// Logs implements engine.Engine.
func (e *Engine) Logs(ctx context.Context, idOrName string, o engine.LogOptions, line func(engine.LogLine) error) error {
	info, err := e.api().ContainerInspect(ctx, idOrName, client.ContainerInspectOptions{})
	if err != nil {
		return translate(err)
	}
	tty := info.Container.Config != nil && info.Container.Config.Tty
	read := func(o engine.LogOptions, line func(engine.LogLine) error) error {
		return e.readLog(ctx, idOrName, tty, o, line)
	}
	if o.Tail > 0 && o.WholeLines {
		if o, err = widenTail(o, read); err != nil {
			return err
		}
	}
	return read(o, line)
}

// readLog requests a log from the engine once. The engine applies o.Tail to records.
func (e *Engine) readLog(ctx context.Context, idOrName string, tty bool, o engine.LogOptions, line func(engine.LogLine) error) error {
	options := client.ContainerLogsOptions{ShowStdout: true, ShowStderr: true, Timestamps: true, Follow: o.Follow}
	if !o.Since.IsZero() {
		options.Since = o.Since.Format(time.RFC3339Nano)
	}
	if o.Tail > 0 {
		options.Tail = strconv.Itoa(o.Tail)
	}
	res, err := e.api().ContainerLogs(ctx, idOrName, options)
	if cerrdefs.IsConflict(err) { // the container is being removed
		return engineError{engine.ErrNotFound, err}
	}
	if err != nil {
		return translate(err)
	}
	defer res.Close()
	err = decodeLog(res, tty, line)
	if own, ok := errors.AsType[*callerError](err); ok {
		return own.err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("read log: %w", translate(err))
	}
	return nil
}

// tailMargin is the number of records that may be added to a log between two reads without
// shortening a widened tail.
const tailMargin = 1000

// widenTail returns the options with which the engine sends the last o.Tail lines in full. It reads
// ever longer tails until one has an extra line, because the first line of a tail may be
// incomplete.
func widenTail(o engine.LogOptions, read func(engine.LogOptions, func(engine.LogLine) error) error) (engine.LogOptions, error) {
	for tail := o.Tail + 1; ; tail *= 4 {
		var times []time.Time
		records := 0
		err := read(engine.LogOptions{Since: o.Since, Tail: tail}, func(l engine.LogLine) error {
			times = append(times, l.Time)
			records += l.Records()
			return nil
		})
		switch {
		case err != nil, records == len(times) && tail == o.Tail+1: // no line is long
			return o, err
		case len(times) > o.Tail:
			o.Since = slices.MinFunc(times[len(times)-o.Tail:], time.Time.Compare)
		case records+1 >= tail: // with a TTY, an incomplete first line may be counted as part of the second
			continue
		}
		o.Tail = tail + tailMargin
		return o, nil
	}
}
