package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/xattr"
)

// Draft is an upload of files that were in use, and may therefore be inconsistent. It is never listed as a snapshot.
// Capture records how the files differ from the draft at one moment, and Save turns both into a snapshot. Writers
// need to be paused only during Capture, which uses neither a worker nor the target.
//
// A Draft is not safe for concurrent use.
type Draft struct {
	client  *Client
	request request
	added   int64
	state   draftState
	// spool and scanned are the result of the last Capture. The spool is nil if that failed.
	spool   *os.File
	scanned scanResult
}

// draftState is a worker's description of the draft that it has uploaded.
type draftState struct {
	// CompleteBefore is a cutoff: the draft has the content of each file whose ctime is earlier.
	CompleteBefore time.Time
	// Hashes has the hash of each block of the large files that were in use, by encoded path.
	Hashes map[string][]uint64
}

// capture tells a worker to save the result of Draft.Capture.
type capture struct {
	Draft   string // the ID of the draft's snapshot
	Spool   string // a path at which the worker can open the spool
	Scanned scanResult
}

// Changes describes how files differ from their Draft.
type Changes struct {
	// Any is false if no file has changed since the draft began. The capture is then consistent even if the writers
	// were not paused.
	Any bool
	// Copied is the number of bytes that had to be copied. A newer draft reduces it.
	Copied int64
}

// Draft uploads the files of in.Directory. The caller must close the result.
func (c *Client) Draft(ctx context.Context, place Place, source Source, in Input) (*Draft, error) {
	r, err := saveRequest(place, source, in)
	if err != nil {
		return nil, err
	}
	r.Draft = true
	a, err := c.run(ctx, r, nil, nil)
	uploaded, err := singleSnapshot(a, err)
	if err != nil {
		return nil, err
	}
	r.Draft = false
	r.Repair = false
	r.Capture = &capture{Draft: uploaded.ID}
	return &Draft{client: c, request: r, added: uploaded.Added, state: a.Draft}, nil
}

// Capture lists the files, and copies the blocks that differ from the draft to a temporary file. It replaces the
// previous capture. It returns as soon as ctx is done, even if the disk hangs. Changes.Copied is valid after an error.
func (d *Draft) Capture(ctx context.Context) (Changes, error) {
	d.Close()
	spool, err := createSpool(d.client.directory)
	if err != nil {
		return Changes{}, err
	}
	c := newCapturer(spool, d.state)
	var scanned scanResult
	done := make(chan error, 1)
	go func(source, fileName string) { // ends with its current system call once ctx is done
		var err error
		scanned, err = c.scanner.scan(ctx, source, fileName)
		done <- err
	}(d.request.Directory, d.request.FileName)
	select {
	case err = <-done:
	case <-ctx.Done():
	}
	changes := Changes{Any: c.hasChanges.Load(), Copied: c.copied.Load()}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	if err != nil {
		spool.Close()
		return changes, err
	}
	d.spool = spool
	d.scanned = scanned
	return changes, nil
}

// Save creates a snapshot of the files as the last Capture found them, with the given start time.
func (d *Draft) Save(ctx context.Context, at time.Time) (Snapshot, error) {
	self, err := os.Readlink("/proc/self")
	if err != nil {
		return Snapshot{}, err
	}
	if d.spool == nil {
		return Snapshot{}, errors.New("the changes since the draft were not captured")
	}
	d.request.At = at
	d.request.Capture.Spool = fmt.Sprintf("/proc/%s/fd/%d", self, d.spool.Fd())
	d.request.Capture.Scanned = d.scanned
	saved, err := singleSnapshot(d.client.run(ctx, d.request, nil, nil))
	saved.Added += d.added
	return saved, err
}

// Close deletes the capture. The next save of the source removes the draft from the repository.
func (d *Draft) Close() {
	if d.spool != nil {
		d.spool.Close()
		d.spool = nil
	}
}

var errNoSpoolSpace = errors.New("the latest changes need over half of the free space in jacod's data directory: " +
	"free up space there")

// capturer copies the changes since a draft to a spool.
type capturer struct {
	draft   draftState
	scanner *scanner
	room    int64 // the limit of copied
	buffer  []byte

	hasChanges atomic.Bool
	copied     atomic.Int64
}

func newCapturer(spool *os.File, draft draftState) *capturer {
	c := &capturer{draft: draft, scanner: newScanner(spool), buffer: make([]byte, capturedBlockSize)}
	c.scanner.visit = c.visit
	var disk unix.Statfs_t
	if unix.Fstatfs(int(spool.Fd()), &disk) == nil {
		c.room = int64(disk.Bavail) * disk.Bsize / 2 //nolint:gosec // no disk has 2^63 bytes
	}
	return c
}

// visit sets the Blocks of a file that may differ from the draft.
func (c *capturer) visit(ctx context.Context, at string, handle int, file *scannedFile) error {
	if time.Unix(0, file.Changed).Before(c.draft.CompleteBefore) {
		return nil
	}
	c.hasChanges.Store(true)
	if !file.FileMode.IsRegular() {
		return nil
	}
	content, err := os.Open(xattr.Path(handle))
	if err != nil {
		return err
	}
	defer content.Close()
	known := c.draft.Hashes[encodeName(at)]
	file.Blocks = []capturedBlock{}
	for file.Length = 0; ctx.Err() == nil; {
		n, err := io.ReadFull(content, c.buffer)
		if n > 0 {
			if err := c.addBlock(file, c.buffer[:n], known); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// addBlock appends a block to a file, and copies the block unless it has the hash that is known from the draft.
func (c *capturer) addBlock(file *scannedFile, data []byte, known []uint64) error {
	added := capturedBlock{Hash: xxhash.Sum64(data)}
	index := len(file.Blocks)
	added.IsInDraft = index < len(known) && known[index] == added.Hash
	if !added.IsInDraft {
		if c.copied.Add(int64(len(data))) > c.room {
			return errNoSpoolSpace
		}
		added.At = c.scanner.append(data).At
	}
	file.Blocks = append(file.Blocks, added)
	file.Length += int64(len(data))
	return nil
}
