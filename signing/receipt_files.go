package signing

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
)

// The limits of SharedFilesDigest. A deployment that exceeds them does not compile either.
const (
	maxSharedEntries = 50_000
	maxSharedBytes   = 16 << 20
	maxSharedDepth   = 32
)

// errSharedTooLarge is returned for a folder that exceeds the limits of SharedFilesDigest.
var errSharedTooLarge = errors.New("the folder is too large")

// SharedFilesDigest returns the SHA-256 of the files that a deployment's environments share. The
// tree is a Unit.Tree, which has no folders of other environments, and the folder env/ENVIRONMENT
// is left out. The digest covers the path, mode and content of each file, in git's tree order.
// Receipts hold the digest, so the encoding must not change.
func SharedFilesDigest(src Source, tree Hash, environment string) ([sha256.Size]byte, error) {
	sum := sha256.New()
	fmt.Fprint(sum, "jaco shared files 1\x00")
	w := sharedFilesWriter{src: src, out: sum, skip: EnvironmentsDir + "/" + environment}
	if err := w.tree(tree, "", 0); err != nil {
		return [sha256.Size]byte{}, fmt.Errorf("hash the shared files: %w", err)
	}
	return [sha256.Size]byte(sum.Sum(nil)), nil
}

// sharedFilesWriter writes the encoding that SharedFilesDigest hashes.
type sharedFilesWriter struct {
	src            Source
	out            io.Writer
	skip           string // the path of the environment's own folder
	entries, bytes int
}

func (w *sharedFilesWriter) tree(id Hash, prefix string, depth int) error {
	entries, err := ReadTree(w.src, id)
	if err != nil {
		return err
	}
	if w.entries += len(entries); w.entries > maxSharedEntries || depth > maxSharedDepth {
		return errSharedTooLarge
	}
	for _, entry := range entries {
		switch path := prefix + entry.Name; {
		case entry.Mode != ModeTree:
			err = w.file(entry, path)
		case path != w.skip:
			err = w.tree(entry.ID, path+"/", depth+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *sharedFilesWriter) file(entry TreeEntry, path string) error {
	if !isFile(entry.Mode) {
		return fmt.Errorf("%s: %w", showPath(path), ErrNotPlain)
	}
	data, err := ReadObject(w.src, entry.ID, BlobObject)
	if err != nil {
		return err
	}
	if w.bytes += len(data); w.bytes > maxSharedBytes {
		return errSharedTooLarge
	}
	fmt.Fprintf(w.out, "%o %x %s\x00", entry.Mode, sha256.Sum256(data), path)
	return nil
}
