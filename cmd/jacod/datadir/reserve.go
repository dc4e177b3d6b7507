package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ReserveFile is the file that holds the reserved space. Its content has no meaning.
const ReserveFile = "reserve"

const (
	// MaxReserve is the size of the reserve. On a small file system, it is 1/reserveShare of the size instead.
	MaxReserve   = 64 << 20
	reserveShare = 16
	// reserveParts is the number of parts in which the reserve is released. The program that filled the disk
	// may take a part before jacod can use it.
	reserveParts = 32
)

// Reserve is disk space that jacod sets aside in its data directory, so that it can still accept commits
// when the disk is full.
type Reserve struct{ Directory string }

// open returns the reserve's file, its current and its full size, and the free space that jacod can use.
func (r Reserve) open() (file *os.File, size, full, free int64, err error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(r.Directory, &stat); err != nil {
		return nil, 0, 0, 0, fmt.Errorf("measure the free space in %s: %w", r.Directory, err)
	}
	bytesOf := func(blocks uint64) int64 { return int64(float64(blocks) * float64(stat.Frsize)) }
	if file, err = os.OpenFile(filepath.Join(r.Directory, ReserveFile), os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
		return nil, 0, 0, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, 0, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), min(MaxReserve, bytesOf(stat.Blocks)/reserveShare), bytesOf(stat.Bavail), nil
}

// Fill restores the reserve, if that leaves at least as much space free. It reports whether the reserve is
// complete. A file system that cannot reserve space counts as complete.
func (r Reserve) Fill() (complete bool, err error) {
	file, size, full, free, err := r.open()
	if err != nil {
		return false, err
	}
	defer file.Close()
	if size >= full || free < 2*full-size {
		return size >= full, nil
	}
	if err := unix.Fallocate(int(file.Fd()), 0, 0, full); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return false, fmt.Errorf("reserve space in %s: %w", file.Name(), err)
	}
	return true, nil
}

// Low reports whether less than one part of the reserve is free.
func (r Reserve) Low() bool {
	file, _, full, free, err := r.open()
	if err != nil {
		return false
	}
	defer file.Close()
	return free < full/reserveParts
}

// Release frees one part of the reserve, and reports whether it did. Unless force is true, it does so only if
// less than one part is free.
func (r Reserve) Release(force bool) (released bool, err error) {
	file, size, full, free, err := r.open()
	if err != nil {
		return false, err
	}
	defer file.Close()
	part := full / reserveParts
	if size == 0 || free >= part && !force {
		return false, nil
	}
	err = file.Truncate(max(size-part, 0))
	return err == nil, err
}
