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

// checkpointWriter wraps the repository for kopia's uploader. The uploader periodically stores a
// checkpoint (an incomplete snapshot), so that garbage collection keeps the data of a long save.
// After each checkpoint the uploader applies kopia's retention policy, and checkpointWriter
// prevents that from deleting JACO's backups.
type checkpointWriter struct {
	repo.RepositoryWriter

	mu       sync.Mutex // guards the fields below
	latest   manifest.ID
	finished bool
}

var errSaveEnded = errors.New("the save has ended")

// PutManifest stores a checkpoint and deletes the previous checkpoint.
func (c *checkpointWriter) PutManifest(ctx context.Context, labels map[string]string, payload any) (manifest.ID, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.finished {
		return "", errSaveEnded
	}
	id, err := c.RepositoryWriter.PutManifest(ctx, labels, payload)
	if err != nil {
		return "", err
	}
	previous := c.latest
	c.latest = id
	if previous != "" {
		err = c.DeleteManifest(ctx, previous)
	}
	return id, err
}

// FindManifests hides all snapshots from kopia's retention policy.
func (*checkpointWriter) FindManifests(context.Context, map[string]string) ([]*manifest.EntryMetadata, error) {
	return nil, nil
}

// Flush completes a checkpoint. After finish, the repository may be closed, and using it can crash the worker.
func (c *checkpointWriter) Flush(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.finished {
		return errSaveEnded
	}
	return c.RepositoryWriter.Flush(ctx)
}

// finish makes later checkpoints fail, and returns the ID of the latest checkpoint, or "". It is
// needed because the uploader may return while a checkpoint is still being written.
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

func (f streamFile) Open(context.Context) (fs.Reader, error) {
	return entryReader{Reader: f.Reader, entry: f}, nil
}

var _ fs.File = streamFile{}
