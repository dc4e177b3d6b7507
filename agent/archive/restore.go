package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"strings"
	"sync"

	kopiafs "github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/snapshot"
	"golang.org/x/sys/unix"
)

// copyEntry writes the content of a file or link to w and checks its size. kopia authenticates each
// chunk against the chunk's hash while decrypting it, so the content needs no second pass.
func copyEntry(ctx context.Context, repository repo.Repository, entry *snapshot.DirEntry, w io.Writer) error {
	content, err := repository.OpenObject(ctx, entry.ObjectID)
	if err != nil {
		return wrapAs(ErrDamaged, err)
	}
	defer content.Close()
	if content.Length() != entry.FileSize {
		return fmt.Errorf("%w: %d bytes are stored, expected %d", ErrDamaged, content.Length(), entry.FileSize)
	}
	part := make([]byte, min(entry.FileSize, holeSize))
	for left := entry.FileSize; left > 0; left -= int64(len(part)) {
		part = part[:min(left, holeSize)]
		if _, err := io.ReadFull(content, part); err != nil {
			return wrapAs(ErrDamaged, err)
		}
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) restoreFiles(ctx context.Context, repository repo.Repository) error {
	m, err := w.loadKind(ctx, repository, false)
	if err != nil {
		return err
	}
	r := newRestorer(w.Directory, func(ctx context.Context, entry *snapshot.DirEntry, w io.Writer) error {
		return copyEntry(ctx, repository, entry, w)
	})
	defer r.close()
	if err := walk(ctx, repository, m.RootEntry, r); err != nil {
		return err
	}
	return syncFileSystem(w.Directory)
}

// holeSize is the length of an aligned run of zeros that becomes a hole in a restored file.
const holeSize = 64 << 10

// restorer writes a snapshot to an empty directory. It creates every entry exclusively, by its base
// name, in a directory that it created itself. It therefore never follows a link or overwrites a
// file.
type restorer struct {
	content     contentCopier
	destination string
	zeros       []byte // holeSize bytes
	// unprivileged leaves all entries owned and usable by this process's user, and keeps the destination's mode.
	unprivileged bool

	mu         sync.Mutex                // guards the fields below
	attributes *os.File                  // a temporary copy of attributesFile, or nil
	open       map[string]*openDirectory // the directories being restored, by path in the snapshot
}

// contentCopier writes the content of a file or link to w, in parts of at most holeSize bytes.
type contentCopier func(ctx context.Context, entry *snapshot.DirEntry, w io.Writer) error

func newRestorer(destination string, content contentCopier) *restorer {
	return &restorer{content: content, destination: destination, zeros: make([]byte, holeSize), open: map[string]*openDirectory{}}
}

// openDirectory is a directory whose entries are being restored.
type openDirectory struct {
	root *os.Root
	file *os.File // the same directory, for operations that os.Root does not offer
}

func (d *openDirectory) close() {
	_ = d.root.Close() // closing a directory cannot lose data
	d.file.Close()
}

// setTime sets the times of an entry without following a link.
func (d *openDirectory) setTime(name string, entry *snapshot.DirEntry) error {
	at := unix.NsecToTimespec(entry.ModTime.ToTime().UnixNano())
	return unix.UtimesNanoAt(int(d.file.Fd()), name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
}

// close closes the directories that a failed restore left open.
func (r *restorer) close() {
	for _, d := range r.open {
		d.close()
	}
	r.attributes.Close() // accepts nil
}

// parent returns the directory that contains a path, and the path's base name.
func (r *restorer) parent(at string) (*openDirectory, string) {
	directory, name := path.Split(at)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open[strings.TrimSuffix(directory, "/")], name
}

func (r *restorer) enter(_ context.Context, at string, _ *snapshot.DirEntry) error {
	root, err := r.makeDirectory(at)
	if err != nil {
		return restoreError(at, err)
	}
	file, err := root.Open(".")
	if err != nil {
		return restoreError(at, errors.Join(err, root.Close()))
	}
	r.mu.Lock()
	r.open[at] = &openDirectory{root, file}
	r.mu.Unlock()
	if at != "" {
		return nil
	}
	if names, err := file.Readdirnames(1); len(names) > 0 {
		return fmt.Errorf("cannot restore into %s: the directory is not empty", r.destination)
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// makeDirectory creates and opens a directory of the snapshot. Only the top-level directory may
// exist already.
func (r *restorer) makeDirectory(at string) (*os.Root, error) {
	if at == "" {
		if err := os.MkdirAll(r.destination, 0o700); err != nil {
			return nil, err
		}
		return os.OpenRoot(r.destination)
	}
	parent, name := r.parent(at)
	if err := parent.root.Mkdir(name, 0o700); err != nil {
		return nil, err
	}
	return parent.root.OpenRoot(name)
}

func (r *restorer) leave(_ context.Context, at string, entry *snapshot.DirEntry, _ int) error {
	r.mu.Lock()
	d := r.open[at]
	delete(r.open, at)
	r.mu.Unlock()
	defer d.close()
	var err error
	if !r.unprivileged || at != "" {
		err = restoreError(at, errors.Join(d.setTime(".", entry), r.setOwnerAndMode(d.file, entry)))
	}
	if err != nil || at != "" || r.attributes == nil {
		return err
	}
	return restoreAttributes(io.NewSectionReader(r.attributes, 0, math.MaxInt64), d.root, r.unprivileged)
}

// keepAttributes stores attributesFile until all other files exist.
func (r *restorer) keepAttributes(ctx context.Context, entry *snapshot.DirEntry) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.attributes != nil {
		return fs.ErrExist
	}
	if r.attributes, err = createSpool(r.destination); err != nil {
		return err
	}
	return r.content(ctx, entry, r.attributes)
}

func (r *restorer) leaf(ctx context.Context, at string, entry *snapshot.DirEntry) error {
	if isAttributesFile(at, entry) {
		return restoreError(at, r.keepAttributes(ctx, entry))
	}
	parent, name := r.parent(at)
	var err error
	switch entry.Type {
	case snapshot.EntryTypeFile:
		err = r.writeFile(ctx, parent.root, name, entry)
	case snapshot.EntryTypeSymlink:
		err = r.writeLink(ctx, parent.root, name, entry)
	default:
		err = fmt.Errorf("%w: unknown entry type %q", ErrDamaged, entry.Type)
	}
	if err == nil {
		err = parent.setTime(name, entry)
	}
	return restoreError(at, err)
}

func (r *restorer) writeFile(ctx context.Context, parent *os.Root, name string, entry *snapshot.DirEntry) error {
	file, err := parent.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	var at, written int64
	err = r.content(ctx, entry, writerFunc(func(part []byte) (int, error) {
		at += int64(len(part))
		if bytes.Equal(part, r.zeros[:len(part)]) {
			return len(part), nil
		}
		written = at
		return file.WriteAt(part, at-int64(len(part)))
	}))
	if err == nil && written < at { // the file ends with a hole
		err = file.Truncate(at)
	}
	if err == nil {
		err = r.setOwnerAndMode(file, entry)
	}
	return errors.Join(err, file.Close())
}

func (r *restorer) writeLink(ctx context.Context, parent *os.Root, name string, entry *snapshot.DirEntry) error {
	if entry.FileSize > unix.PathMax {
		return fmt.Errorf("%w: the link's target has %d bytes", ErrDamaged, entry.FileSize)
	}
	var target strings.Builder
	if err := r.content(ctx, entry, &target); err != nil {
		return err
	}
	if err := parent.Symlink(target.String(), name); err != nil || r.unprivileged {
		return err
	}
	return parent.Lchown(name, int(entry.UserID), int(entry.GroupID))
}

// setOwnerAndMode sets the mode last, because changing the owner clears the setuid bit.
func (r *restorer) setOwnerAndMode(file *os.File, entry *snapshot.DirEntry) error {
	if r.unprivileged {
		usable := fs.FileMode(0o600)
		if entry.Type == snapshot.EntryTypeDirectory {
			usable = 0o700
		}
		return file.Chmod(fs.FileMode(entry.Permissions).Perm() | usable)
	}
	if err := file.Chown(int(entry.UserID), int(entry.GroupID)); err != nil {
		return err
	}
	return file.Chmod(fs.FileMode(entry.Permissions) & kopiafs.ModBits)
}

// restoreError adds the path to an error. It reports fs.ErrExist as a damaged snapshot: the
// destination started empty, so the snapshot must contain the name twice.
func restoreError(at string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrExist):
		return fmt.Errorf("%w: duplicate entry %q", ErrDamaged, at)
	}
	return fmt.Errorf("restore %q: %w", at, err)
}

func (w *worker) restoreStream(ctx context.Context, repository repo.Repository) error {
	m, err := w.loadKind(ctx, repository, true)
	if err != nil {
		return err
	}
	var file *snapshot.DirEntry
	err = readDirectory(ctx, repository, m.RootEntry.ObjectID, func(entry *snapshot.DirEntry) error {
		if file != nil || entry.Name != streamTag || entry.Type != snapshot.EntryTypeFile {
			return fmt.Errorf("%w: unexpected entry %q in the snapshot of a stream", ErrDamaged, entry.Name)
		}
		file = entry
		return nil
	})
	if err != nil {
		return err
	}
	if file == nil {
		return fmt.Errorf("%w: the snapshot of a stream has no file", ErrDamaged)
	}
	if err := copyEntry(ctx, repository, file, w.stdout); err != nil {
		return fmt.Errorf("restore stream: %w", err)
	}
	return nil
}

var _ visitor = (*restorer)(nil)

// loadKind is like load, but fails unless the snapshot holds a stream, or files, as wanted. That error
// matches ErrNoSnapshot but has its own text, because the snapshot does exist.
func (w *worker) loadKind(ctx context.Context, repository repo.Repository, wantStream bool) (*snapshot.Manifest, error) {
	m, err := w.load(ctx, repository)
	switch {
	case err != nil || wantStream == (m.Tags[streamTag] != ""):
		return m, err
	case wantStream:
		return nil, &failure{kind: ErrNoSnapshot, text: "snapshot " + w.ID + " holds files, and cannot be restored as a dump"}
	}
	return nil, &failure{kind: ErrNoSnapshot, text: "snapshot " + w.ID + " holds the output of a dump command, and cannot be restored as files"}
}
