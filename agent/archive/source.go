package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	kopiafs "github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/fs/localfs"
	"github.com/kopia/kopia/snapshot"
	"golang.org/x/sys/unix"
)

// errPlaceholderName is the error for a file that kopia would treat as one of its own placeholders.
var errPlaceholderName = errors.New(`file names that end with "` + localfs.ShallowEntrySuffix + `" cannot be saved: rename the file`)

// folder is a directory to save, wrapped for kopia's uploader. It encodes file names, and opens
// files only inside the top-level directory. Otherwise a container could replace a file with a
// symbolic link at the right moment, so that a host file is saved and later restored into the
// container's volume.
type folder struct {
	kopiafs.Directory
	root *os.Root
	path string // relative to root
	name string // encoded with encodeName
	// rereadFrom is a cutoff: files modified at or after this time are read even if they appear
	// unchanged.
	rereadFrom time.Time
}

// openFolder opens the top directory of a snapshot. It leaves symbolic links in the path to the kernel,
// because a descriptor in /proc may refer to a directory of another mount namespace.
func openFolder(path string) (*folder, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	directory, err := localfs.Directory(path)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	return &folder{Directory: topDirectory{directory, info}, root: root, path: ".", name: "/"}, nil
}

// topDirectory has the metadata of a directory, even if kopia has found a symbolic link to it.
type topDirectory struct {
	kopiafs.Directory
	info fs.FileInfo
}

func (d topDirectory) IsDir() bool        { return d.info.IsDir() }
func (d topDirectory) Mode() fs.FileMode  { return d.info.Mode() }
func (d topDirectory) ModTime() time.Time { return d.info.ModTime() }

func (d topDirectory) Owner() kopiafs.OwnerInfo {
	if stat, ok := d.info.Sys().(*syscall.Stat_t); ok {
		return kopiafs.OwnerInfo{UserID: stat.Uid, GroupID: stat.Gid}
	}
	return d.Directory.Owner()
}

func (f *folder) Name() string { return f.name }

func (f *folder) Iterate(ctx context.Context) (kopiafs.DirectoryIterator, error) {
	iterator, err := f.Directory.Iterate(ctx)
	if err != nil {
		return nil, wrapAs(ErrUnreadable, err)
	}
	return &entries{DirectoryIterator: iterator, folder: f}, nil
}

// entries iterates over a folder.
type entries struct {
	kopiafs.DirectoryIterator
	folder *folder
}

func (e *entries) Next(ctx context.Context) (kopiafs.Entry, error) {
	entry, err := e.DirectoryIterator.Next(ctx)
	if err != nil || entry == nil {
		return nil, wrapAs(ErrUnreadable, err)
	}
	if _, mark := entry.(snapshot.HasDirEntryOrNil); mark {
		return unreadable{entry, wrapAs(ErrUnreadable, errPlaceholderName)}, nil
	}
	name := encodeName(entry.Name())
	switch entry := entry.(type) {
	case kopiafs.Directory:
		return &folder{Directory: entry, root: e.folder.root, path: filepath.Join(e.folder.path, entry.Name()), name: name, rereadFrom: e.folder.rereadFrom}, nil
	case kopiafs.Symlink:
		return link{entry, name}, nil
	case kopiafs.File:
		return file{entry, e.folder, name}, nil
	}
	return entry, nil // sockets and other special files, which kopia skips
}

type link struct {
	kopiafs.Symlink
	name string
}

func (l link) Name() string { return l.name }

type file struct {
	kopiafs.File
	folder *folder
	name   string
}

func (f file) Name() string { return f.name }

// Size returns -1 for a file that must be read again, so that kopia does not match the file with an
// entry of an earlier snapshot. The snapshot records the number of bytes actually read, not this
// value.
func (f file) Size() int64 {
	if !f.ModTime().Before(f.folder.rereadFrom) {
		return -1
	}
	return f.File.Size()
}

// Open opens the file. It does not block if the file has been replaced by a FIFO.
func (f file) Open(context.Context) (kopiafs.Reader, error) {
	opened, err := f.folder.root.OpenFile(filepath.Join(f.folder.path, f.File.Name()), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, wrapAs(ErrUnreadable, err)
	}
	info, err := opened.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("the path is no longer a regular file: %w", fs.ErrNotExist)
	}
	if err != nil {
		return nil, errors.Join(err, opened.Close())
	}
	return openFile{opened, f}, nil
}

type openFile struct {
	*os.File
	entry kopiafs.Entry
}

func (f openFile) Entry() (kopiafs.Entry, error) { return f.entry, nil }

func (f openFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = wrapAs(ErrUnreadable, err)
	}
	return n, err
}

// unreadable is an entry that cannot be saved.
type unreadable struct {
	kopiafs.Entry
	err error
}

func (u unreadable) ErrorInfo() error { return u.err }

var (
	_ kopiafs.Directory  = (*folder)(nil)
	_ kopiafs.File       = file{}
	_ kopiafs.Symlink    = link{}
	_ kopiafs.ErrorEntry = unreadable{}
)
