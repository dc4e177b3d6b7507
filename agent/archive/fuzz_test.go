package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"

	"github.com/jaco-sh/jaco/tests/harness/rig/sandbox"
)

// maxOpens ends the walk of a fakeRepository whose directories contain each other.
const maxOpens = 200

// fakeRepository holds objects in memory. An object's ID is its index in hexadecimal.
type fakeRepository struct {
	repo.Repository
	objects []string
	opens   atomic.Int64
}

type fakeObject struct{ *strings.Reader }

func (fakeObject) Close() error    { return nil }
func (o fakeObject) Length() int64 { return o.Size() }

func (r *fakeRepository) OpenObject(_ context.Context, id object.ID) (object.Reader, error) {
	i, err := strconv.ParseUint(id.String(), 16, 8)
	if err != nil || int(i) >= len(r.objects) || r.opens.Add(1) > maxOpens {
		return nil, object.ErrObjectNotFound
	}
	return fakeObject{strings.NewReader(r.objects[i])}, nil
}

// restore restores the directory that is object 0.
func (r *fakeRepository) restore(t *testing.T, destination string) error {
	t.Helper()
	id, err := object.ParseID("00")
	must(t, err)
	root := &snapshot.DirEntry{Type: snapshot.EntryTypeDirectory, Permissions: 0o700, ObjectID: id, UserID: uint32(os.Getuid()), GroupID: uint32(os.Getgid())}
	to := newRestorer(destination, func(ctx context.Context, entry *snapshot.DirEntry, w io.Writer) error {
		return copyEntry(ctx, r, entry, w)
	})
	defer to.close()
	return walk(t.Context(), r, root, localPaths{to, t})
}

// localPaths fails the test, before anything is written, if walk passes on a path that is not
// local.
type localPaths struct {
	visitor
	t *testing.T
}

func (v localPaths) check(path string) error {
	if !filepath.IsLocal(path) || filepath.Clean(path) != path || path == "." {
		v.t.Errorf("walk passed on the path %q", path)
		return ErrDamaged
	}
	return nil
}

func (v localPaths) enter(ctx context.Context, path string, e *snapshot.DirEntry) error {
	if path != "" {
		if err := v.check(path); err != nil {
			return err
		}
	}
	return v.visitor.enter(ctx, path, e)
}

func (v localPaths) leaf(ctx context.Context, path string, e *snapshot.DirEntry) error {
	if err := v.check(path); err != nil {
		return err
	}
	return v.visitor.leaf(ctx, path, e)
}

func directoryJSON(entries ...string) string {
	return `{"stream":"kopia:directory","entries":[` + strings.Join(entries, ",") + `]}`
}

func entryJSON(name string, kind snapshot.EntryType, object, size int) string {
	return fmt.Sprintf(`{"name":"%s","type":"%s","mode":"0700","size":%d,"uid":%d,"gid":%d,"obj":"%02x"}`, name, kind, size, os.Getuid(), os.Getgid(), object)
}

// FuzzRestoreTree restores a snapshot of arbitrary objects, one per line of the input. The restore
// must touch nothing outside its destination, end, and allocate only in proportion to what it
// reads.
func FuzzRestoreTree(f *testing.F) {
	// Object 1 is a file's content, 2 a directory, and 3 and 4 are link targets.
	others := []string{"data", directoryJSON(entryJSON("secret", "f", 1, 4)), "../outside", "../secret"}
	for _, entries := range [][]string{
		{entryJSON("a", "f", 1, 4), entryJSON("b", "d", 2, 0), entryJSON("c", "s", 3, 10)},
		{entryJSON("../secret", "f", 1, 4)},
		{entryJSON("..", "d", 2, 0)},
		{entryJSON(string(rune(firstEscapeRune+'.'))+".", "d", 2, 0)},
		{entryJSON("a", "s", 3, 10), entryJSON("a", "d", 2, 0)},
		{entryJSON("a", "s", 3, 10), entryJSON("a/secret", "f", 1, 4)},
		{entryJSON("a", "s", 4, 9), entryJSON("a", "f", 1, 4)},
		{entryJSON("a", "d", 0, 0), entryJSON("b", "d", 0, 0)},
		{entryJSON("a", "f", 1, -1), "null"},
		{entryJSON("a", "s", 1, 1<<40)},
	} {
		f.Add([]byte(directoryJSON(entries...) + "\n" + strings.Join(others, "\n")))
	}
	box := sandbox.New(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		r := &fakeRepository{objects: strings.Split(string(data), "\n")}
		if !sandbox.Contains(r.objects...) { // any object can be a link's target
			t.Skip("on purpose: the input could leave the sandbox")
		}
		box.Reset(t)
		box.Run(t, 4<<20+maxOpens*(64<<10+100*len(data)), func() {
			synctest.Test(t, func(t *testing.T) { _ = r.restore(t, box.Volume) }) // most inputs are refused
		})
	})
}

// FuzzImportFiles imports an arbitrary export, which comes from another node. The same rules apply
// as in FuzzRestoreTree.
func FuzzImportFiles(f *testing.F) {
	directory := func(name string, entries ...string) string {
		return entryJSON(name, "d", 0, 0) + "\n" + strings.Join(entries, "") + "null\n"
	}
	leaf := func(name string, kind snapshot.EntryType, content string) string {
		return entryJSON(name, kind, 0, len(content)) + "\n" + content
	}
	secret := leaf("secret", "f", "data")
	for _, entries := range [][]string{
		{secret, directory("b", secret), leaf("c", "s", "../outside")},
		{leaf("../secret", "f", "data")},
		{directory("..", secret)},
		{leaf("a", "s", "../outside"), directory("a", secret)},
		{leaf("a", "s", "../secret"), leaf("a", "f", "data")},
		{entryJSON("a", "f", 0, 1<<40) + "\n"},
	} {
		f.Add([]byte(directory("root", entries...)))
	}
	box := sandbox.New(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		// A name or a link's target can begin anywhere, and JSON can escape its characters.
		text := string(data)
		if !sandbox.Contains(text) || strings.Count(text, "/") != strings.Count(text, "../") || strings.Contains(text, `\`) || strings.ContainsFunc(text, isEscapeRune) {
			t.Skip("on purpose: the input could leave the sandbox")
		}
		box.Reset(t)
		box.Run(t, 4<<20+1000*len(data), func() {
			_ = ImportFiles(t.Context(), strings.NewReader(text), box.Volume) // most inputs are refused
		})
	})
}

// TestRestoreLimits restores snapshots that are tiny in a repository, but unbounded in memory.
func TestRestoreLimits(t *testing.T) {
	for name, tt := range map[string]struct {
		listing string
		want    error
	}{
		"long entry":   {directoryJSON(`{"padding":"` + strings.Repeat("x", 2*maxEntrySize) + `",` + entryJSON("a", "f", 1, 4)[1:]), errEntryTooLarge},
		"deep nesting": {directoryJSON(entryJSON(strings.Repeat("d", 255), "d", 0, 0)), errPathTooLong},
	} {
		r := &fakeRepository{objects: []string{tt.listing, "data"}}
		if err := r.restore(t, t.TempDir()); !errors.Is(err, ErrDamaged) || !errors.Is(err, tt.want) {
			t.Errorf("%s: error %.200v, want %v", name, err, tt.want)
		}
	}
}
