package archive

import (
	"cmp"
	"context"
	"fmt"

	"github.com/kopia/kopia/repo/blob"
)

// Limits of ReadTopFiles, because every node can write to a target.
const (
	maxTopFiles    = 256
	maxTopFileSize = 256 << 10
)

// WriteTopFile replaces a small file in a target's top-level directory, outside of all repositories. Empty data deletes the
// file. Like Save, it checks the target's identity, and initializes a new target. It needs no password.
func (c *Client) WriteTopFile(ctx context.Context, place Place, name string, data []byte) error {
	place.Folder, place.Password = "", "unused"
	_, err := c.run(ctx, request{Task: writeTopFile, Place: place, ID: name, Content: data}, nil, nil)
	return err
}

func (t *target) writeTopFile(ctx context.Context, name string, data []byte) error {
	if _, err := t.probe(ctx, true); err != nil {
		return err
	}
	if len(data) == 0 {
		return t.DeleteBlob(ctx, blob.ID(name))
	}
	if err := t.PutBlob(ctx, blob.ID(name), lockData(data), blob.PutOptions{}); err != nil {
		return err
	}
	return t.explain(t.sync())
}

// ReadTopFiles returns the files of WriteTopFile whose names have a prefix, by name. It skips oversized files.
func (c *Client) ReadTopFiles(ctx context.Context, place Place, prefix string) (map[string][]byte, error) {
	place.Folder, place.Password = "", "unused"
	a, err := c.run(ctx, request{Task: readTopFiles, Place: place, ID: prefix}, nil, nil)
	return a.TopFiles, err
}

func (t *target) readTopFiles(ctx context.Context, prefix string) (map[string][]byte, error) {
	info, err := t.probe(ctx, false)
	if err != nil || info.Identity == "" {
		return nil, cmp.Or(err, ErrNoRepository)
	}
	listed, err := blob.ListAllBlobs(ctx, t, blob.ID(prefix))
	if err != nil {
		return nil, err
	}
	if len(listed) > maxTopFiles {
		return nil, fmt.Errorf("more than %d files are named %s*: move those of other clusters away", maxTopFiles, prefix)
	}
	files := map[string][]byte{}
	for _, file := range listed {
		if file.Length > maxTopFileSize {
			continue
		}
		var data buffer
		if err := t.GetBlob(ctx, file.BlobID, 0, -1, &data); err != nil {
			return nil, err
		}
		files[string(file.BlobID)] = data.Bytes()
	}
	return files, nil
}
