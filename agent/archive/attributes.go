package archive

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"strings"
	"time"

	kopiafs "github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/snapshot"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/xattr"
)

const (
	// attributesFile is an additional file at the top of a snapshot, with the extended attributes and hard links that
	// kopia does not store. Each line is an attributeRecord. A snapshot without either has no such file.
	attributesFile = ".jaco-attributes"
	// attributesTag is the snapshot tag that has the size of attributesFile.
	attributesTag = "attributes"
	// maxAttributeRecord limits the memory for one line of attributesFile.
	maxAttributeRecord = 16 << 20
)

// attributeRecord describes one file. Its names are encoded with encodeName. Repositories store this format.
type attributeRecord struct {
	Path       string           `json:"path"`
	Attributes xattr.Attributes `json:"attributes,omitempty"`
	SameAs     string           `json:"same_as,omitempty"` // the first name of a file with hard links
}

// isAttributesFile reports whether an entry of a snapshot is attributesFile. A saved file with that name has another
// encoded name.
func isAttributesFile(at string, entry *snapshot.DirEntry) bool {
	return at == attributesFile && entry.Name == attributesFile
}

// convertNames returns a copy of the attributes with encoded or decoded names.
func convertNames(attributes xattr.Attributes, convert func(string) string) xattr.Attributes {
	converted := xattr.Attributes{}
	for name, value := range attributes {
		converted[convert(name)] = value
	}
	return converted
}

type inode struct{ device, number uint64 }

// attributeRecorder writes the content of attributesFile to a spool.
type attributeRecorder struct {
	firstNames map[inode]string // of the files with several names
	pending    bytes.Buffer
	written    []extent
}

// record adds a line for a regular file or directory, if it has attributes or an earlier name.
func (r *attributeRecorder) record(s *scanner, at string, handle int, stat *unix.Stat_t) error {
	record := attributeRecord{Path: encodeName(at)}
	if id := (inode{stat.Dev, stat.Ino}); stat.Mode&unix.S_IFMT == unix.S_IFREG && stat.Nlink > 1 {
		if record.SameAs = r.firstNames[id]; record.SameAs == "" {
			r.firstNames[id] = record.Path
		}
	}
	attributes, err := xattr.Read(xattr.Path(handle))
	if err != nil || attributes == nil && record.SameAs == "" {
		return err
	}
	record.Attributes = convertNames(attributes, encodeName)
	if r.pending.Len() > spoolBuffer {
		r.flush(s)
	}
	return json.NewEncoder(&r.pending).Encode(record)
}

// flush writes the pending lines, and returns the location of all lines.
func (r *attributeRecorder) flush(s *scanner) []extent {
	if r.pending.Len() > 0 {
		r.written = append(r.written, s.append(r.pending.Bytes()))
		r.pending.Reset()
	}
	return r.written
}

// attributesEntry presents attributesFile to kopia's uploader.
type attributesEntry struct{ sourceEntry }

func newAttributesEntry(tree *scannedTree) attributesEntry {
	described := scannedFile{EncodedName: attributesFile, FileMode: 0o600, Length: unknownSize}
	return attributesEntry{sourceEntry{scannedFile: described, tree: tree}}
}

func (e attributesEntry) Open(context.Context) (kopiafs.Reader, error) {
	var parts []io.Reader
	for _, part := range e.tree.Attributes {
		parts = append(parts, io.NewSectionReader(e.tree.spool, part.At, part.Length))
	}
	return entryReader{Reader: io.MultiReader(parts...), entry: e}, nil
}

// forEachRecord passes each line of attributesFile to the callback, with decoded names, and with the file in the
// directory that it describes. It skips missing files, which were deleted during the save or were not extracted.
func forEachRecord(content io.Reader, root *os.Root, each func(*attributeRecord, *os.File) error) error {
	lines := bufio.NewScanner(content)
	lines.Buffer(nil, maxAttributeRecord)
	for lines.Scan() {
		var record attributeRecord
		if err := json.Unmarshal(lines.Bytes(), &record); err != nil {
			return fmt.Errorf("%w: read %s: %w", ErrDamaged, attributesFile, errors.Join(lines.Err(), err))
		}
		record.Path = path.Join(".", decodeName(record.Path))
		record.SameAs = decodeName(record.SameAs)
		record.Attributes = convertNames(record.Attributes, decodeName)
		file, err := root.Open(record.Path)
		if err == nil {
			err = errors.Join(each(&record, file), file.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("attributes of %q: %w", record.Path, err)
		}
	}
	return lines.Err()
}

// restoreAttributes applies attributesFile to the restored files. Without privileges, it sets only the attributes of
// applications, because ACLs and capabilities would give other users access to the caller's copies.
func restoreAttributes(content io.Reader, root *os.Root, unprivileged bool) error {
	return forEachRecord(content, root, func(record *attributeRecord, file *os.File) error {
		if unprivileged {
			maps.DeleteFunc(record.Attributes, func(name string, _ []byte) bool {
				return !strings.HasPrefix(name, "user.")
			})
		}
		err := xattr.Write(xattr.Path(int(file.Fd())), record.Attributes)
		if unprivileged && errors.Is(err, unix.ENOTSUP) {
			err = nil
		}
		if err != nil || record.SameAs == "" {
			return err
		}
		return replaceWithLink(root, record.SameAs, record.Path)
	})
}

// replaceWithLink turns a restored copy into a hard link, and keeps the modification time of its directory.
func replaceWithLink(root *os.Root, first, other string) error {
	if _, err := root.Lstat(first); err != nil {
		return err
	}
	directory, err := root.Stat(path.Dir(other))
	if err == nil {
		err = root.Remove(other)
	}
	if err == nil {
		err = root.Link(first, other)
	}
	if err != nil {
		return err
	}
	return root.Chtimes(path.Dir(other), time.Time{}, directory.ModTime())
}

// compareAttributes returns ErrDiffers if the files in a directory do not match attributesFile.
func compareAttributes(content io.Reader, root *os.Root) error {
	return forEachRecord(content, root, func(record *attributeRecord, file *os.File) error {
		found, err := xattr.Read(xattr.Path(int(file.Fd())))
		if err != nil {
			return err
		}
		if !maps.EqualFunc(found, record.Attributes, bytes.Equal) {
			return differs(record.Path, "has different extended attributes or ACLs than in the snapshot")
		}
		if record.SameAs == "" {
			return nil
		}
		first, err := root.Stat(record.SameAs)
		if err != nil {
			return err
		}
		if other, err := file.Stat(); err != nil || os.SameFile(first, other) {
			return err
		}
		return differs(record.Path, "is not a hard link to %q, as it is in the snapshot", record.SameAs)
	})
}
