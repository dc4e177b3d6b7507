// Package atomicfile replaces files atomically. After a crash, a file has either its old or its new
// content.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// Disk writes files with a configurable sync function. The zero value uses fsync.
type Disk struct {
	// Sync flushes a file or directory to disk. If it is nil, (*os.File).Sync is used.
	Sync func(*os.File) error
}

// SyncFile flushes a file to disk.
func (d Disk) SyncFile(file *os.File) error {
	if d.Sync == nil {
		return file.Sync()
	}
	return d.Sync(file)
}

// Write calls Disk.Write on the zero Disk.
func Write(path string, data []byte) error { return Disk{}.Write(path, data) }

// Write atomically creates or replaces a file, with mode 0600. If it returns nil, the data is on
// disk. With concurrent writes to the same path, the last writer wins. A crash may leave a
// temporary file in the same directory, which Clean removes.
func (d Disk) Write(path string, data []byte) error {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return err
	}
	temporary := file.Name()
	defer os.Remove(temporary) // does nothing after a successful rename
	_, err = file.Write(data)
	if err := errors.Join(err, d.SyncFile(file), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(temporary, path); err != nil {
		return err
	}
	return d.SyncDirectory(filepath.Dir(path))
}

// Clean removes the temporary files that interrupted writes to path have left. It deletes every
// file whose name is path followed by a dot and any suffix. It must not run concurrently with a
// Write to path.
func Clean(path string) error {
	directory, name := filepath.Split(path)
	entries, err := os.ReadDir(directory)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), name+".") {
			err = errors.Join(err, os.Remove(filepath.Join(directory, entry.Name())))
		}
	}
	return err
}

// SyncDirectory flushes a directory's entries to disk.
func (d Disk) SyncDirectory(path string) error {
	directory, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.SyncFile(directory), directory.Close())
}
