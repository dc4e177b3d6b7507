package archive

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
)

const (
	// blockSize is how much of a pack is fetched at once, for pieces of up to pieceSize.
	blockSize = 4 << 20
	pieceSize = 128 << 10
	// blocksHeld is how many blocks are in memory, beside those that are being read.
	// blocksTidying is for maintenance, which needs memory for other things and reads pack by
	// pack.
	blocksHeld, blocksTidying = 12, 3
	// blocksKnown is for how many blocks the pieces are counted.
	blocksKnown = 256
	// blockWorth is the how manieth piece of a block has all of it fetched.
	blockWorth = 3
)

// blocks reads the packs of a repository for a restore. kopia keeps the content of small
// files together in them, and would fetch it piece by piece: a request to the target for
// every file. What was in one directory is mostly side by side.
type blocks struct {
	most  int        // that are held; 0: blocksHeld
	mu    sync.Mutex // guards the fields below
	known []*block   // the one that was used last is the last one
	spare []*buffer  // of blocks that were let go
	sizes map[blob.ID]int64
}

// block is a part of a pack.
type block struct {
	pack  blob.ID
	index int64
	mu    sync.Mutex // guards the fields below
	asked int
	data  *buffer // nil: not fetched
}

// read writes a piece to output, or returns false when it is to be fetched by itself.
func (b *blocks) read(ctx context.Context, t *target, p piece, output blob.OutputBuffer) (bool, error) {
	index := p.offset / blockSize
	if !p.small() || (p.offset+p.length-1)/blockSize != index {
		return false, nil
	}
	found := b.find(p.pack, index)
	found.mu.Lock()
	defer found.mu.Unlock()
	found.asked++
	if found.asked < blockWorth {
		return false, nil
	}
	if found.data == nil {
		size, err := b.size(ctx, t, p.pack)
		if err != nil || p.offset+p.length > size {
			return false, err // of a pack that was cut short: to fetch the piece will fail
		}
		data := b.buffer()
		begin := index * blockSize
		if err := t.fetch(ctx, piece{p.pack, begin, min(blockSize, size-begin)}, data); err != nil {
			return false, err
		}
		found.data = data
	}
	begin := p.offset % blockSize
	output.Reset()
	_, err := output.Write(found.data.Bytes()[begin : begin+p.length])
	return true, err
}

// size is that of a pack, which never changes.
func (b *blocks) size(ctx context.Context, t *target, pack blob.ID) (int64, error) {
	b.mu.Lock()
	size, known := b.sizes[pack]
	b.mu.Unlock()
	if known {
		return size, nil
	}
	metadata, err := t.GetMetadata(ctx, pack)
	if err != nil {
		return 0, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sizes == nil {
		b.sizes = map[blob.ID]int64{}
	}
	b.sizes[pack] = metadata.Length
	return metadata.Length, nil
}

// buffer returns one with room for a block.
func (b *blocks) buffer() *buffer {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := len(b.spare); n > 0 {
		spare := b.spare[n-1]
		b.spare = b.spare[:n-1]
		return spare
	}
	made := &buffer{}
	made.Grow(blockSize)
	return made
}

// find returns a block, and lets go of those that were not used for the longest time.
func (b *blocks) find(pack blob.ID, index int64) *block {
	b.mu.Lock()
	defer b.mu.Unlock()
	found := &block{pack: pack, index: index}
	if i := slices.IndexFunc(b.known, func(known *block) bool { return known.pack == pack && known.index == index }); i >= 0 {
		found = b.known[i]
		b.known = slices.Delete(b.known, i, i+1)
	}
	b.known = append(b.known, found)
	held := 0
	for _, known := range slices.Backward(b.known) {
		if !known.mu.TryLock() { // it is being read
			continue
		}
		if known.data != nil {
			held++
		}
		if held > cmp.Or(b.most, blocksHeld) && known.data != nil {
			b.spare = append(b.spare, known.data)
			known.data, known.asked = nil, 0
		}
		known.mu.Unlock()
	}
	if len(b.known) > blocksKnown && b.known[0].data == nil {
		b.known = slices.Delete(b.known, 0, 1)
	}
	return found
}

// piece is a part of a blob.
type piece struct {
	pack           blob.ID
	offset, length int64
}

// small reports whether it is worth to fetch what is beside the piece too.
func (p piece) small() bool {
	pack := strings.HasPrefix(string(p.pack), string(content.PackBlobIDPrefixRegular)) ||
		strings.HasPrefix(string(p.pack), string(content.PackBlobIDPrefixSpecial))
	return pack && p.length > 0 && p.length <= pieceSize
}

// buffer takes a piece.
type buffer struct{ bytes.Buffer }

func (b *buffer) Length() int { return b.Len() }

var _ blob.OutputBuffer = (*buffer)(nil)

// GetBlob implements blob.Storage.
func (t *target) GetBlob(ctx context.Context, id blob.ID, offset, length int64, output blob.OutputBuffer) error {
	p := piece{id, offset, length}
	if p.small() {
		t.read.Add(length)
	}
	if done, err := t.blocks.read(ctx, t, p, output); done || err != nil {
		return err
	}
	return t.fetch(ctx, p, output)
}
