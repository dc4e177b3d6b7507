// Package replicadir stores files in one subdirectory per replica. Only root can access those subdirectories.
package replicadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Store is the parent of the replicas' directories. It may be used concurrently for different replicas.
type Store struct {
	Path    string // absolute
	Content string // the name of the files in error messages, such as "secrets"
}

// Replace gives a replica an empty directory in s.Path, which must exist, and calls the function fill with
// that directory. If fill fails, Replace removes the directory.
func (s Store) Replace(replica string, fill func(*os.Root) error) error {
	if !filepath.IsLocal(replica) || filepath.Base(replica) != replica || replica == "." {
		return fmt.Errorf("store %s: invalid replica ID %q", s.Content, replica)
	}
	if err := s.Remove(replica); err != nil {
		return err
	}
	if err := create(filepath.Join(s.Path, replica), fill); err != nil {
		return errors.Join(fmt.Errorf("store %s: %w", s.Content, err), s.Remove(replica))
	}
	return nil
}

func create(path string, fill func(*os.Root) error) error {
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	return errors.Join(fill(root), root.Close())
}

// Remove deletes a replica's directory, if it exists.
func (s Store) Remove(replica string) error {
	if err := os.RemoveAll(filepath.Join(s.Path, replica)); err != nil {
		return fmt.Errorf("remove %s of replica %s: %w", s.Content, replica, err)
	}
	return nil
}

// Replicas lists the replicas that have a directory.
func (s Store) Replicas() ([]string, error) {
	entries, err := os.ReadDir(s.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list %s: %w", s.Content, err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, nil
}

// WriteFile creates a file with the given owner and permissions. It fails if the file exists.
func WriteFile(root *os.Root, name string, data []byte, uid, gid, mode uint32) error {
	f, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Chown(int(uid), int(gid))
	}
	if err == nil {
		err = f.Chmod(fs.FileMode(mode & 0o777))
	}
	return errors.Join(err, f.Close())
}
