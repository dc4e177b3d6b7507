package transfer

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// tree is a directory below which no symbolic link is followed: containers may write to it.
type tree struct {
	root *os.File
	// at is the directory that was used last, open as dir.
	at  string
	dir *os.File
}

func openTree(directory string) (*tree, error) {
	root, err := os.Open(directory)
	if err != nil {
		return nil, err
	}
	return &tree{root: root, dir: root}, nil
}

func (t *tree) close() {
	if t.dir != t.root {
		t.dir.Close()
	}
	t.root.Close()
}

// isLocal reports whether a path names something below the volume, in one way only. "" is the
// volume itself.
func isLocal(name string) bool {
	return name == "" || len(name) <= maxPath && name != "." && !strings.ContainsRune(name, 0) &&
		path.Clean("/"+name) == "/"+name
}

// parent returns the open directory that a file is in, and its name there; "." for the volume
// itself. It is valid until the next call.
func (t *tree) parent(name string) (directory int, base string, err error) {
	if name == "" {
		return int(t.root.Fd()), ".", nil
	}
	at, base := path.Split(name)
	at = strings.TrimSuffix(at, "/")
	if at != t.at {
		dir, err := t.descend(at)
		if err != nil {
			return -1, "", err
		}
		if t.dir != t.root {
			t.dir.Close()
		}
		t.at, t.dir = at, dir
	}
	return int(t.dir.Fd()), base, nil
}

func (t *tree) descend(name string) (*os.File, error) {
	dir := t.root
	if name == "" {
		return dir, nil
	}
	for part := range strings.SplitSeq(name, "/") {
		next, err := openAt(int(dir.Fd()), part, unix.O_RDONLY|unix.O_DIRECTORY)
		if dir != t.root {
			dir.Close()
		}
		if err != nil {
			return nil, &os.PathError{Op: "open", Path: name, Err: err}
		}
		dir = next
	}
	return dir, nil
}

// openAt opens a file of a directory, and never what a link leads to. A pipe does not block.
func openAt(directory int, base string, flags int) (*os.File, error) {
	fd, err := retry(func() (int, error) {
		return unix.Openat(directory, base, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC|unix.O_NONBLOCK, 0o600)
	})
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), base), nil
}

// openRegular opens a regular file for reading. If the file has been replaced by anything else, it
// returns fs.ErrNotExist without opening that: a container can create device nodes that only its own
// cgroup keeps it from reading.
func (t *tree) openRegular(name string) (*os.File, error) {
	directory, base, err := t.parent(name)
	if err != nil {
		return nil, err
	}
	handle, err := openAt(directory, base, unix.O_PATH)
	if err != nil {
		return nil, err
	}
	defer handle.Close()
	info, err := handle.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fs.ErrNotExist
	}
	return os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", handle.Fd()), os.O_RDONLY|unix.O_NONBLOCK, 0)
}

func retry[T any](call func() (T, error)) (T, error) {
	for {
		if v, err := call(); !errors.Is(err, unix.EINTR) {
			return v, err
		}
	}
}

// stat is what a directory says of a file.
func (t *tree) stat(name string) (*jacov1.CopyEntry, error) {
	directory, base, err := t.parent(name)
	if err != nil {
		return nil, err
	}
	return statAt(directory, base, name)
}

func statAt(directory int, base, name string) (*jacov1.CopyEntry, error) {
	var s unix.Stat_t
	if err := unix.Fstatat(directory, base, &s, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, &os.PathError{Op: "stat", Path: name, Err: err}
	}
	e := &jacov1.CopyEntry{
		Path: []byte(name), Mode: s.Mode, Uid: s.Uid, Gid: s.Gid, Inode: s.Ino, Links: uint64(s.Nlink), Size: s.Size, //nolint:unconvert // 32 bits on arm64
		Modified: s.Mtim.Nano(), Changed: s.Ctim.Nano(), Used: s.Blocks * 512,
	}
	switch kindOf(e) {
	case unix.S_IFDIR:
		e.Size, e.Links = 0, 1 // differ between file systems, and say nothing
	case unix.S_IFCHR, unix.S_IFBLK:
		e.Device = s.Rdev
	case unix.S_IFLNK:
		target := make([]byte, maxPath)
		n, err := unix.Readlinkat(directory, base, target)
		if err != nil {
			return nil, &os.PathError{Op: "readlink", Path: name, Err: err}
		}
		e.Target = slices.Clone(target[:n])
	}
	return e, nil
}

func kindOf(e *jacov1.CopyEntry) uint32 { return e.GetMode() & unix.S_IFMT }

func isDirectory(e *jacov1.CopyEntry) bool { return kindOf(e) == unix.S_IFDIR }

// walk calls each for the volume itself and all that is in it, a directory before what is in it.
// What vanishes meanwhile is left out.
func (t *tree) walk(each func(*jacov1.CopyEntry) error) error {
	e, err := statAt(int(t.root.Fd()), ".", "")
	if err != nil {
		return err
	}
	if err := each(e); err != nil {
		return err
	}
	dir, err := openAt(int(t.root.Fd()), ".", unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return fmt.Errorf("open the volume: %w", err)
	}
	return walkDirectory(dir, "", each)
}

// walkDirectory closes dir.
func walkDirectory(dir *os.File, at string, each func(*jacov1.CopyEntry) error) error {
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrNotExist) { // it may have gone
		return fmt.Errorf("read directory %q: %w", at, err)
	}
	slices.Sort(names)
	for _, base := range names {
		name := path.Join(at, base)
		e, err := statAt(int(dir.Fd()), base, name)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EINVAL) { // gone, or no link any more
			continue
		}
		if err == nil {
			err = each(e)
		}
		if err == nil && isDirectory(e) {
			var next *os.File
			next, err = openAt(int(dir.Fd()), base, unix.O_RDONLY|unix.O_DIRECTORY)
			if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
				continue // the next pass sees what it is now
			}
			if err == nil {
				err = walkDirectory(next, name, each)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// blocks reads a file in blocks, and knows its holes.
type blocks struct {
	file *os.File
	// data is where the next bytes are that are no hole, as far as was asked; -1: not yet.
	data   int64
	buffer []byte
}

func newBlocks(file *os.File) *blocks {
	return &blocks{file: file, data: -1, buffer: make([]byte, blockSize)}
}

// at returns the block at an offset, which is valid until the next call: shorter at the end of
// the file, empty behind it. hole says that it takes no room.
func (b *blocks) at(offset, size int64) (block []byte, hole bool, err error) {
	n := min(blockSize, size-offset)
	if n <= 0 {
		return nil, false, nil
	}
	if b.data < offset {
		b.data, err = unix.Seek(int(b.file.Fd()), offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			b.data = size // nothing but a hole to the end
		} else if err != nil {
			b.data = offset // this file system does not tell
		}
	}
	if b.data >= offset+n {
		clear(b.buffer[:n])
		return b.buffer[:n], true, nil
	}
	read, err := b.file.ReadAt(b.buffer[:n], offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, false, err
	}
	return b.buffer[:read], false, nil
}
