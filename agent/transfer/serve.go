package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/xattr"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Serve handles one pass over the files of a directory: it lists the files, then sends the blocks
// that the other node requests. The caller has read the first message, and must end the stream when
// Serve returns. Serve returns nil once the other node has no more requests.
//
// The parameter final marks the last pass, for which the volume's writers have been stopped. In
// that pass, Serve returns ErrStalled if the other node stops responding, so that the writers can
// start again.
func Serve(ctx context.Context, directory string, final bool, stream Answers) error {
	if !final {
		return serve(directory, final, stream)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done := make(chan error, 1)
	go func() { // a goroutine, because a blocked stream call returns only when the stream ends
		done <- serve(directory, final, watchedAnswers{stream, newWatchdog(serveTimeout, cancel)})
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func serve(directory string, final bool, stream Answers) error {
	t, err := openTree(directory)
	if err != nil {
		return fmt.Errorf("open the volume: %w", err)
	}
	defer t.close()
	if err := sendList(t, final, stream); err != nil {
		return err
	}
	s := &server{tree: t, stream: stream, keptAlive: time.Now()}
	defer s.closeFile()
	for {
		request, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := s.handleRequest(request.GetWant()); err != nil {
			return err
		}
	}
}

// sendList sends the list of all files.
//
// The next pass skips a file whose timestamps are unchanged, unless it was modified during this
// pass. For memory-mapped files, the kernel updates the timestamps only on the first write after a
// page was flushed. sendList therefore flushes the file system first if writers are still running.
func sendList(t *tree, final bool, stream Answers) error {
	began := time.Now().UnixNano()
	if !final {
		if err := unix.Syncfs(int(t.root.Fd())); err != nil {
			return fmt.Errorf("flush the volume to disk: %w", err)
		}
	}
	var stat unix.Statfs_t
	if unix.Fstatfs(int(t.root.Fd()), &stat) == nil && stat.Type == unix.TMPFS_MAGIC {
		began = 0 // tmpfs does not timestamp writes through mmap, so no file may be skipped
	}
	batch := &jacov1.CopyResponse{}
	err := t.walk(func(e *jacov1.CopyEntry) error {
		batch.Entries = append(batch.Entries, e)
		if len(batch.Entries) < listBatch {
			return nil
		}
		err := stream.Send(batch)
		batch = &jacov1.CopyResponse{}
		return err
	})
	if err == nil && len(batch.GetEntries()) > 0 {
		err = stream.Send(batch)
	}
	if err != nil {
		return fmt.Errorf("list the volume: %w", err)
	}
	return stream.Send(&jacov1.CopyResponse{Listed: &jacov1.CopyListed{Began: began}})
}

// server holds the state of one pass on the source node. It has one current file, which may be
// requested in several parts.
type server struct {
	tree      *tree
	stream    Answers
	keptAlive time.Time // when the last keepalive block was sent; see compare

	path   string
	entry  *jacov1.CopyEntry // nil if there is no current file, or if it has disappeared
	blocks *blockReader      // nil unless the current file is regular
	next   uint64            // index of the next block that the receiver must request
}

func (s *server) closeFile() {
	if s.blocks != nil {
		s.blocks.file.Close()
	}
	s.entry, s.blocks, s.next = nil, nil, 0
}

// handleRequest handles one request for part of a file, and sends the blocks that differ. After the
// file's last request, it also sends the remaining blocks and the metadata.
func (s *server) handleRequest(want *jacov1.CopyWant) error {
	hashes := want.GetHashes()
	name := string(want.GetPath())
	if want == nil || !isLocal(name) || len(hashes)%hashSize != 0 || len(hashes) > wantBlocks*hashSize ||
		want.GetFirst() != s.next || s.next > 0 && name != s.path {
		return fmt.Errorf("%w: request with %d hashes from block %d of %q", ErrMalformed, len(hashes)/hashSize, want.GetFirst(), name)
	}
	if want.GetFirst() == 0 {
		if err := s.open(name); err != nil {
			return err
		}
	}
	if err := s.compare(hashes); err != nil {
		return err
	}
	if !want.GetEnd() {
		return nil
	}
	for more := true; more; {
		var err error
		if more, err = s.sendNextBlock(); err != nil {
			return err
		}
	}
	return s.sendMetadata()
}

// compare sends the blocks whose hashes differ from the other node's. It uses every processor,
// because the service is stopped during the last pass. Once per keepAliveInterval it also sends an
// identical block, so that a large file without changes does not look like a stalled stream.
func (s *server) compare(hashes []byte) error {
	first, n := s.next, len(hashes)/hashSize
	s.next += uint64(n) //nolint:gosec // bounded by wantBlocks
	if s.blocks == nil || n == 0 {
		return nil
	}
	keepAlive := time.Since(s.keptAlive) >= keepAliveInterval
	if keepAlive {
		s.keptAlive = time.Now()
	}
	differ := make([]*jacov1.CopyBlock, n)
	workers := min(runtime.NumCPU(), n)
	var group errgroup.Group
	for w := range workers {
		group.Go(func() error {
			b := newBlockReader(s.blocks.file)
			for i := n * w / workers; i < n*(w+1)/workers; i++ {
				offset := (int64(first) + int64(i)) * blockSize //nolint:gosec // block indexes count up from 0
				block, hole, err := b.readBlock(offset, s.entry.GetSize())
				if err != nil {
					return fmt.Errorf("read %q: %w", s.path, err)
				}
				if len(block) > 0 && (keepAlive && i == 0 || hashOf(block) != [hashSize]byte(hashes[i*hashSize:])) {
					differ[i] = newBlock(offset, bytes.Clone(block), hole)
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, b := range differ {
		if b == nil {
			continue
		}
		if err := s.stream.Send(&jacov1.CopyResponse{Block: b}); err != nil {
			return err
		}
	}
	return nil
}

func newBlock(offset int64, data []byte, hole bool) *jacov1.CopyBlock {
	if hole || isZero(data) {
		return &jacov1.CopyBlock{Offset: offset, Zeros: int64(len(data)), Hole: hole}
	}
	return &jacov1.CopyBlock{Offset: offset, Data: data}
}

// open makes the named file the current file. If the file no longer exists, there is no current
// file.
func (s *server) open(name string) error {
	s.closeFile()
	s.path = name
	entry, err := s.tree.stat(name)
	if err == nil && kindOf(entry) == unix.S_IFREG {
		var file *os.File
		if file, err = s.tree.openRegular(name); err == nil {
			s.blocks = newBlockReader(file)
		}
	}
	if isGone(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %q: %w", name, err)
	}
	s.entry = entry
	return nil
}

// isGone reports whether err means that a file was removed or replaced by another type of file.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ENXIO)
}

// sendNextBlock sends the next block of the current file, and reports whether more may follow.
func (s *server) sendNextBlock() (bool, error) {
	offset := int64(s.next) * blockSize //nolint:gosec // block indexes count up from 0
	s.next++
	if s.blocks == nil {
		return false, nil
	}
	block, hole, err := s.blocks.readBlock(offset, s.entry.GetSize())
	if err != nil {
		return false, fmt.Errorf("read %q: %w", s.path, err)
	}
	if len(block) == 0 {
		return false, nil
	}
	return true, s.stream.Send(&jacov1.CopyResponse{Block: newBlock(offset, block, hole)})
}

// sendMetadata sends the current file's metadata, as it was when the file was opened, and its
// extended attributes.
func (s *server) sendMetadata() error {
	out := &jacov1.CopyEnd{Entry: s.entry}
	if s.entry != nil && kindOf(s.entry) != unix.S_IFLNK {
		var err error
		if out.Attributes, err = s.attributes(); isGone(err) {
			out.Entry = nil
		} else if err != nil {
			return fmt.Errorf("read the attributes of %q: %w", s.path, err)
		}
	}
	s.closeFile()
	return s.stream.Send(&jacov1.CopyResponse{End: out})
}

// attributes reads the extended attributes of the current file.
func (s *server) attributes() ([]*jacov1.CopyAttribute, error) {
	directory, base, err := s.tree.parent(s.path)
	if err != nil {
		return nil, err
	}
	file, err := openAt(directory, base, unix.O_PATH)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	found, err := xattr.Read(xattr.Path(int(file.Fd())))
	var attributes []*jacov1.CopyAttribute
	for name, value := range found {
		attributes = append(attributes, &jacov1.CopyAttribute{Name: name, Value: value})
	}
	return attributes, err
}
