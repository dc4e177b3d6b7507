package sim

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// disk tracks which of a machine's files were synced, and so survive a power failure. It covers
// only the directories that were synced at least once.
type disk struct {
	untracked bool // sync does nothing, which saves memory in simulations without power failures

	mu    sync.Mutex // guards the fields below
	full  bool
	hung  chan struct{}                // non-nil while the disk hangs; closed when it recovers
	files map[uint64][]byte            // contents, by inode
	names map[string]map[string]uint64 // inodes, by directory and name
}

func newDisk() *disk {
	return &disk{files: map[uint64][]byte{}, names: map[string]map[string]uint64{}}
}

// fill sets whether the disk is full.
func (d *disk) fill(full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = full
}

// hang makes all writes to the raft log block, or releases them.
func (d *disk) hang(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case on && d.hung == nil:
		d.hung = make(chan struct{})
	case !on && d.hung != nil:
		close(d.hung)
		d.hung = nil
	}
}

// write returns the result of a write to the raft log by a process.
func (d *disk) write(process context.Context) error {
	d.mu.Lock()
	hung, full := d.hung, d.full
	d.mu.Unlock()
	if full {
		return syscall.ENOSPC
	}
	if hung != nil {
		select {
		case <-hung:
		case <-process.Done():
			return syscall.EIO
		}
	}
	return nil
}

func inode(info os.FileInfo) uint64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Ino
	}
	return 0
}

// sync makes a file's contents, or a directory's entries, survive a power failure.
func (d *disk) sync(file *os.File) error {
	if d.untracked {
		return nil
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return syscall.ENOSPC
	}
	if info.IsDir() {
		return d.namesLocked(file.Name())
	}
	data, err := io.ReadAll(io.NewSectionReader(file, 0, info.Size()))
	d.files[inode(info)] = data
	return err
}

func (d *disk) namesLocked(directory string) error {
	entries, err := os.ReadDir(directory)
	if err != nil {
		return err
	}
	first := d.names[directory] == nil
	names := map[string]uint64{}
	for _, entry := range entries {
		info, err := entry.Info()
		if errors.Is(err, os.ErrNotExist) {
			continue // it is being replaced
		}
		if err != nil {
			return err
		}
		id := inode(info)
		names[entry.Name()] = id
		if _, synced := d.files[id]; !synced && first { // the file predates the first sync of this directory
			if d.files[id], err = os.ReadFile(filepath.Join(directory, entry.Name())); err != nil {
				return err
			}
		}
	}
	d.names[directory] = names
	return nil
}

// lose discards everything that was not synced. A file whose name was synced but whose contents
// were not becomes empty.
func (d *disk) lose() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	files, names := d.files, d.names
	d.files, d.names = map[uint64][]byte{}, map[string]map[string]uint64{}
	for directory, kept := range names {
		entries, err := os.ReadDir(directory)
		for _, entry := range entries {
			err = errors.Join(err, os.Remove(filepath.Join(directory, entry.Name())))
		}
		for name, id := range kept {
			err = errors.Join(err, os.WriteFile(filepath.Join(directory, name), files[id], 0o600))
		}
		if err := errors.Join(err, d.namesLocked(directory)); err != nil {
			return err
		}
	}
	return nil
}
