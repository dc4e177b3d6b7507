package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"time"

	kopiafs "github.com/kopia/kopia/fs"
	"golang.org/x/sys/unix"
)

// scannedTree presents the files that a spool lists to kopia's uploader.
type scannedTree struct {
	scanResult
	spool  *os.File
	source string   // the directory or file to save
	root   *os.Root // the source, unless it is a file
	// rereadFrom is a cutoff: files modified at or after this time are read even if they appear unchanged.
	rereadFrom time.Time
	hashes     *hashRecorder // set while a draft is uploaded
	// draft is set if the spool is from Draft.Capture. It has the content of the files that are missing from the spool.
	draft kopiafs.Entry
}

// openScannedTree takes ownership of the spool.
func openScannedTree(source string, spool *os.File, scanned scanResult) (*scannedTree, error) {
	t := &scannedTree{scanResult: scanned, spool: spool, source: source}
	if scanned.IsFile {
		return t, nil
	}
	var err error
	if t.root, err = os.OpenRoot(source); err != nil {
		return nil, errors.Join(wrapAs(ErrUnreadable, err), spool.Close())
	}
	return t, nil
}

func (t *scannedTree) close() {
	t.spool.Close()
	if t.root != nil {
		_ = t.root.Close() // opened only for reading
	}
}

func (t *scannedTree) top() kopiafs.Directory {
	root := t.Root
	root.EncodedName = "/"
	return folder{sourceEntry{scannedFile: root, tree: t}}
}

// openLive opens the current file at a path. It opens files only inside the source. Otherwise a container could
// replace a file with a symbolic link at the right moment, so that a host file is saved and later restored into the
// container's volume. It does not block if the file has been replaced by a FIFO.
func (t *scannedTree) openLive(at string) (opened *os.File, err error) {
	const flags = os.O_RDONLY | unix.O_NONBLOCK
	if t.IsFile {
		opened, err = os.OpenFile(t.source, flags, 0)
	} else {
		opened, err = t.root.OpenFile(at, flags, 0)
	}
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
	return opened, nil
}

// sourceEntry implements kopiafs.Entry.
type sourceEntry struct {
	scannedFile
	tree *scannedTree
	path string // relative to the source, and not encoded
}

func (e sourceEntry) Name() string              { return e.EncodedName }
func (e sourceEntry) Size() int64               { return e.Length }
func (e sourceEntry) Mode() fs.FileMode         { return e.FileMode }
func (e sourceEntry) ModTime() time.Time        { return time.Unix(0, e.Modified) }
func (e sourceEntry) IsDir() bool               { return e.FileMode.IsDir() }
func (sourceEntry) Sys() any                    { return nil }
func (sourceEntry) Device() kopiafs.DeviceInfo  { return kopiafs.DeviceInfo{} }
func (sourceEntry) LocalFilesystemPath() string { return "" }
func (sourceEntry) Close()                      {}

func (e sourceEntry) Owner() kopiafs.OwnerInfo {
	return kopiafs.OwnerInfo{UserID: e.UserID, GroupID: e.GroupID}
}

type folder struct{ sourceEntry }

func (folder) SupportsMultipleIterations() bool { return true }

func (f folder) Child(ctx context.Context, name string) (kopiafs.Entry, error) {
	return kopiafs.IterateEntriesAndFindChild(ctx, f, name)
}

func (f folder) Iterate(context.Context) (kopiafs.DirectoryIterator, error) {
	listing := json.NewDecoder(io.NewSectionReader(f.tree.spool, f.Children.At, f.Children.Length))
	if err := expectToken(listing, json.Delim('[')); err != nil {
		return nil, fmt.Errorf("read a temporary file: %w", err)
	}
	return &entries{folder: f, listing: listing, addsAttributes: f.path == "" && len(f.tree.Attributes) > 0}, nil
}

// entries iterates over a folder.
type entries struct {
	folder         folder
	listing        *json.Decoder
	addsAttributes bool // the next entry is attributesFile
}

func (*entries) Close() {}

func (e *entries) Next(context.Context) (kopiafs.Entry, error) {
	if e.addsAttributes {
		e.addsAttributes = false
		return newAttributesEntry(e.folder.tree), nil
	}
	if !e.listing.More() {
		return nil, expectToken(e.listing, json.Delim(']'))
	}
	entry := sourceEntry{tree: e.folder.tree}
	if err := e.listing.Decode(&entry.scannedFile); err != nil {
		return nil, fmt.Errorf("read a temporary file: %w", err)
	}
	entry.path = path.Join(e.folder.path, decodeName(entry.EncodedName))
	switch entry.FileMode.Type() {
	case fs.ModeDir:
		return folder{entry}, nil
	case fs.ModeSymlink:
		return link{entry}, nil
	default:
		return file{entry}, nil
	}
}

type link struct{ sourceEntry }

func (l link) Readlink(context.Context) (string, error)     { return string(l.Target), nil }
func (link) Resolve(context.Context) (kopiafs.Entry, error) { return nil, errors.ErrUnsupported }

// unknownSize keeps kopia from matching a file with an entry of an earlier snapshot. The snapshot records the number
// of bytes actually read, not this value.
const unknownSize = -1

type file struct{ sourceEntry }

func (f file) Size() int64 {
	mayHaveChanged := f.tree.draft == nil && !f.ModTime().Before(f.tree.rereadFrom)
	if mayHaveChanged || f.Blocks != nil {
		return unknownSize
	}
	return f.Length
}

func (f file) Open(ctx context.Context) (kopiafs.Reader, error) {
	if f.tree.draft != nil {
		return openCaptured(ctx, f)
	}
	live, err := f.tree.openLive(f.path)
	if err != nil {
		return nil, err
	}
	content := readerFunc(func(p []byte) (int, error) {
		n, err := live.Read(p)
		if err != nil && !errors.Is(err, io.EOF) {
			err = wrapAs(ErrUnreadable, err)
		}
		return n, err
	})
	return entryReader{f.tree.hashes.observe(f, content), f, live.Close}, nil
}

// entryReader implements kopiafs.Reader.
type entryReader struct {
	io.Reader
	entry kopiafs.Entry
	close func() error // may be nil
}

func (r entryReader) Entry() (kopiafs.Entry, error) { return r.entry, nil }
func (entryReader) Seek(int64, int) (int64, error)  { return 0, errors.ErrUnsupported }

func (r entryReader) Close() error {
	if r.close == nil {
		return nil
	}
	return r.close()
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

var (
	_ kopiafs.Directory = folder{}
	_ kopiafs.File      = file{}
	_ kopiafs.Symlink   = link{}
)
