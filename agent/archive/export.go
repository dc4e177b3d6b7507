package archive

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/snapshot"
)

// An export carries the files of a snapshot to a node that does not have the repository's password.
// Each entry is one line with kopia's JSON form of a directory entry. A file or link is followed by
// its content. A directory is followed by its entries and the line "null". Nodes of different
// versions exchange this format.

// maxExportLine limits the length in bytes of the JSON line that describes one exported entry.
const maxExportLine = 64 << 10

// ExportFiles writes the files of a snapshot to w, for ImportFiles.
func (c *Client) ExportFiles(ctx context.Context, place Place, id string, w io.Writer) error {
	_, err := c.run(ctx, request{Task: exportFiles, Place: place, ID: id}, nil, w)
	return err
}

func (w *worker) exportFiles(ctx context.Context, repository repo.Repository) error {
	m, err := w.loadKind(ctx, repository, false)
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(w.stdout, holeSize)
	if err := exportEntry(ctx, repository, "", m.RootEntry, out); err != nil {
		return err
	}
	return out.Flush()
}

func exportEntry(ctx context.Context, repository repo.Repository, at string, entry *snapshot.DirEntry, out io.Writer) error {
	header := *entry
	header.DirSummary = nil
	encoder := json.NewEncoder(out)
	if err := encoder.Encode(header); err != nil {
		return err
	}
	if entry.Type != snapshot.EntryTypeDirectory {
		return copyEntry(ctx, repository, entry, out)
	}
	err := readDirectory(ctx, repository, entry.ObjectID, func(child *snapshot.DirEntry) error {
		name := decodeName(child.Name)
		if err := checkEntryName(at, name); err != nil {
			return err
		}
		return exportEntry(ctx, repository, path.Join(at, name), child, out)
	})
	if err != nil {
		return err
	}
	return encoder.Encode(nil)
}

// ImportFiles restores the output of ExportFiles into an empty directory, with the same checks as
// RestoreFiles. An error from reading r is never reported as ErrDamaged.
func ImportFiles(ctx context.Context, r io.Reader, directory string) error {
	in := &importer{in: bufio.NewReaderSize(r, maxExportLine), part: make([]byte, holeSize)}
	in.restorer = newRestorer(directory, in.copyContent)
	defer in.restorer.close()
	root, err := in.next()
	if err != nil {
		return err
	}
	if root == nil || root.Type != snapshot.EntryTypeDirectory {
		return fmt.Errorf("%w: the snapshot's root is not a directory", ErrDamaged)
	}
	if err := in.restore(ctx, "", root); err != nil {
		return err
	}
	return syncFileSystem(directory)
}

// importer reads an export.
type importer struct {
	in       *bufio.Reader
	part     []byte
	restorer *restorer
}

// next returns the next entry, or nil at the end of a directory.
func (i *importer) next() (*snapshot.DirEntry, error) {
	line, err := i.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return nil, fmt.Errorf("%w: an entry has more than %d bytes", ErrDamaged, maxExportLine)
	}
	if err != nil {
		return nil, unexpectedEnd(err)
	}
	var entry *snapshot.DirEntry
	if err := json.Unmarshal(line, &entry); err != nil {
		return nil, wrapAs(ErrDamaged, err)
	}
	if entry != nil && entry.FileSize < 0 {
		return nil, fmt.Errorf("%w: entry %q has a negative size", ErrDamaged, entry.Name)
	}
	return entry, nil
}

func (i *importer) restore(ctx context.Context, at string, entry *snapshot.DirEntry) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if entry.Type != snapshot.EntryTypeDirectory {
		return i.restorer.leaf(ctx, at, entry)
	}
	if err := i.restorer.enter(ctx, at, entry); err != nil {
		return err
	}
	for count := 0; ; count++ {
		child, err := i.next()
		if err != nil {
			return err
		}
		if child == nil {
			return i.restorer.leave(ctx, at, entry, count)
		}
		name := decodeName(child.Name)
		if err := checkEntryName(at, name); err != nil {
			return err
		}
		if err := i.restore(ctx, path.Join(at, name), child); err != nil {
			return err
		}
	}
}

// copyContent writes the content that follows an entry to w, in aligned parts of holeSize bytes.
func (i *importer) copyContent(_ context.Context, entry *snapshot.DirEntry, w io.Writer) error {
	for left := entry.FileSize; left > 0; left -= holeSize {
		part := i.part[:min(left, holeSize)]
		if _, err := io.ReadFull(i.in, part); err != nil {
			return unexpectedEnd(err)
		}
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

func unexpectedEnd(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
