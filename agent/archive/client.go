package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http/httputil"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	// defaultStall is the default for Config.Stall. It is long enough for the target's server to
	// restart.
	defaultStall      = 5 * time.Minute
	defaultCheckpoint = 30 * time.Minute
	defaultCache      = 256 << 20
	// workerExitTimeout is how long a worker has to exit cleanly after SIGTERM, so that it leaves
	// no partial writes.
	workerExitTimeout = 10 * time.Second
	// tailSize is the approximate number of bytes of a crashed worker's stderr that are included in
	// the error.
	tailSize = 4 << 10
)

// Config holds the Client's options. Zero values select the defaults.
type Config struct {
	// Stall is how long a target may make no progress before the operation fails. The default is 5
	// minutes.
	Stall time.Duration
	// Cache is the size in bytes of the local cache for a repository's directory listings, which
	// the next save would otherwise have to fetch. The default is 256 MiB. The repository's index
	// is cached too, and needs about 50 more bytes per file. Both caches are removed a month after
	// the repository was last used.
	Cache int64
	// Checkpoint is how often a running save records its progress; default 30 minutes. kopia's
	// garbage collection requires at most 45 minutes.
	Checkpoint time.Duration
}

// Client runs each operation in a new worker process. It is safe for concurrent use, even on the
// same repository.
type Client struct {
	program   string
	directory string
	config    Config
}

// New returns a client that starts its workers from the jacod binary at the given program path. The
// given directory holds kopia's configuration and cache, and is created on demand.
func New(program, directory string, config Config) *Client {
	config.Stall = cmp.Or(config.Stall, defaultStall)
	config.Cache = cmp.Or(config.Cache, defaultCache)
	config.Checkpoint = cmp.Or(config.Checkpoint, defaultCheckpoint)
	return &Client{program: program, directory: directory, config: config}
}

// Save creates a snapshot. A failed save leaves no partial snapshot, but a failure in its last
// steps may leave a complete snapshot. The first save creates the repository.
func (c *Client) Save(ctx context.Context, place Place, source Source, in Input) (Snapshot, error) {
	r, err := saveRequest(place, source, in)
	if err != nil {
		return Snapshot{}, err
	}
	return singleSnapshot(c.run(ctx, r, in.Stream, nil))
}

func saveRequest(place Place, source Source, in Input) (request, error) {
	r := request{
		Task: saveFiles, Place: place, Source: source, Directory: in.Directory, FileName: cmp.Or(in.FileName, "file"),
		WritersStopped: in.WritersStopped, Urgent: in.Urgent, Repair: in.Repair, At: in.At, Labels: in.Labels,
	}
	if in.Stream != nil {
		r.Task = saveStream
	}
	return r, source.Validate()
}

// singleSnapshot returns the single snapshot in a worker's answer.
func singleSnapshot(a answer, err error) (Snapshot, error) {
	if err != nil {
		return Snapshot{}, err
	}
	if len(a.Snapshots) != 1 {
		return Snapshot{}, fmt.Errorf("the worker returned %d snapshots instead of one", len(a.Snapshots))
	}
	return a.Snapshots[0], nil
}

// Snapshots lists the snapshots of a source, oldest first. An empty field in source matches any
// value.
func (c *Client) Snapshots(ctx context.Context, place Place, source Source) ([]Snapshot, error) {
	a, err := c.run(ctx, request{Task: list, Place: place, Source: source}, nil, nil)
	return a.Snapshots, err
}

// RestoreFiles restores the files of a snapshot into an empty directory. That directory gets the
// owner, mode and modification time of the saved directory.
func (c *Client) RestoreFiles(ctx context.Context, place Place, id, directory string) error {
	_, err := c.run(ctx, request{Task: restoreFiles, Place: place, ID: id, Directory: directory}, nil, nil)
	return err
}

// RestoreStream writes the stream of a snapshot to w. After an error, w may have received part of
// the stream.
func (c *Client) RestoreStream(ctx context.Context, place Place, id string, w io.Writer) error {
	_, err := c.run(ctx, request{Task: restoreStream, Place: place, ID: id}, nil, w)
	return err
}

// Compare verifies that a directory matches a snapshot: the names, each file's checksum, owner and
// mode, each symbolic link's target, and the saved extended attributes and hard links. The error
// describes the first difference. Compare does not download file contents.
func (c *Client) Compare(ctx context.Context, place Place, id, directory string) error {
	_, err := c.run(ctx, request{Task: compare, Place: place, ID: id, Directory: directory}, nil, nil)
	return err
}

// SetVerification stores the verification result of a snapshot in the repository.
func (c *Client) SetVerification(ctx context.Context, place Place, id, result string) error {
	_, err := c.run(ctx, request{Task: setVerification, Place: place, ID: id, Verification: result}, nil, nil)
	return err
}

// Remove deletes snapshots of one cluster, then runs maintenance if it is due. It skips unknown
// IDs, snapshots of other clusters, and snapshots pinned with kopia's CLI. The space is freed a day
// or two later.
func (c *Client) Remove(ctx context.Context, place Place, cluster string, ids []string) error {
	_, err := c.run(ctx, request{Task: remove, Place: place, Source: Source{Cluster: cluster}, IDs: ids}, nil, nil)
	return err
}

// run starts a worker process for one request, and returns its answer. The reader supplies the
// stream to save, and the writer receives a restored stream. Either may be nil.
func (c *Client) run(ctx context.Context, r request, in io.Reader, out io.Writer) (answer, error) {
	if err := r.Place.Validate(); err != nil {
		return answer{}, err
	}
	r.Began = time.Now()
	r.State, r.Cache, r.Stall, r.Checkpoint = c.directory, c.config.Cache, c.config.Stall, c.config.Checkpoint
	line, err := json.Marshal(r)
	if err != nil {
		return answer{}, fmt.Errorf("encode request: %w", err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	answers, theirs, err := os.Pipe()
	if err != nil {
		return answer{}, fmt.Errorf("make pipe: %w", err)
	}
	defer answers.Close()
	crash := &tailWriter{}
	command := exec.CommandContext(ctx, c.program, Command)
	command.Stderr, command.ExtraFiles = crash, []*os.File{theirs}
	// Use a new process group, because the worker lowers its whole group's priority.
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	command.WaitDelay = workerExitTimeout
	stdin, err := command.StdinPipe()
	var stdout io.ReadCloser
	if err == nil {
		stdout, err = command.StdoutPipe()
	}
	if err == nil {
		err = command.Start()
	}
	theirs.Close()
	if err != nil {
		return answer{}, fmt.Errorf("start worker: %w", err)
	}
	fed := make(chan struct{})
	go func() {
		defer close(fed)
		if err := feed(stdin, append(line, '\n'), in); err != nil {
			cancel(err)
		}
	}()
	// Read all output before calling Wait. Wait would give a slow consumer only WaitDelay to read
	// the last bytes.
	if out != nil {
		if _, err := io.Copy(out, stdout); err != nil {
			cancel(fmt.Errorf("write the restored stream: %w", err))
			stdout.Close()
		}
	}
	a, err := receive(answers)
	ended := command.Wait()
	cause := context.Cause(ctx)
	if closer, ok := in.(io.Closer); ok {
		closer.Close() // unblocks a pending Read in feed
	}
	<-fed
	return a, outcome(cause, err, ended, crash)
}

// feed writes the request and the stream to save, if any, to a worker's standard input. It returns
// only errors from reading the stream. Write errors are ignored, because the worker's answer
// explains why it stopped reading. feed leaves standard input open, because EOF would cancel the
// worker.
func feed(stdin io.Writer, line []byte, in io.Reader) error {
	if _, err := stdin.Write(line); err != nil || in == nil {
		return nil
	}
	source := &errorRecorder{Reader: in}
	chunks := httputil.NewChunkedWriter(stdin)
	_, err := io.Copy(chunks, source)
	if source.err != nil {
		return fmt.Errorf("read the stream to save: %w", source.err)
	}
	if err == nil {
		_ = chunks.Close() // the worker's answer reports any failure
	}
	return nil
}

// errorRecorder records read errors, to distinguish them from write errors in io.Copy.
type errorRecorder struct {
	io.Reader
	err error
}

func (s *errorRecorder) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if err != nil && err != io.EOF { // only a bare io.EOF is the end; a wrapped io.EOF is a broken connection
		s.err = err
	}
	return n, err
}

// receive reads a worker's answer. It returns an error if the worker exited without answering.
func receive(r io.Reader) (answer, error) {
	var a answer
	if err := json.NewDecoder(r).Decode(&a); err != nil {
		return answer{}, fmt.Errorf("the worker gave no answer: %w", err)
	}
	return a, a.err()
}

// outcome selects the error to return. In order of preference, that is the cause of a cancellation,
// the error that the worker reported, or the worker's exit status with its stderr.
func outcome(cause, err, ended error, crash *tailWriter) error {
	switch reported, isReported := errors.AsType[*failure](err); {
	case cause != nil:
		return cause
	case isReported:
		return reported
	case err != nil || ended != nil:
		return fmt.Errorf("%w\n%s", errors.Join(err, ended), crash.data)
	}
	return nil
}

// tailWriter is an io.Writer that keeps only the last bytes written to it.
type tailWriter struct{ data []byte }

func (t *tailWriter) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	if len(t.data) > 2*tailSize {
		t.data = bytes.Clone(t.data[len(t.data)-tailSize:])
	}
	return len(p), nil
}
