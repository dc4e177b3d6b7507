package docker

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"time"
)

// When a command exits, the engine waits drainTimeout for its client to read the remaining output.
// Then it discards the rest, closes the stream normally and reports the command's exit status. A
// consumer that is busy at that moment would get truncated output and no error.
//
// Spooling all output would take unbounded space. readAhead instead slows the command down while it
// runs, and keeps a reserve for the moment it exits: the output then left in the engine's pipes and
// buffers is about 2 MiB. It also checks that the stream ended before the engine's deadline.

const (
	drainTimeout = 2 * time.Second
	// engineBuffer is an amount of output that cannot be truncated, because the engine buffers 1 MB
	// without waiting for its client.
	engineBuffer = 512 << 10
	// readWindow bounds the buffered output while the command is known to run, and readLimit
	// otherwise.
	readWindow = 4 << 20
	readLimit  = 32 << 20
	// execPollInterval is the time between checks that the command still runs. A check that takes
	// longer opens the reserve, because the engine does not answer while it waits for its client.
	execPollInterval = 200 * time.Millisecond
)

// errOutputUnconfirmed is returned when the engine may have discarded the end of the output.
var errOutputUnconfirmed = errors.New("the command's output may be incomplete: it did not end within 2s of the command, " +
	"after which the engine discards the rest; check the node's load, and that the command leaves no background process")

// readAhead buffers the output stream of a command.
type readAhead struct {
	stop context.CancelFunc

	mu        sync.Mutex // guards the fields below
	changed   *sync.Cond
	buffer    bytes.Buffer
	limit     int
	runningAt time.Time // the command had not exited by then
	err       error     // returned once the buffer is empty
}

// newReadAhead starts to read the output of a command that was started after the given time.
// running reports whether the command still runs. The caller must close both the result and stream.
func newReadAhead(ctx context.Context, stream io.Reader, started time.Time, running func(context.Context) bool) *readAhead {
	ctx, stop := context.WithCancel(ctx)
	r := &readAhead{stop: stop, limit: readWindow, runningAt: started}
	r.changed = sync.NewCond(&r.mu)
	go r.fill(stream)
	go r.poll(ctx, running)
	return r
}

// update changes the guarded fields and wakes all waiters.
func (r *readAhead) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	r.changed.Broadcast()
}

// fill copies the stream into the buffer until either ends.
func (r *readAhead) fill(stream io.Reader) {
	defer r.stop()
	chunk, total := make([]byte, 64<<10), int64(0)
	for r.awaitSpace() {
		n, err := stream.Read(chunk)
		total += int64(n)
		r.update(func() {
			r.buffer.Write(chunk[:n])
			if errors.Is(err, io.EOF) && total > engineBuffer && time.Since(r.runningAt) >= drainTimeout {
				err = errOutputUnconfirmed
			}
			r.err = firstError(r.err, err)
		})
	}
}

// awaitSpace waits until the buffer is below its limit. It returns false once reading has ended.
func (r *readAhead) awaitSpace() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.err == nil && r.buffer.Len() >= r.limit {
		r.changed.Wait()
	}
	return r.err == nil
}

// poll opens the reserve whenever the command is not known to be running.
func (r *readAhead) poll(ctx context.Context, running func(context.Context) bool) {
	openReserve := func() { r.update(func() { r.limit = readLimit }) }
	ticker := time.NewTicker(execPollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		asked, slow := time.Now(), time.AfterFunc(execPollInterval, openReserve)
		if running(ctx) {
			r.update(func() { r.runningAt, r.limit = asked, readWindow })
		} else {
			openReserve()
		}
		slow.Stop()
	}
}

// Read implements io.Reader. It returns io.EOF only if the output is known to be complete.
func (r *readAhead) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.buffer.Len() == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.changed.Wait()
	}
	r.changed.Broadcast()
	return r.buffer.Read(p)
}

// close stops reading and polling.
func (r *readAhead) close() {
	r.stop()
	r.update(func() { r.err = firstError(r.err, io.ErrClosedPipe) })
}
