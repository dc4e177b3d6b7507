package gitsync

import (
	"context"
	"errors"

	"github.com/jaco-sh/jaco/signing"
)

// Opened is a repository that has been fetched once. It is used to check a repository before a
// cluster starts to follow it.
type Opened struct {
	*Mirror
	head signing.Hash
}

// OpenSource fetches a repository into directory, with the default limits. A later Syncer with the
// same directory reuses the objects. The caller must close the result.
func OpenSource(ctx context.Context, r Repository, directory string) (*Opened, error) {
	config := DefaultConfig()
	config.Repository, config.Directory = r, directory
	m, err := OpenMirror(config)
	if err != nil {
		return nil, err
	}
	head, err := m.Fetch(ctx)
	if err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return &Opened{Mirror: m, head: head}, nil
}

// Head returns the branch head at the time of the fetch.
func (o *Opened) Head() signing.Hash { return o.head }
