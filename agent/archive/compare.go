package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
)

// compare checks that the requested directory matches a snapshot. For each file, it computes
// kopia's object ID, which is a checksum of the content, and compares that with the ID in the
// snapshot.
func (w *worker) compare(ctx context.Context, repository repo.Repository) error {
	m, err := w.load(ctx, repository)
	if err != nil {
		return err
	}
	// Computing an object ID would upload any content that is missing from the repository. Block
	// those writes, because such content differs from the snapshot anyway.
	w.target.blockWrites()
	ctx, writer, err := repository.NewWriter(ctx, repo.WriteSessionOptions{Purpose: "compare"})
	if err != nil {
		return wrapAs(ErrDamaged, fmt.Errorf("read the repository: %w", err))
	}
	defer func() { _ = writer.Close(ctx) }() // writes were blocked, so closing cannot lose data
	c := &comparer{writer: writer, directory: w.Directory}
	c.parts.New = func() any { return new(make([]byte, 64<<10)) }
	if err := walk(ctx, repository, m.RootEntry, c); err != nil {
		return err
	}
	entry := c.attributesEntry.Load()
	if entry == nil {
		return nil
	}
	content, err := repository.OpenObject(ctx, entry.ObjectID)
	if err != nil {
		return wrapAs(ErrDamaged, err)
	}
	defer content.Close()
	root, err := os.OpenRoot(w.Directory)
	if err != nil {
		return fmt.Errorf("compare: %w", err)
	}
	return errors.Join(compareAttributes(content, root), root.Close())
}

// comparer is a visitor that compares a directory with a snapshot.
type comparer struct {
	writer    repo.RepositoryWriter
	directory string
	parts     sync.Pool // copy buffers, as *[]byte
	// attributesEntry is set once the walk has found attributesFile.
	attributesEntry atomic.Pointer[snapshot.DirEntry]
}

func differs(path, format string, arguments ...any) error {
	return fmt.Errorf("%w: %q "+format, append([]any{ErrDiffers, path}, arguments...)...)
}

func (c *comparer) enter(_ context.Context, path string, entry *snapshot.DirEntry) error {
	return c.attributes(path, entry)
}

// leave detects extra files in a directory by comparing its number of entries with the snapshot's.
// Counting is enough, because every entry of the snapshot has already been found in the directory.
func (c *comparer) leave(_ context.Context, path string, _ *snapshot.DirEntry, entries int) error {
	directory, err := os.Open(filepath.Join(c.directory, path))
	if err != nil {
		return fmt.Errorf("compare: %w", err)
	}
	defer directory.Close()
	found := 0
	for {
		batch, err := directory.ReadDir(1000)
		for _, entry := range batch {
			if t := entry.Type(); t.IsRegular() || t.IsDir() || t == iofs.ModeSymlink {
				found++
			}
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("compare: %w", err)
		}
	}
	if path == "" && c.attributesEntry.Load() != nil {
		entries--
	}
	if found != entries {
		return differs(path, "has %d entries, but %d in the snapshot", found, entries)
	}
	return nil
}

func (c *comparer) leaf(ctx context.Context, path string, entry *snapshot.DirEntry) error {
	if isAttributesFile(path, entry) {
		c.attributesEntry.Store(entry)
		return nil
	}
	if err := c.attributes(path, entry); err != nil {
		return err
	}
	full := filepath.Join(c.directory, path)
	var content io.Reader
	if entry.Type == snapshot.EntryTypeSymlink {
		link, err := os.Readlink(full)
		if err != nil {
			return fmt.Errorf("compare: %w", err)
		}
		content = strings.NewReader(link)
	} else {
		file, err := os.Open(full)
		if err != nil {
			return fmt.Errorf("compare: %w", err)
		}
		defer file.Close()
		content = file
	}
	id, err := c.id(ctx, content, entry)
	if errors.Is(err, errWritesBlocked) || err == nil && id != entry.ObjectID {
		return differs(path, "has different content than in the snapshot")
	}
	if err != nil {
		return fmt.Errorf("compare %q: %w", path, err)
	}
	return nil
}

// id returns the kopia object ID that a save would assign to the given content.
func (c *comparer) id(ctx context.Context, content io.Reader, entry *snapshot.DirEntry) (object.ID, error) {
	options := object.WriterOptions{MetadataCompressor: uploadPolicy().EffectivePolicy().MetadataCompressionPolicy.MetadataCompressor()}
	if entry.Type == snapshot.EntryTypeFile {
		options.Compressor = compressor
	}
	writer := c.writer.NewObjectWriter(ctx, options)
	defer writer.Close()
	part := c.parts.Get()
	defer c.parts.Put(part)
	// Hide ReadFrom and WriteTo, so that CopyBuffer uses the pooled buffer instead of allocating
	// one per file.
	if _, err := io.CopyBuffer(struct{ io.Writer }{writer}, struct{ io.Reader }{content}, *part.(*[]byte)); err != nil {
		return object.EmptyID, err
	}
	return writer.Result()
}

// attributes compares type, mode and owner.
func (c *comparer) attributes(path string, entry *snapshot.DirEntry) error {
	info, err := os.Lstat(filepath.Join(c.directory, path))
	if errors.Is(err, iofs.ErrNotExist) {
		return differs(path, "is missing")
	}
	if err != nil {
		return fmt.Errorf("compare: %w", err)
	}
	kinds := map[snapshot.EntryType]iofs.FileMode{snapshot.EntryTypeDirectory: iofs.ModeDir, snapshot.EntryTypeSymlink: iofs.ModeSymlink}
	if got := info.Mode().Type(); got != kinds[entry.Type] {
		return differs(path, "has a different type than in the snapshot")
	}
	if got, want := info.Mode()&fs.ModBits, iofs.FileMode(entry.Permissions); got != want {
		return differs(path, "has mode %s, but %s in the snapshot", got, want)
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if ok && (stat.Uid != entry.UserID || stat.Gid != entry.GroupID) {
		return differs(path, "belongs to %d:%d, but to %d:%d in the snapshot", stat.Uid, stat.Gid, entry.UserID, entry.GroupID)
	}
	return nil
}

var _ visitor = (*comparer)(nil)
