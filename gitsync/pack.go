package gitsync

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"

	"github.com/jaco-sh/jaco/signing"
)

const (
	// incomingPattern is the file name pattern for incomplete packs. It matches git's own temporary
	// files, so git gc also removes them.
	incomingPattern = "tmp_pack_*"
	// maxInflation limits the total uncompressed size of a pack, as a multiple of Limits.Bytes.
	maxInflation = 16
)

// transfer describes a pack to request.
type transfer struct {
	dir    string // the git directory in which to store the pack
	want   []signing.Hash
	have   []signing.Hash
	limits Limits
	// depth, if positive, limits the generations of commits. 1 omits all ancestors.
	depth int
}

// receive requests a pack and stores it with its index. It stores nothing if the pack is invalid or
// exceeds a limit. The result cut reports whether the depth made the server omit commits.
func receive(ctx context.Context, c session, refs *advertised, t transfer) (cut bool, err error) {
	request, err := packRequest(refs.capabilities, t.want, t.have, t.depth)
	if err != nil {
		return false, err
	}
	answer, err := c.request(request)
	if err != nil {
		return false, err
	}
	packs := filepath.Join(t.dir, "objects", "pack")
	file, err := os.CreateTemp(packs, incomingPattern)
	if err != nil {
		return false, fmt.Errorf("store pack: %w", err)
	}
	defer os.Remove(file.Name()) // already renamed on success
	defer file.Close()
	stream := newPackStream(answer)
	if err := download(file, stream, t.limits); err != nil {
		return false, c.explain(err)
	}
	return stream.cut, storePack(ctx, file, packs, t.limits)
}

// download writes the pack to the file. It enforces the limits on size and object count, which do
// not require parsing the objects.
func download(file *os.File, stream io.Reader, limits Limits) error {
	var header [12]byte // "PACK", version, number of objects
	if _, err := io.ReadFull(stream, header[:]); err != nil {
		return err
	}
	if count := binary.BigEndian.Uint32(header[8:]); int64(count) > int64(limits.Objects) {
		return fmt.Errorf("%w: the fetch has %d objects, more than %d", ErrTooLarge, count, limits.Objects)
	}
	if _, err := file.Write(header[:]); err != nil {
		return storeError{err}
	}
	rest := &capReader{r: stream, left: limits.Bytes - int64(len(header)), what: "the fetch", limit: limits.Bytes}
	_, err := io.Copy(storeWriter{file}, rest)
	return err
}

// storeError is a local disk error while storing a pack.
type storeError struct{ err error }

func (e storeError) Error() string { return "store pack: " + e.err.Error() }
func (e storeError) Unwrap() error { return e.err }

// isLocalError reports whether err is a local limit or disk error. Such errors must not be reported
// as failures of the server.
func isLocalError(err error) bool {
	_, isDisk := errors.AsType[storeError](err)
	return errors.Is(err, ErrTooLarge) || isDisk
}

// storeWriter wraps write errors in storeError.
type storeWriter struct{ w io.Writer }

func (w storeWriter) Write(p []byte) (int, error) {
	n, err := w.w.Write(p)
	if err != nil {
		err = storeError{err}
	}
	return n, err
}

// storePack validates and indexes a pack, then renames both files into place. The index is renamed
// last, because readers ignore a pack without an index.
func storePack(ctx context.Context, file *os.File, packs string, limits Limits) error {
	empty, err := checkPackSizes(ctx, file, limits)
	if err != nil || empty {
		return err
	}
	index, checksum, err := indexPack(ctx, file, limits.Commits)
	if err != nil {
		return err
	}
	// Windows cannot rename an open file.
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return storeError{err}
	}
	base := filepath.Join(packs, "pack-"+checksum.String())
	temp, err := os.CreateTemp(packs, incomingPattern)
	if err != nil {
		return storeError{err}
	}
	defer os.Remove(temp.Name())
	_, err = idxfile.NewEncoder(temp).Encode(index)
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return storeError{err}
	}
	if err := os.Rename(file.Name(), base+".pack"); err != nil {
		return storeError{err}
	}
	if err := os.Rename(temp.Name(), base+".idx"); err != nil {
		return storeError{err}
	}
	return syncDirectory(packs)
}

func syncDirectory(path string) error {
	if runtime.GOOS == "windows" { // cannot sync a directory; mirrors there are temporary
		return nil
	}
	d, err := os.Open(path)
	if err != nil {
		return storeError{err}
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return storeError{err}
	}
	return nil
}

// checkPackSizes checks the uncompressed object sizes against the limits, without holding objects
// in memory. A small pack can expand to a huge size.
func checkPackSizes(ctx context.Context, file *os.File, limits Limits) (empty bool, err error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return false, storeError{err}
	}
	scanner := packfile.NewScanner(file)
	_, count, err := scanner.Header()
	if err != nil {
		return false, badPack(err)
	}
	var total int64
	for range count {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		header, err := scanner.NextObjectHeader()
		if err != nil {
			return false, badPack(err)
		}
		size := &sizeReader{size: header.Length, delta: header.Type.IsDelta()}
		if size.size > limits.Bytes {
			return false, fmt.Errorf("%w: an object of %d bytes, more than %d", ErrTooLarge, size.size, limits.Bytes)
		}
		if _, _, err := scanner.NextObject(size); err != nil {
			return false, badPack(err)
		}
		if size.size < 0 || size.size > limits.Bytes {
			return false, fmt.Errorf("%w: an object of more than %d bytes", ErrTooLarge, limits.Bytes)
		}
		if total += size.size; total/maxInflation > limits.Bytes {
			return false, fmt.Errorf("%w: the uncompressed objects total more than %d bytes", ErrTooLarge, maxInflation*limits.Bytes)
		}
	}
	return count == 0, nil
}

// sizeReader is an io.Writer that determines an object's size from its content. For a delta, the
// size of the result is the second varint in the content.
type sizeReader struct {
	size  int64
	delta bool
	start []byte
}

func (s *sizeReader) Write(p []byte) (int, error) {
	const twoNumbers = 20
	if s.delta && len(s.start) < twoNumbers {
		s.start = append(s.start, p[:min(len(p), twoNumbers-len(s.start))]...)
		if _, n := binary.Uvarint(s.start); n > 0 {
			if size, m := binary.Uvarint(s.start[n:]); m > 0 {
				s.size = max(s.size, int64(size)) //nolint:gosec // an overflow gives a negative size, which is rejected
				if int64(size) < 0 {              //nolint:gosec // as above
					s.size = -1
				}
			}
		}
	}
	return len(p), nil
}

// indexPack parses the whole pack, resolves its deltas and verifies its checksum. It returns the
// index and the checksum.
func indexPack(ctx context.Context, file *os.File, maxCommits int) (*idxfile.MemoryIndex, plumbing.Hash, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, plumbing.ZeroHash, storeError{err}
	}
	var writer idxfile.Writer
	parser, err := packfile.NewParser(packfile.NewScanner(file), &writer, &commitCounter{ended: ctx.Err, most: maxCommits})
	if err != nil {
		return nil, plumbing.ZeroHash, badPack(err)
	}
	checksum, err := parser.Parse()
	if errors.Is(err, ErrTooLarge) || ctx.Err() != nil {
		return nil, plumbing.ZeroHash, err
	}
	if err != nil {
		return nil, plumbing.ZeroHash, badPack(err)
	}
	index, err := writer.Index()
	if err != nil {
		return nil, plumbing.ZeroHash, badPack(err)
	}
	return index, checksum, nil
}

// commitCounter aborts parsing if a pack has too many commits or the context is canceled. Commits
// must be counted during parsing, because the type of a delta is unknown until it is resolved.
type commitCounter struct {
	ended      func() error
	seen, most int
}

var _ packfile.Observer = (*commitCounter)(nil)

func (c *commitCounter) OnInflatedObjectHeader(kind plumbing.ObjectType, _, _ int64) error {
	if kind == plumbing.CommitObject {
		c.seen++
	}
	if c.seen > c.most {
		return fmt.Errorf("%w: the fetch has more than %d commits", ErrTooLarge, c.most)
	}
	return c.ended()
}

func (c *commitCounter) OnHeader(uint32) error        { return nil }
func (c *commitCounter) OnFooter(plumbing.Hash) error { return nil }
func (c *commitCounter) OnInflatedObjectContent(plumbing.Hash, int64, uint32, []byte) error {
	return nil
}

// badPack wraps an error that an invalid pack from the server caused.
func badPack(err error) error {
	return fmt.Errorf("%w: the server sent an invalid pack: %w", ErrUnreachable, err)
}
