package gitsync

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/storage/filesystem"
	"golang.org/x/crypto/ssh"
)

// IsEmpty reports whether the repository has no refs at all: no branches, no tags and no others.
func (m *Mirror) IsEmpty(ctx context.Context) (bool, error) {
	url := m.config.Repository.URL
	if m.remote == nil {
		return localIsEmpty(url)
	}
	c, err := m.remote.dial(ctx, uploadPack)
	if err != nil {
		return false, fmt.Errorf("query %s: %w", url, err)
	}
	refs, err := readAdvertisement(c)
	if err := errors.Join(err, c.Close()); err != nil {
		return false, fmt.Errorf("query %s: %w", url, err)
	}
	return len(refs.refs) == 0, nil
}

func localIsEmpty(path string) (bool, error) {
	dir, err := gitDirectory(path)
	if err != nil {
		return false, err
	}
	storage := filesystem.NewStorage(osfs.New(dir, osfs.WithBoundOS()), cache.NewObjectLRU(0))
	if err := checkFormat(storage); err != nil {
		return false, err
	}
	empty := true
	refs, err := storage.IterReferences()
	if err == nil {
		err = refs.ForEach(func(ref *plumbing.Reference) error {
			empty = empty && ref.Type() != plumbing.HashReference // HEAD is symbolic
			return nil
		})
	}
	if err != nil {
		return false, fmt.Errorf("%w: read the refs of %s: %w", ErrUnreachable, path, err)
	}
	return empty, nil
}

// SSHFingerprint returns the fingerprint of SSHKey, or "" if there is no valid key.
func (c Credentials) SSHFingerprint() string {
	signer, err := parseSSHKey(c.SSHKey)
	if err != nil {
		return ""
	}
	return ssh.FingerprintSHA256(signer.PublicKey())
}
