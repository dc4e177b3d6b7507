package archive

import (
	"context"
	"errors"
	"io"
	iofs "io/fs"
	"sync"

	"github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/fs/virtualfs"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/manifest"
)

// checkpointWriter is the repository as kopia's uploader sees it. The uploader periodically stores
// an incomplete snapshot, so that garbage collection keeps the data of a long save. It then applies
// kopia's retention policy, which must not delete JACO's backups.
type checkpointWriter struct {
	repo.RepositoryWriter

	mu       sync.Mutex // guards the fields below
	latest   manifest.ID
	finished bool
}

// PutManifest stores a checkpoint in place of the previous one.
func (c *checkpointWriter) PutManifest(ctx context.Context, labels map[string]string, payload any) (manifest.ID, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.finished {
		return "", errors.New("the save has ended")
	}
	id, err := c.RepositoryWriter.PutManifest(ctx, labels, payload)
	if err != nil {
		return "", err
	}
	previous := c.latest
	c.latest = id
	if previous != "" {
		err = c.RepositoryWriter.DeleteManifest(ctx, previous)
	}
	return id, err
}

// DeleteManifest ignores the deletions of kopia's retention policy.
func (*checkpointWriter) DeleteManifest(context.Context, manifest.ID) error { return nil }

// finish refuses further checkpoints, because the uploader returns without waiting for one in
// progress. It returns the ID of the latest checkpoint, or "".
func (c *checkpointWriter) finish() manifest.ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finished = true
	return c.latest
}

// streamFile presents a stream as a regular file, because the uploader leaves streaming files out
// of checkpoints.
type streamFile struct {
	fs.Entry
	io.Reader
}

func newStreamFile(r io.ReadCloser) streamFile {
	return streamFile{virtualfs.StreamingFileFromReader(streamTag, r), r}
}

func (streamFile) Mode() iofs.FileMode { return 0o600 }

func (f streamFile) Open(context.Context) (fs.Reader, error) { return streamReader{f.Reader, f}, nil }

type streamReader struct {
	io.Reader
	entry fs.Entry
}

func (r streamReader) Entry() (fs.Entry, error)     { return r.entry, nil }
func (streamReader) Seek(int64, int) (int64, error) { return 0, errors.ErrUnsupported }
func (streamReader) Close() error                   { return nil }

var _ fs.File = streamFile{}
