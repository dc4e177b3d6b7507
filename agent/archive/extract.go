package archive

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/snapshot"
)

// File describes a file or symbolic link in a snapshot.
type File struct {
	Path     string // relative to the snapshot's root
	Size     int64
	Modified time.Time
}

// Files lists the files of a snapshot that are at or below the given paths, sorted by path. Without
// paths, it lists all files. A path that the snapshot lacks is an error.
func (c *Client) Files(ctx context.Context, place Place, id string, paths []string) ([]File, error) {
	a, err := c.run(ctx, request{Task: listFiles, Place: place, ID: id, Paths: encodePaths(paths)}, nil, nil)
	for i := range a.Files {
		a.Files[i].Path = decodeName(a.Files[i].Path)
	}
	return a.Files, err
}

// ExtractFiles copies the files that Files lists into a new or empty directory. Unlike RestoreFiles it
// needs no privileges: the copies belong to the caller, and have no setuid, setgid or sticky bit.
// They keep their hard links and their user.* attributes, but no ACL or capability.
func (c *Client) ExtractFiles(ctx context.Context, place Place, id string, paths []string, directory string) error {
	_, err := c.run(ctx, request{Task: extractFiles, Place: place, ID: id, Paths: encodePaths(paths), Directory: directory}, nil, nil)
	return err
}

// encodePaths returns clean paths relative to a snapshot's root, in a form that survives JSON. The root is "".
func encodePaths(paths []string) []string {
	if len(paths) == 0 {
		return []string{""}
	}
	var encoded []string
	for _, p := range paths {
		encoded = append(encoded, encodeName(path.Clean("/" + p)[1:]))
	}
	return encoded
}

func (w *worker) listFiles(ctx context.Context, repository repo.Repository) ([]File, error) {
	var files []File
	_, err := w.scan(ctx, repository, func(f File) { files = append(files, f) })
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return files, err
}

func (w *worker) extractFiles(ctx context.Context, repository repo.Repository) error {
	root, err := w.scan(ctx, repository, func(File) {}) // a mistyped path must fail before anything is written
	if err != nil {
		return err
	}
	r := newRestorer(w.Directory, func(ctx context.Context, entry *snapshot.DirEntry, w io.Writer) error {
		return copyEntry(ctx, repository, entry, w)
	})
	defer r.close()
	r.unprivileged = true
	return walk(ctx, repository, root, newSelection(w.Paths, r))
}

// scan passes each requested file to the callback, one at a time, and returns the snapshot's root.
func (w *worker) scan(ctx context.Context, repository repo.Repository, each func(File)) (*snapshot.DirEntry, error) {
	m, err := w.loadKind(ctx, repository, false)
	if err != nil {
		return nil, err
	}
	found := &fileScanner{each: each, missing: newSelection(w.Paths, nil).paths}
	if err := walk(ctx, repository, m.RootEntry, newSelection(w.Paths, found)); err != nil {
		return nil, err
	}
	if len(found.missing) > 0 {
		return nil, fmt.Errorf("the backup has no file or directory %q; paths start at the top of the volume, "+
			"and a deleted file is only in older backups", found.missing[0])
	}
	return m.RootEntry, nil
}

// selection restricts a visitor to some paths, their content and their parent directories.
type selection struct {
	visitor
	paths []string
}

func newSelection(encodedPaths []string, v visitor) *selection {
	s := &selection{visitor: v}
	for _, p := range encodedPaths {
		s.paths = append(s.paths, decodeName(p))
	}
	return s
}

// isWithin reports whether a path is a directory or lies below it.
func isWithin(at, directory string) bool {
	return directory == "" || at == directory || strings.HasPrefix(at, directory+"/")
}

func (s *selection) enter(ctx context.Context, at string, directory *snapshot.DirEntry) error {
	if !slices.ContainsFunc(s.paths, func(p string) bool { return isWithin(at, p) || isWithin(p, at) }) {
		return fs.SkipDir
	}
	return s.visitor.enter(ctx, at, directory)
}

func (s *selection) leaf(ctx context.Context, at string, entry *snapshot.DirEntry) error {
	isSelected := slices.ContainsFunc(s.paths, func(p string) bool { return isWithin(at, p) })
	if !isSelected && !isAttributesFile(at, entry) {
		return nil
	}
	return s.visitor.leaf(ctx, at, entry)
}

// fileScanner is a visitor that reports files, and tracks which of some paths it has not seen.
type fileScanner struct {
	mu      sync.Mutex // guards missing, and serializes the calls of each
	each    func(File)
	missing []string
}

func (s *fileScanner) enter(_ context.Context, at string, _ *snapshot.DirEntry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.missing = slices.DeleteFunc(s.missing, func(p string) bool { return p == at })
	return nil
}

func (s *fileScanner) leaf(_ context.Context, at string, entry *snapshot.DirEntry) error {
	if isAttributesFile(at, entry) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.missing = slices.DeleteFunc(s.missing, func(p string) bool { return p == at })
	s.each(File{Path: encodeName(at), Size: entry.FileSize, Modified: entry.ModTime.ToTime()})
	return nil
}

func (*fileScanner) leave(context.Context, string, *snapshot.DirEntry, int) error { return nil }
