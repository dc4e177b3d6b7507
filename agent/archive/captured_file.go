package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	kopiafs "github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/snapshot/snapshotfs"
	"golang.org/x/sys/unix"
)

const (
	// capturedBlockSize is the unit in which Draft.Capture compares a file with the draft.
	capturedBlockSize = 64 << 10
	// A draft records the hashes of the files that are larger than a block, and have changed within activeWindow.
	// Capture copies all of any other file that has changed.
	activeWindow = time.Hour
)

// capturedBlock is a part of a captured file. Only a file's last block is shorter than capturedBlockSize.
type capturedBlock struct {
	Hash      uint64 `json:"h"`
	IsInDraft bool   `json:"d,omitzero"`
	At        int64  `json:"a,omitzero"` // the offset in the spool, unless the block is in the draft
}

// hashRecorder collects draftState.Hashes while a draft is uploaded.
type hashRecorder struct {
	changedFrom time.Time // older files are not recorded

	mu     sync.Mutex // guards the field below
	hashes map[string][]uint64
}

// observe returns a reader of a file's content that records the hashes of its full blocks. The receiver may be nil.
func (h *hashRecorder) observe(f file, content io.Reader) io.Reader {
	if h == nil || f.Length <= capturedBlockSize || time.Unix(0, f.Changed).Before(h.changedFrom) {
		return content
	}
	name := encodeName(f.path)
	digest := xxhash.New()
	missing := capturedBlockSize
	return readerFunc(func(p []byte) (int, error) {
		n, err := content.Read(p[:min(len(p), missing)])
		_, _ = digest.Write(p[:n]) // never fails
		if missing -= n; missing == 0 {
			h.mu.Lock()
			h.hashes[name] = append(h.hashes[name], digest.Sum64())
			h.mu.Unlock()
			digest.Reset()
			missing = capturedBlockSize
		}
		return n, err
	})
}

// errChangedSinceCapture must not wrap fs.ErrNotExist, or the save would omit the file.
var errChangedSinceCapture = errors.New("the file was moved before the containers were paused, " +
	"and has changed since; the next backup saves it")

// openCaptured returns the content that a file had during Draft.Capture.
func openCaptured(ctx context.Context, f file) (kopiafs.Reader, error) {
	live, err := f.tree.openLive(f.path)
	if f.Blocks != nil {
		blocks := &capturedReader{file: f, live: live, buffer: make([]byte, min(f.Length, capturedBlockSize))}
		return entryReader{readerFunc(func(p []byte) (int, error) { return blocks.read(ctx, p) }), f, blocks.close}, nil
	}
	// The file is unchanged, but kopia has not found it in the draft, as when its directory was renamed.
	if err != nil {
		return nil, errChangedSinceCapture
	}
	content := readerFunc(func(p []byte) (int, error) {
		n, err := live.Read(p)
		var stat unix.Stat_t
		if unix.Fstat(int(live.Fd()), &stat) != nil || stat.Ctim.Nano() != f.Changed {
			return 0, errChangedSinceCapture
		}
		return n, err
	})
	return entryReader{content, f, live.Close}, nil
}

// capturedReader assembles a captured file. It takes a block that is missing from the spool from the live file if that
// still has the same hash, and otherwise downloads it from the draft.
type capturedReader struct {
	file   file
	live   *os.File       // nil if the file is gone
	stored kopiafs.Reader // the file in the draft; opened on demand
	buffer []byte
	unread []byte // the rest of the current block
	next   int    // the index of the next block
}

func (r *capturedReader) read(ctx context.Context, p []byte) (int, error) {
	if len(r.unread) == 0 {
		if r.next == len(r.file.Blocks) {
			return 0, io.EOF
		}
		offset := int64(r.next) * capturedBlockSize
		r.unread = r.buffer[:min(capturedBlockSize, r.file.Length-offset)]
		if err := r.load(ctx, r.file.Blocks[r.next], offset, r.unread); err != nil {
			// A wrapped io.EOF or ENOENT would be taken for the end of the file, or for its deletion.
			return 0, fmt.Errorf("read the captured block at byte %d: %s", offset, err.Error())
		}
		r.next++
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *capturedReader) load(ctx context.Context, b capturedBlock, offset int64, data []byte) error {
	if !b.IsInDraft {
		_, err := r.file.tree.spool.ReadAt(data, b.At)
		return err
	}
	if _, err := r.live.ReadAt(data, offset); err == nil && xxhash.Sum64(data) == b.Hash {
		return nil
	}
	if err := r.openStored(ctx); err != nil {
		return err
	}
	if _, err := r.stored.Seek(offset, io.SeekStart); err != nil {
		return err
	}
	if _, err := io.ReadFull(r.stored, data); err != nil || xxhash.Sum64(data) == b.Hash {
		return err
	}
	return errors.New("the draft has different content")
}

func (r *capturedReader) openStored(ctx context.Context) error {
	if r.stored != nil {
		return nil
	}
	var names []string
	for name := range strings.SplitSeq(r.file.path, "/") {
		names = append(names, encodeName(name))
	}
	entry, err := snapshotfs.GetNestedEntry(ctx, r.file.tree.draft, names)
	if err != nil {
		return err
	}
	stored, isFile := entry.(kopiafs.File)
	if !isFile {
		return errors.New("the draft has no such file")
	}
	r.stored, err = stored.Open(ctx)
	return err
}

func (r *capturedReader) close() error {
	r.live.Close() // accepts nil
	if r.stored == nil {
		return nil
	}
	return r.stored.Close()
}
