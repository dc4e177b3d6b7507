package consensus

import (
	"fmt"
	"sync"
	"syscall"

	"github.com/hashicorp/raft"
)

// faultyDisk wraps a disk and fails selected writes with ENOSPC.
type faultyDisk struct {
	disk

	mu sync.Mutex // guards the fields below
	// refuses reports whether a write should fail. If it is nil, no write fails.
	refuses func(write) bool
}

// write describes a write to a faultyDisk.
type write struct {
	entries []*raft.Log // set for StoreLogs
	cut     bool        // true for DeleteRange
	key     string      // set for Set and SetUint64
	size    int
}

// over makes d wrap below, and returns d.
func (d *faultyDisk) over(below disk) disk {
	d.disk = below
	return d
}

func (d *faultyDisk) refuse(which func(write) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.refuses = which
}

func (d *faultyDisk) injectedError(w write) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.refuses != nil && d.refuses(w) {
		return fmt.Errorf("moody disk: %w", syscall.ENOSPC)
	}
	return nil
}

func (d *faultyDisk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *faultyDisk) StoreLogs(entries []*raft.Log) error {
	w := write{entries: entries}
	for _, entry := range entries {
		w.size += len(entry.Data)
	}
	if err := d.injectedError(w); err != nil {
		return err
	}
	return d.disk.StoreLogs(entries)
}

func (d *faultyDisk) DeleteRange(first, last uint64) error {
	if err := d.injectedError(write{cut: true}); err != nil {
		return err
	}
	return d.disk.DeleteRange(first, last)
}

func (d *faultyDisk) Set(key, value []byte) error {
	if err := d.injectedError(write{key: string(key), size: len(value)}); err != nil {
		return err
	}
	return d.disk.Set(key, value)
}

func (d *faultyDisk) SetUint64(key []byte, value uint64) error {
	if err := d.injectedError(write{key: string(key), size: 8}); err != nil {
		return err
	}
	return d.disk.SetUint64(key, value)
}

// everything selects all writes, like a failed disk. largeWrites selects the writes that fail on a
// full disk.
func everything(write) bool { return true }

func largeWrites(w write) bool { return w.size > 1000 || w.cut }
