package archive

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http/httputil"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// memoryLimit and memoryGrowth are the worker's GOMEMLIMIT and GOGC.
	memoryLimit  = 200 << 20
	memoryGrowth = 50
	// maxProcs limits GOMAXPROCS, because each parallel upload has its own buffers.
	maxProcs = 4
	// ioprioIdle is the idle I/O scheduling class of ioprio_set(2).
	ioprioIdle     = 3 << 13
	ioprioWhoGroup = 2 // IOPRIO_WHO_PGRP
	// oomScore is the worker's oom_score_adj. The kernel kills the worker before a service of a similar size, but
	// after a preview.
	oomScore = "500"
)

// errAbandoned cancels a worker whose client has gone.
var errAbandoned = errors.New("the client has disconnected")

// Serve implements "jacod archive". It handles one request from a Client and returns. It lowers the
// priority of the process group and limits the process's memory, so it must run in a dedicated
// process. If the target hangs, goroutines may outlive the call until the process exits.
func Serve(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
	return runWorker(ctx, stdin, stdout, lowerPriority)
}

// ServeAtOnce is like Serve but keeps the process's priority. It is for tests, where a low-priority
// worker would starve on a busy machine.
func ServeAtOnce(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
	return runWorker(ctx, stdin, stdout, func() error { return nil })
}

// runWorker handles one request. Unless it is urgent, runWorker first calls the function
// yield, which may lower the process's priority.
func runWorker(ctx context.Context, stdin io.Reader, stdout io.Writer, yield func() error) error {
	output := os.NewFile(answerFile, "answer")
	if _, err := output.Stat(); err != nil {
		return fmt.Errorf("this command is internal to jacod, which reads the answer from descriptor %d: %w", answerFile, err)
	}
	runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), maxProcs))
	debug.SetMemoryLimit(memoryLimit)
	debug.SetGCPercent(memoryGrowth)
	input := bufio.NewReader(stdin)
	line, err := input.ReadBytes('\n')
	if err != nil {
		return fmt.Errorf("read request: %w", err)
	}
	var r request
	if err := json.Unmarshal(line, &r); err != nil {
		return errors.New("the request is not valid JSON for this version") // omit the JSON error, which could quote a secret
	}
	clear(line)
	// A sandbox may refuse the write, which must not prevent backups.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte(oomScore), 0)
	if !r.Urgent {
		if err := yield(); err != nil {
			return err
		}
	}
	if err := json.NewEncoder(output).Encode(handleRequest(ctx, r, input, stdout)); err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

// lowerPriority gives the process group the lowest CPU and I/O priority.
func lowerPriority() error {
	if err := unix.Setpriority(unix.PRIO_PGRP, 0, 19); err != nil {
		return fmt.Errorf("lower the priority: %w", err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOPRIO_SET, ioprioWhoGroup, 0, ioprioIdle); errno != 0 {
		return fmt.Errorf("lower the I/O priority: %w", errno)
	}
	return nil
}

// handleRequest runs a request and returns its answer. It aborts the request if ctx is done, the
// client disconnects or the target stalls.
func handleRequest(ctx context.Context, r request, input io.Reader, stdout io.Writer) answer {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	data := newStream(input)
	if r.Task != saveStream {
		data.finish()
	}
	go func() {
		<-data.finished
		_, _ = io.Copy(io.Discard, input)
		cancel(errAbandoned)
	}()
	w := &worker{request: r, data: data, stdout: stdout, target: newTarget(r.Place, r.Stall, cancel)}
	done := make(chan answer, 1)
	go func() { done <- w.work(ctx) }()
	select {
	case a := <-done:
		return a
	case <-ctx.Done():
	}
	// Allow a clean shutdown, but not for long: some storage calls ignore ctx.
	select {
	case a := <-done:
		if a.Error == "" {
			return a
		}
	case <-time.After(min(workerExitTimeout/2, r.Stall)):
	}
	var a answer
	a.report(context.Cause(ctx))
	return a
}

// worker holds the state of one request.
type worker struct {
	request
	data   io.ReadCloser
	stdout io.Writer
	target *target
	// targetIdentity is the backup target's identity. It is set only if the repository is in a
	// folder of the target.
	targetIdentity string
}

// work runs the request. If the request was cancelled or the storage failed, work returns that
// error instead of kopia's result, because kopia may misreport either as damage or ignore it.
func (w *worker) work(ctx context.Context) (a answer) {
	err := w.Place.Validate()
	if err == nil {
		err = w.do(ctx, &a)
	}
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	a.report(cmp.Or(w.target.failure(), err))
	return a
}

func (w *worker) do(ctx context.Context, a *answer) (err error) {
	if w.Task == probe {
		a.Target, err = w.target.probe(ctx, false)
		return err
	}
	if w.Task == listFolderNames {
		a.Names, err = w.target.folderNames(ctx, w.Directory)
		return err
	}
	if w.Task == listFolders {
		a.Folders, err = w.target.folders(ctx, w.Directory)
		return err
	}
	if w.Task == writeTopFile {
		return w.target.writeTopFile(ctx, w.ID, w.Content)
	}
	if w.Task == readTopFiles {
		a.TopFiles, err = w.target.readTopFiles(ctx, w.ID)
		return err
	}
	repository, err := w.open(ctx, (w.Task == saveFiles || w.Task == saveStream) && !w.Place.mustExist())
	if err != nil {
		return err
	}
	defer func() { _ = repository.Close(ctx) }() // everything was flushed, or has failed
	switch w.Task {
	case saveFiles, saveStream:
		a.Snapshots, err = w.save(ctx, repository, &a.Draft)
	case list:
		a.Snapshots, err = w.list(ctx, repository)
	case restoreFiles:
		err = w.restoreFiles(ctx, repository)
	case restoreStream:
		err = w.restoreStream(ctx, repository)
	case exportFiles:
		err = w.exportFiles(ctx, repository)
	case listFiles:
		a.Files, err = w.listFiles(ctx, repository)
	case extractFiles:
		err = w.extractFiles(ctx, repository)
	case compare:
		err = w.compare(ctx, repository)
	case setVerification:
		err = w.setVerification(ctx, repository)
	case remove:
		err = w.remove(ctx, repository)
	default:
		err = fmt.Errorf("unknown task %q: the jacod binary was replaced while the daemon was running", w.Task)
	}
	for i := range a.Snapshots {
		a.Snapshots[i].Repository = cmp.Or(w.targetIdentity, identity(repository.UniqueID()))
	}
	if w.target.failure() != nil {
		return err
	}
	// Check that the repository still exists. If the file server was unmounted during the task, the
	// result would describe the empty mount point.
	if gone := w.target.retry(ctx, func() error { return w.target.statRepository(ctx) }); gone != nil {
		return gone
	}
	return err
}

// stream reads the data that follows a request. It returns io.EOF only if the client sent the final
// chunk.
type stream struct {
	io.Reader
	finished chan struct{} // closed when reading has ended
	finish   func()
}

func newStream(input io.Reader) *stream {
	s := &stream{Reader: httputil.NewChunkedReader(input), finished: make(chan struct{})}
	s.finish = sync.OnceFunc(func() { close(s.finished) })
	return s
}

func (s *stream) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if err != nil {
		s.finish()
	}
	return n, err
}

// Close is a no-op. It exists because kopia requires an io.ReadCloser.
func (s *stream) Close() error { return nil }

var _ io.ReadCloser = (*stream)(nil)
