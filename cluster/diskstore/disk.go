package diskstore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/jaco-sh/jaco/cluster"
)

// CheckBolt checks the bbolt file at path by reading all of its buckets, without writing. Call it
// before opening the file for writing, because bbolt handles damage badly in that mode:
//   - It silently initializes an empty file.
//   - It panics in its own goroutine on inconsistent pages.
//   - It does not notice truncation until it needs a missing page.
//
// The error wraps fs.ErrNotExist if the file does not exist, and ErrCorrupt if it is damaged. If
// another process has the file open for writing, CheckBolt waits up to timeout.
func CheckBolt(path string, timeout time.Duration) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%w: not a regular file", cluster.ErrCorrupt)
	case info.Size() == 0:
		return fmt.Errorf("%w: the file is empty", cluster.ErrCorrupt)
	}
	return readThrough(path, timeout)
}

// readThrough reads every bucket of a non-empty bbolt file.
func readThrough(path string, timeout time.Duration) (err error) {
	// bbolt panics on inconsistent pages, and its memory map faults on disk read errors. Convert
	// both to errors.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", cluster.ErrCorrupt, p)
		}
	}()
	var file *os.File
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: timeout,
		OpenFile: func(name string, flag int, mode fs.FileMode) (_ *os.File, err error) {
			file, err = os.OpenFile(name, flag, mode)
			return file, err
		}})
	if err != nil {
		if _, isErrno := errors.AsType[syscall.Errno](err); isErrno || errors.Is(err, berrors.ErrTimeout) {
			return err
		}
		return fmt.Errorf("%w: %w", cluster.ErrCorrupt, err)
	}
	defer db.Close()
	defer unlock(file)
	return db.View(func(tx *bbolt.Tx) error {
		info, err := os.Stat(path) // stat again, now that the file is locked
		if err != nil {
			return err
		}
		if tx.Size() > info.Size() {
			return fmt.Errorf("%w: the file is truncated to %d of %d bytes", cluster.ErrCorrupt, info.Size(), tx.Size())
		}
		return tx.ForEach(func(_ []byte, bucket *bbolt.Bucket) error { return checkKeys(bucket) })
	})
}

// checkKeys checks that the keys of a bucket are sorted, and that a search finds each of them. A lost or
// misdirected write leaves a page that is valid by itself, but fails this check.
func checkKeys(bucket *bbolt.Bucket) error {
	var previous []byte
	search := bucket.Cursor()
	return bucket.ForEach(func(key, _ []byte) error {
		if found, _ := search.Seek(key); bytes.Compare(previous, key) >= 0 || !bytes.Equal(found, key) {
			return fmt.Errorf("%w: a page is out of place", cluster.ErrCorrupt)
		}
		previous = key
		return nil
	})
}

// DamageAdvice is the remedy for a damaged file in the data directory. It does not suggest an old copy of
// the directory, because a voter with an old copy could vote twice in one election.
const DamageAdvice = "move the data directory away; then join the node again with a new token or, " +
	"if it is the cluster's only voter, run jaco bootstrap restore (see docs/reference/failures.md)"

// IsDiskFault reports whether an error means that a disk is full, read-only or failing. The operation may
// succeed later.
func IsDiskFault(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EIO)
}

// DiskAdvice returns a remedy for an error from reading or writing dir or a file in it. It returns
// "" if it knows no remedy.
func DiskAdvice(dir string, err error) string {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "free space on the file system of " + dir
	case errors.Is(err, syscall.EROFS):
		return "mount the file system of " + dir + " writable; if the kernel's log shows errors, check it with fsck and reboot"
	case errors.Is(err, berrors.ErrInvalidMapping): // bbolt could not map the file after it had grown
		return "the file system of " + dir + " may be read-only or failing: repair it, and restart jacod"
	case errors.Is(err, fs.ErrPermission):
		return "jacod must own " + dir + ": run it as root, or chown -R the directory to its user"
	case errors.Is(err, berrors.ErrTimeout):
		return "another process has " + dir + " open: is a second jacod running?"
	case errors.Is(err, cluster.ErrCorrupt), errors.Is(err, berrors.ErrInvalid), errors.Is(err, berrors.ErrChecksum), errors.Is(err, berrors.ErrVersionMismatch):
		return DamageAdvice
	}
	return ""
}
