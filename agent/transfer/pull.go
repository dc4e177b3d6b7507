package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/wait"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Memory carries state from one pass to the next, so that files that have not changed are skipped.
// The zero value is ready for a first pass.
type Memory struct {
	files map[string]*jacov1.CopyEntry
	// hashes holds the block hashes of this node's copies of large files.
	hashes map[string][]byte
	stalls int // passes that ended with ErrStalled
}

const (
	// Block hashes are kept between passes for files of at least largeFile bytes. maxHashes limits
	// their total size, and covers 256 GiB of data.
	largeFile = 1 << 20
	maxHashes = 64 << 20
)

// requestedFile is a file that has been requested from the source.
type requestedFile struct {
	*jacov1.CopyEntry
	mu     sync.Mutex // guards the field below
	hashes []byte     // hashes of the blocks that this node already has
}

// Of identifies the volume to copy.
type Of struct {
	Volume     string // the volume's name in the engine
	Generation uint64 // the generation in the volume's record
	Last       bool   // final pass: the volume has no more writers
}

// Pass holds the statistics of one pass.
type Pass struct {
	Size     int64 // disk usage of the volume's files, in bytes
	Received int64 // bytes of changed data that were received
}

// Pull runs one pass of a volume copy into a directory, which no other program may use. The
// callback open starts the stream to the source node, and that stream must end when its context is
// done. The callback progress receives the finished and the total number of bytes. Pull returns
// early if the stream breaks or stalls (ErrStalled), or if ctx is done.
//
// After a failed pass the directory is incomplete, and the next pass continues from that state.
func Pull(ctx context.Context, directory string, of Of, open func(context.Context) (Requests, error), memory *Memory,
	progress func(done, all int64)) (Pass, error) {
	t, err := openTree(directory)
	if err != nil {
		return Pass{}, fmt.Errorf("open the copy: %w", err)
	}
	defer t.close()
	root, err := os.OpenRoot(directory)
	if err != nil {
		return Pass{}, fmt.Errorf("open the copy: %w", err)
	}
	defer func() { _ = root.Close() }() // closing a directory cannot lose data
	watched, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := wait.Backoff{Min: pullTimeout, Max: maxPullTimeout}.Delay(memory.stalls)
	dog := newWatchdog(timeout+firstResponseDelay, cancel)
	explain := func(err error) error {
		switch cause := context.Cause(watched); {
		case errors.Is(cause, ErrStalled):
			memory.stalls++
			return cause
		case errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT):
			return fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		return err
	}
	group, ctx := errgroup.WithContext(watched)
	dog.enter()
	stream, err := open(ctx)
	dog.leave()
	if err != nil {
		return Pass{}, explain(err)
	}
	p := &puller{
		tree: t, root: root, stream: watchedRequests{stream, dog, timeout}, watchdog: dog, final: of.Last, progress: progress,
		previous: memory.files, files: map[string]*jacov1.CopyEntry{}, local: map[string]*jacov1.CopyEntry{}, requested: make(chan *requestedFile, listBatch),
		previousHashes: memory.hashes, hashes: map[string][]byte{},
	}
	memory.hashes = nil     // a failed pass may change files and invalidate their hashes
	group.Go(func() error { // an error cancels ctx, which ends the stream
		if err := p.prepare(&jacov1.CopyBegin{Volume: of.Volume, Generation: of.Generation, Last: of.Last}); err != nil {
			return err
		}
		group.Go(func() error { return p.requestFiles(ctx) })
		return p.receive()
	})
	if err := group.Wait(); err != nil {
		return Pass{Size: p.size, Received: p.received}, explain(err)
	}
	memory.files, memory.hashes = p.files, p.hashes
	return Pass{Size: p.size, Received: p.received}, nil
}

// puller holds the state of one pass on the receiving node.
type puller struct {
	tree     *tree
	root     *os.Root
	stream   Requests
	watchdog *watchdog
	final    bool
	progress func(done, all int64)

	list   []*jacov1.CopyEntry          // the source's files
	byPath map[string]*jacov1.CopyEntry // the source's files, by path
	local  map[string]*jacov1.CopyEntry // local files that are kept, by path
	began  int64                        // the source's time when it started the listing; see jacov1.CopyListed
	// firstLink maps the source's inode of each hard-linked file to the first listed path with that
	// inode.
	firstLink map[uint64]string
	previous  map[string]*jacov1.CopyEntry // files that the previous pass completed
	files     map[string]*jacov1.CopyEntry // files that this pass completed
	requested chan *requestedFile          // requested files, in the order of the responses
	// These maps hold the block hashes of large files by path. The first is from the previous pass,
	// and the second is collected for the next pass.
	previousHashes, hashes map[string][]byte
	remembered             int // total size in bytes of the hashes collected for the next pass

	size, finished, received int64
	unchecked                int64 // bytes written since the last check of free space
}

// prepare receives the file list, removes local files that are not in it, checks the free space and
// creates the directories.
func (p *puller) prepare(begin *jacov1.CopyBegin) error {
	if err := p.stream.Send(&jacov1.CopyRequest{Begin: begin}); err != nil && !errors.Is(err, io.EOF) {
		return err
	} // after io.EOF, Recv returns the actual error
	if err := p.receiveList(); err != nil {
		return err
	}
	if err := p.prune(); err != nil {
		return fmt.Errorf("remove deleted files: %w", err)
	}
	need := p.size
	for _, e := range p.local {
		need -= e.GetUsed()
	}
	if err := p.checkSpace(need); err != nil {
		return err
	}
	for _, e := range p.list {
		if name := string(e.GetPath()); isDirectory(e) && p.local[name] == nil {
			if err := p.root.Mkdir(name, 0o700); err != nil {
				return err
			}
		}
	}
	return nil
}

// receiveList receives and validates the source's file list.
func (p *puller) receiveList() error {
	p.byPath, p.firstLink = map[string]*jacov1.CopyEntry{}, map[uint64]string{}
	for {
		m, err := p.stream.Recv()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%w: the file list is incomplete", ErrMalformed)
		}
		if err != nil {
			return err
		}
		if len(p.list)+len(m.GetEntries()) > maxFiles {
			return fmt.Errorf("cannot copy a volume with more than %d files", maxFiles)
		}
		for _, e := range m.GetEntries() {
			if err := p.checkEntry(e); err != nil {
				return err
			}
			name := string(e.GetPath())
			p.list, p.byPath[name] = append(p.list, e), e
			if _, known := p.firstLink[e.GetInode()]; !known && isLinked(e) {
				p.firstLink[e.GetInode()] = name
			}
			if !p.isExtraLink(e) {
				p.size += e.GetUsed()
			}
		}
		if m.GetListed() != nil {
			p.began = m.GetListed().GetBegan()
			break
		}
	}
	if len(p.list) == 0 {
		return fmt.Errorf("%w: the file list is empty", ErrMalformed)
	}
	return nil
}

// checkEntry rejects an entry that is not a valid file inside the volume. Each entry must follow
// its parent directory in the list.
func (p *puller) checkEntry(e *jacov1.CopyEntry) error {
	name := string(e.GetPath())
	wrong := !isLocal(name) || p.byPath[name] != nil || e.GetSize() < 0 || e.GetUsed() < 0 || len(e.GetTarget()) > maxPath
	if name == "" {
		wrong = wrong || !isDirectory(e)
	} else if up, _ := path.Split(name); !isDirectory(p.byPath[strings.TrimSuffix(up, "/")]) {
		wrong = true
	}
	switch kindOf(e) {
	case unix.S_IFDIR, unix.S_IFREG, unix.S_IFIFO, unix.S_IFSOCK, unix.S_IFCHR, unix.S_IFBLK:
	case unix.S_IFLNK:
		wrong = wrong || len(e.GetTarget()) == 0
	default:
		wrong = true
	}
	if wrong {
		return fmt.Errorf("%w: invalid entry %q with mode %o and size %d", ErrMalformed, name, e.GetMode(), e.GetSize())
	}
	return nil
}

// isLinked reports whether a file has several hard links.
func isLinked(e *jacov1.CopyEntry) bool { return e.GetLinks() > 1 && !isDirectory(e) }

// isExtraLink reports whether e is a hard link to a file that was listed earlier.
func (p *puller) isExtraLink(e *jacov1.CopyEntry) bool {
	return isLinked(e) && p.firstLink[e.GetInode()] != string(e.GetPath())
}

// prune removes the local files that no longer exist on the source. It also removes files that
// differ from the source's in type, device number or link target.
func (p *puller) prune() error {
	var gone []string
	linked := map[uint64]uint64{} // maps local inodes to the source's inodes
	err := p.tree.walk(func(e *jacov1.CopyEntry) error {
		name := string(e.GetPath())
		its := p.byPath[name]
		keeps := its != nil && kindOf(its) == kindOf(e) && its.GetDevice() == e.GetDevice() && string(its.GetTarget()) == string(e.GetTarget())
		if keeps && isLinked(e) { // keep local hard links only if they are also linked on the source
			inode, known := linked[e.GetInode()]
			if !known {
				linked[e.GetInode()] = its.GetInode()
			}
			keeps = !known || inode == its.GetInode()
		}
		if !keeps {
			gone = append(gone, name)
			return nil
		}
		p.local[name] = e
		return nil
	})
	if err != nil {
		return err
	}
	for _, name := range gone {
		if err := p.root.RemoveAll(name); err != nil {
			return err
		}
	}
	return nil
}

const (
	// A copy leaves 1/reserveDivisor of the disk free for the node's other users.
	reserveDivisor = 50
	// spaceCheckBytes is the number of bytes written between checks of the free space.
	spaceCheckBytes = 64 << 20
)

// checkSpace checks that the disk has room for the given number of additional bytes. If not, the
// error wraps ErrNoSpace.
func (p *puller) checkSpace(need int64) error {
	var s unix.Statfs_t
	if err := unix.Fstatfs(int(p.tree.root.Fd()), &s); err != nil {
		return fmt.Errorf("check the free disk space: %w", err)
	}
	free := int64(s.Bavail)*s.Bsize - int64(s.Blocks)*s.Bsize/reserveDivisor //nolint:gosec // disk sizes fit in int64
	if need > 0 && need > free {
		return fmt.Errorf("%w: %d MiB more are needed, but only %d MiB are free above the node's reserve", ErrNoSpace, need>>20, max(free, 0)>>20)
	}
	return nil
}

// isUnchanged reports whether a file has not changed since the previous pass copied it.
func (p *puller) isUnchanged(e *jacov1.CopyEntry) bool {
	was, here := p.previous[string(e.GetPath())], p.local[string(e.GetPath())]
	return was != nil && here != nil && was.GetInode() == e.GetInode() && was.GetChanged() == e.GetChanged() && was.GetModified() == e.GetModified() &&
		was.GetSize() == e.GetSize() && was.GetMode() == e.GetMode() && was.GetUid() == e.GetUid() && was.GetGid() == e.GetGid()
}

// timestampMargin allows for coarse file timestamps. The next pass may skip a file only if its last
// change was at least this long before the start of the current pass.
const timestampMargin = int64(time.Second)

// remember records that a file was copied, so that the next pass can skip it. A file that may have
// changed while it was read is not recorded.
func (p *puller) remember(e *jacov1.CopyEntry) {
	if e.GetChanged() < p.began-timestampMargin {
		p.files[string(e.GetPath())] = e
	}
}

// requestFiles requests every file that may have changed, and queues each request for the method
// receive.
func (p *puller) requestFiles(ctx context.Context) error {
	defer close(p.requested)
	for _, e := range p.list {
		if p.isExtraLink(e) || p.isUnchanged(e) {
			continue
		}
		q := &requestedFile{CopyEntry: e}
		select {
		case p.requested <- q:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := p.requestFile(ctx, q); err != nil {
			if errors.Is(err, io.EOF) {
				return nil // Recv returns the actual error
			}
			return err
		}
	}
	return p.stream.CloseSend()
}

// requestFile requests one file, with the hashes of the blocks that this node already has.
func (p *puller) requestFile(ctx context.Context, q *requestedFile) error {
	hashes, err := p.hashesOf(ctx, q)
	if err != nil {
		return err
	}
	q.mu.Lock()
	q.hashes = hashes
	q.mu.Unlock()
	first := uint64(0)
	for ; len(hashes) > wantBlocks*hashSize; hashes = hashes[wantBlocks*hashSize:] {
		if err := p.stream.Send(&jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: q.GetPath(), First: first, Hashes: hashes[:wantBlocks*hashSize]}}); err != nil {
			return err
		}
		first += wantBlocks
	}
	return p.stream.Send(&jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: q.GetPath(), First: first, Hashes: hashes, End: true}})
}

// hashesOf returns the block hashes of this node's copy of a file.
func (p *puller) hashesOf(ctx context.Context, q *requestedFile) ([]byte, error) {
	name := string(q.GetPath())
	has := p.local[name]
	if kindOf(q.CopyEntry) != unix.S_IFREG || has == nil || has.GetSize() == 0 {
		return nil, nil
	}
	if known := p.previousHashes[name]; known != nil && int64(len(known)) == hashBytes(has.GetSize()) {
		return known, nil
	}
	file, err := p.root.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var hashes []byte
	b := newBlockReader(file)
	for offset := int64(0); ; offset += blockSize {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		p.watchdog.progress() // not a stall: the source is waiting for these hashes
		block, _, err := b.readBlock(offset, has.GetSize())
		if err != nil {
			return nil, fmt.Errorf("read the copy: %w", err)
		}
		if len(block) == 0 {
			return hashes, nil
		}
		h := hashOf(block)
		hashes = append(hashes, h[:]...)
	}
}

// hashBytes returns the total size of the block hashes for a file of the given size.
func hashBytes(size int64) int64 { return (size + blockSize - 1) / blockSize * hashSize }
