package docker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"
)

// When a command exits, the engine waits drainTimeout for its client to read the remaining output.
// The engine then discards the rest, closes the stream normally and reports the command's exit
// status. A consumer that is busy at that moment would get truncated output and no error.
//
// Spooling all output would take unbounded space. readAhead instead uses a small buffer while the
// command runs, which slows the command down. When the command exits, readAhead enlarges the buffer
// to take the roughly 2 MiB that are left in the engine's pipes and buffers. It also checks that
// the stream ended before the engine's deadline.

const (
	drainTimeout = 2 * time.Second
	// engineBuffer is the output size up to which the engine cannot truncate a command's output,
	// because it buffers 1 MB without waiting for its client.
	engineBuffer = 512 << 10
	// readWindow limits the buffered output while the command is known to be running. readLimit is
	// the higher limit that applies once the command may have exited.
	readWindow = 4 << 20
	readLimit  = 32 << 20
	// execPollInterval is the time between checks that the command is still running. If a check
	// takes longer than this, the buffer limit is raised to readLimit. The command may have exited,
	// because the engine does not respond while it waits for its client to read the output.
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
	runningAt time.Time // the last time at which the command was known to be running
	err       error     // returned once the buffer is empty
}

// newReadAhead starts to buffer a command's output stream. The parameter started is a time just
// before the command was started, and the callback reports whether the command is still running.
// The caller must close both the result and the stream.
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

// fill copies the stream into the buffer until the stream ends or r is closed.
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
			r.err = cmp.Or(r.err, err)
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

// poll periodically checks whether the command is still running. Whenever that is not confirmed,
// poll raises the buffer limit from readWindow to readLimit.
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
	r.update(func() { r.err = cmp.Or(r.err, io.ErrClosedPipe) })
}
