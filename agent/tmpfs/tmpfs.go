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
)

// ErrNoTmpfs is returned when there is no tmpfs and none can be mounted.
var ErrNoTmpfs = errors.New("no tmpfs for secrets")

// Directory stores the files of a node's replicas, in one subdirectory per replica. It may be used
// concurrently for different replicas.
type Directory struct{ path string }

var _ agent.LineFiles = (*Directory)(nil)

// New returns a Directory for an absolute path. The directory is created by the first Put.
func New(path string) *Directory { return &Directory{path} }

// ensure creates the directory and makes sure that it is on a tmpfs.
func (d *Directory) ensure() error {
	if err := os.MkdirAll(filepath.Dir(d.path), 0o700); err != nil {
		return fmt.Errorf("%w: %w", ErrNoTmpfs, err)
	}
	if err := os.Mkdir(d.path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: %w", ErrNoTmpfs, err)
	}
	info, err := os.Lstat(d.path)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoTmpfs, err)
	}
	if !info.IsDir() {
		return fmt.Errorf("%w: %s is not a directory: move or remove it", ErrNoTmpfs, d.path)
	}
	found, err := inMemory(d.path)
	if err == nil && !found {
		err = mount(d.path)
	}
	if err != nil {
		return fmt.Errorf("%w at %s: %w: run jacod as root, or mount a tmpfs there", ErrNoTmpfs, d.path, err)
	}
	if err := os.Chmod(d.path, 0o700); err != nil {
		return fmt.Errorf("%w: %w", ErrNoTmpfs, err)
	}
	return nil
}

// Put implements agent.SecretFiles.
func (d *Directory) Put(replica string, files []agent.SecretFile) ([]string, error) {
	if !filepath.IsLocal(replica) || filepath.Base(replica) != replica || replica == "." {
		return nil, fmt.Errorf("store secrets: invalid replica ID %q", replica)
	}
	if err := d.ensure(); err != nil {
		return nil, err
	}
	if err := d.Remove(replica); err != nil {
		return nil, err
	}
	own := filepath.Join(d.path, replica)
	if err := os.Mkdir(own, 0o700); err != nil {
		return nil, fmt.Errorf("store secrets: %w", err)
	}
	var paths []string
	for i, file := range files {
		path := filepath.Join(own, strconv.Itoa(i))
		if err := write(path, file); err != nil {
			return nil, errors.Join(fmt.Errorf("store secrets: %w", err), d.Remove(replica))
		}
		paths = append(paths, path)
	}
	return paths, nil
}

func write(path string, file agent.SecretFile) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(file.Data)
	if err == nil {
		err = f.Chown(int(file.UID), int(file.GID))
	}
	if err == nil {
		err = f.Chmod(fs.FileMode(file.Mode & 0o777))
	}
	return errors.Join(err, f.Close())
}

// Remove implements agent.SecretFiles.
func (d *Directory) Remove(replica string) error {
	if err := os.RemoveAll(filepath.Join(d.path, replica)); err != nil {
		return fmt.Errorf("remove secrets of replica %s: %w", replica, err)
	}
	return nil
}

// Read implements agent.LineFiles.
func (d *Directory) Read(replica string) ([]byte, error) {
	data, err := os.ReadFile(filepath.Join(d.path, filepath.Base(replica), "0"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the stored file of replica %s: %w", replica, err)
	}
	return data, nil
}

// Replicas implements agent.SecretFiles.
func (d *Directory) Replicas() ([]string, error) {
	entries, err := os.ReadDir(d.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list secrets: %w", err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, nil
}
