// Package tmpfs stores decrypted files in the node's memory, from where the engine mounts them into
// containers.
//
// Files are written only to a tmpfs. If the directory is not on a tmpfs, the package mounts one.
// That is a fallback: /run is already a tmpfs on every systemd host, and the engine cannot see a
// mount that a sandboxed daemon makes in its own namespace.
//
// Only root can access the directory, and a container sees only the files that it mounts. Like
// containers, the files survive a restart of the daemon, but not a reboot.
package tmpfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/replicadir"
)

// ErrNoTmpfs is returned when there is no tmpfs and none can be mounted.
var ErrNoTmpfs = errors.New("no tmpfs for secrets")

// Directory stores the files of a node's replicas, in one subdirectory per replica. It may be used
// concurrently for different replicas.
type Directory struct{ replicadir.Store }

var _ agent.LineFiles = (*Directory)(nil)

// New returns a Directory for an absolute path. The directory is created by the first Put.
func New(path string) *Directory {
	return &Directory{replicadir.Store{Path: path, Content: "secrets"}}
}

// ensure creates the directory and makes sure that it is on a tmpfs.
func (d *Directory) ensure() error {
	if err := os.MkdirAll(filepath.Dir(d.Path), 0o700); err != nil {
		return fmt.Errorf("%w: %w", ErrNoTmpfs, err)
	}
	if err := os.Mkdir(d.Path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: %w", ErrNoTmpfs, err)
	}
	info, err := os.Lstat(d.Path)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoTmpfs, err)
	}
	if !info.IsDir() {
		return fmt.Errorf("%w: %s is not a directory: move or remove it", ErrNoTmpfs, d.Path)
	}
	found, err := inMemory(d.Path)
	if err == nil && !found {
		err = mount(d.Path)
	}
	if err != nil {
		return fmt.Errorf("%w at %s: %w: run jacod as root, or mount a tmpfs there", ErrNoTmpfs, d.Path, err)
	}
	if err := os.Chmod(d.Path, 0o700); err != nil {
		return fmt.Errorf("%w: %w", ErrNoTmpfs, err)
	}
	return nil
}

// Put implements agent.SecretFiles.
func (d *Directory) Put(replica string, files []agent.SecretFile) (paths []string, err error) {
	if err := d.ensure(); err != nil {
		return nil, err
	}
	err = d.Replace(replica, func(root *os.Root) error {
		for i, file := range files {
			name := strconv.Itoa(i)
			if err := replicadir.WriteFile(root, name, file.Data, file.UID, file.GID, file.Mode); err != nil {
				return err
			}
			paths = append(paths, filepath.Join(root.Name(), name))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return paths, nil
}

// Read implements agent.LineFiles.
func (d *Directory) Read(replica string) ([]byte, error) {
	data, err := os.ReadFile(filepath.Join(d.Path, filepath.Base(replica), "0"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the stored file of replica %s: %w", replica, err)
	}
	return data, nil
}
