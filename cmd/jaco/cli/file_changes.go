package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// FileChange is the new content of a file in a clone.
type FileChange struct {
	Path       string // relative to the clone's root, with slashes
	Data       []byte
	IsNew      bool // git does not see a file at that path
	Executable bool // applies only to a new file
	Remove     bool // delete the file
}

// WriteChanges writes all of the files, or none. It replaces each file atomically, and undoes the earlier
// changes if a change fails.
func WriteChanges(dir string, changes []FileChange) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // it holds only the directory open
	var undo []func() error
	for _, c := range changes {
		path := filepath.FromSlash(c.Path)
		old, err := root.ReadFile(path)
		switch {
		case c.IsNew && err == nil:
			err = errors.New("the file exists, but git ignores it; move it away")
		case c.Remove && err == nil:
			err = root.Remove(path)
		case c.IsNew && errors.Is(err, fs.ErrNotExist), err == nil:
			if err = root.MkdirAll(filepath.Dir(path), 0o755); err == nil {
				err = replaceFile(root, path, c.Data)
			}
			if err == nil && c.IsNew && c.Executable {
				err = root.Chmod(path, 0o755)
			}
		}
		if err != nil {
			var failed error
			for _, step := range undo {
				failed = errors.Join(failed, step())
			}
			if failed != nil {
				return fmt.Errorf("write %s: %w; the earlier edits could not be undone, so check git status: %w", c.Path, err, failed)
			}
			return fmt.Errorf("nothing was changed: write %s: %w", c.Path, err)
		}
		undo = append(undo, func() error {
			if c.IsNew {
				return root.Remove(path)
			}
			return replaceFile(root, path, old)
		})
	}
	return nil
}

// replaceFile writes a file through a temporary file, and keeps the file's permissions.
func replaceFile(root *os.Root, path string, data []byte) error {
	temporary := path + ".jaco-new"
	_ = root.Remove(temporary) // a commit may have put a symbolic link there
	err := root.WriteFile(temporary, data, 0o644)
	if info, missing := root.Stat(path); err == nil && missing == nil {
		err = root.Chmod(temporary, info.Mode().Perm())
	}
	if err == nil {
		err = root.Rename(temporary, path)
	}
	if err != nil {
		_ = root.Remove(temporary) // it may not exist
	}
	return err
}
