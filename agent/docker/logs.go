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
	if o.Follow {
		return read(o, line)
	}
	return readToEnd(o, read, line)
}

// logReader is readLog for one container.
type logReader func(engine.LogOptions, func(engine.LogLine) error) error

// readToEnd reads a log, and returns engine.ErrLogDamaged if the newest record was not delivered. This check is
// needed because the engine can close the stream at a damaged record without an error.
func readToEnd(o engine.LogOptions, read logReader, line func(engine.LogLine) error) error {
	newest, _ := newestRecord(o.Since, read) // after an error, the next read reports it
	var last time.Time
	err := read(o, func(l engine.LogLine) error {
		if l.Time.After(last) {
			last = l.Time
		}
		return line(l)
	})
	if err != nil || !last.Before(newest) {
		return err
	}
	if _, err := newestRecord(o.Since, read); err != nil { // the removal of a container can also end the stream
		return err
	}
	return fmt.Errorf("%w, so newer lines are missing here; a small --tail may show them", engine.ErrLogDamaged)
}

// newestRecord returns the time of a log's last record, or the zero time if the log has no record since the given time.
func newestRecord(since time.Time, read logReader) (newest time.Time, err error) {
	err = read(engine.LogOptions{Since: since, Tail: 1}, func(l engine.LogLine) error {
		newest = l.Time
		return nil
	})
	return newest, err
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
func widenTail(o engine.LogOptions, read logReader) (engine.LogOptions, error) {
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
