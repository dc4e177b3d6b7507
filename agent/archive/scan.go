package archive

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/xattr"
)

// A save first scans its source into a spool, which is a temporary file, and then uploads the files that the spool
// lists. The spool keeps a large listing out of memory, and lets a Draft fix the state of the files before the upload.

// spoolBuffer is the number of bytes that are written to a spool at once.
const spoolBuffer = 64 << 10

// extent is a range of bytes in a spool.
type extent struct{ At, Length int64 }

// scannedFile is a regular file, directory or symbolic link, as a scan found it.
type scannedFile struct {
	EncodedName string      `json:"n"`
	FileMode    fs.FileMode `json:"m"`
	UserID      uint32      `json:"u,omitzero"`
	GroupID     uint32      `json:"g,omitzero"`
	Length      int64       `json:"l,omitzero"`
	Modified    int64       `json:"t"`          // mtime in nanoseconds
	Changed     int64       `json:"c"`          // ctime in nanoseconds
	Target      []byte      `json:"s,omitzero"` // of a symbolic link
	Children    extent      `json:"d,omitzero"` // of a directory: a JSON array of scannedFile
	// Blocks is the content of a file that Draft.Capture has read. It is nil for other files.
	Blocks []capturedBlock `json:"b,omitzero"`
}

// scanResult locates the parts of a spool.
type scanResult struct {
	Root       scannedFile
	Attributes []extent // the content of attributesFile
	IsFile     bool     // the source is a regular file, which is the only child of Root
}

// scanner writes a spool. It never follows a symbolic link below its source, because a container could otherwise
// get a file of the host into its backup.
type scanner struct {
	spool      *bufio.Writer
	written    int64
	attributes attributeRecorder
	// visit, if set, is called for each file before the file is listed. The handle was opened with O_PATH.
	visit func(ctx context.Context, at string, handle int, file *scannedFile) error
}

func newScanner(spool io.Writer) *scanner {
	return &scanner{
		spool:      bufio.NewWriterSize(spool, spoolBuffer),
		attributes: attributeRecorder{firstNames: map[inode]string{}},
	}
}

// createSpool returns a temporary file that disappears when it is closed.
func createSpool(directory string) (*os.File, error) {
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return nil, fmt.Errorf("create a temporary file: %w", err)
	}
	file, err := os.CreateTemp(directory, "spool")
	if err != nil {
		return nil, fmt.Errorf("create a temporary file: %w", err)
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// append adds data to the spool. A write error is returned at the end of the scan.
func (s *scanner) append(data []byte) extent {
	added := extent{At: s.written, Length: int64(len(data))}
	_, _ = s.spool.Write(data)
	s.written += added.Length
	return added
}

// scan lists a directory. If the source is a regular file, it lists a directory that has only that file, under the
// name fileName.
func (s *scanner) scan(ctx context.Context, source, fileName string) (scanResult, error) {
	handle, err := unix.Open(source, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return scanResult{}, fmt.Errorf("%w: open %s: %w", ErrUnreadable, source, err)
	}
	defer unix.Close(handle) //nolint:errcheck // closing a path cannot lose data
	var stat unix.Stat_t
	result := scanResult{IsFile: unix.Fstat(handle, &stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFREG}
	at := ""
	if result.IsFile {
		at = fileName
	}
	if result.Root, err = s.scanFile(ctx, handle, at); err != nil {
		return scanResult{}, wrapAs(ErrUnreadable, err)
	}
	if file := result.Root; result.IsFile {
		result.Root = scannedFile{FileMode: fs.ModeDir | 0o755, Modified: file.Modified}
		if result.Root.Children, err = s.appendChildren([]scannedFile{file}); err != nil {
			return scanResult{}, err
		}
	}
	result.Attributes = s.attributes.flush(s)
	if err := s.spool.Flush(); err != nil {
		return scanResult{}, fmt.Errorf("write a temporary file: %w", err)
	}
	return result, nil
}

var (
	// errSpecialFile is returned for a socket, pipe or device, which a snapshot omits.
	errSpecialFile = errors.New("the path is a socket, pipe or device")
	// fileTypes has the types of file that a snapshot holds.
	fileTypes = map[uint32]fs.FileMode{unix.S_IFREG: 0, unix.S_IFDIR: fs.ModeDir, unix.S_IFLNK: fs.ModeSymlink}
	// specialBits maps the bits of a Unix mode that fs.FileMode stores elsewhere.
	specialBits = [...]struct {
		unix uint32
		mode fs.FileMode
	}{{unix.S_ISUID, fs.ModeSetuid}, {unix.S_ISGID, fs.ModeSetgid}, {unix.S_ISVTX, fs.ModeSticky}}
)

// scanFile describes an open file, and lists the content of a directory.
func (s *scanner) scanFile(ctx context.Context, handle int, at string) (file scannedFile, err error) {
	var stat unix.Stat_t
	if err := unix.Fstat(handle, &stat); err != nil {
		return file, err
	}
	kind, isSaved := fileTypes[stat.Mode&unix.S_IFMT]
	switch {
	case !isSaved:
		return file, errSpecialFile
	case len(at) >= maxPathLength:
		return file, errPathTooLong
	case kind == fs.ModeSymlink:
		file.Target, err = readLink(handle)
	case kind == fs.ModeDir:
		file.Children, err = s.scanDirectory(ctx, handle, at)
	}
	if err == nil && kind != fs.ModeSymlink {
		err = s.attributes.record(s, at, handle, &stat)
	}
	if err == nil {
		// Read the times last, so that they reveal any change to the names or attributes above.
		err = unix.Fstat(handle, &stat)
	}
	if err != nil {
		return file, err
	}
	file.EncodedName = encodeName(path.Base(at))
	file.FileMode = kind | fs.FileMode(stat.Mode).Perm()
	for _, bit := range specialBits {
		if stat.Mode&bit.unix != 0 {
			file.FileMode |= bit.mode
		}
	}
	file.UserID = stat.Uid
	file.GroupID = stat.Gid
	file.Length = stat.Size
	file.Modified = stat.Mtim.Nano()
	file.Changed = stat.Ctim.Nano()
	if s.visit != nil {
		err = s.visit(ctx, at, handle, &file)
	}
	return file, err
}

func readLink(handle int) ([]byte, error) {
	target := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(handle, "", target)
	return slices.Clone(target[:max(n, 0)]), err
}

// scanDirectory lists the content of a directory. It omits special files, and files that disappear.
func (s *scanner) scanDirectory(ctx context.Context, handle int, at string) (extent, error) {
	directory, err := os.Open(xattr.Path(handle))
	if err != nil {
		return extent{}, err
	}
	names, err := directory.Readdirnames(-1)
	directory.Close()
	if err != nil {
		return extent{}, err
	}
	slices.Sort(names)
	children := make([]scannedFile, 0, len(names))
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return extent{}, err
		}
		child, err := s.scanChild(ctx, handle, name, path.Join(at, name))
		switch {
		case err == nil:
			children = append(children, child)
		case errors.Is(err, errSpecialFile), errors.Is(err, fs.ErrNotExist):
		case errors.Is(err, ErrUnreadable), errors.Is(err, errNoSpoolSpace):
			return extent{}, err
		default:
			return extent{}, fmt.Errorf("%w: %.200q: %w", ErrUnreadable, path.Join(at, name), err)
		}
	}
	return s.appendChildren(children)
}

func (s *scanner) scanChild(ctx context.Context, directory int, name, at string) (scannedFile, error) {
	handle, err := unix.Openat(directory, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return scannedFile{}, err
	}
	defer unix.Close(handle) //nolint:errcheck // closing a path cannot lose data
	return s.scanFile(ctx, handle, at)
}

func (s *scanner) appendChildren(children []scannedFile) (extent, error) {
	data, err := json.Marshal(children)
	return s.append(data), err
}
