package consensus

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/hashicorp/raft"
)

// The leader sends every entry to every node, so its uplink limits the size of a cluster. It therefore
// compresses the appends to non-voters, which are all but a few nodes of a large cluster. Appends to
// voters stay as they are, so compression never delays a commit.
//
// A configuration entry lists all members, and each join adds one. Sending those entries in full would
// cost the cube of the number of nodes. The last configuration entry that the follower received
// therefore serves as the dictionary for compressing the next one.

// packedMarker is the PrevLogEntry of a packed append. No log has that index, so raft rejects a packed
// append that the follower could not unpack. The leader then repeats the append without packing it.
const packedMarker = math.MaxUint64

const (
	// minPackBytes is the size of the smallest append that is worth compressing.
	minPackBytes = 400
	// maxPackCache limits the memory for recent packs, in bytes.
	maxPackCache = 2 << 20
)

// packer packs the leader's appends. The zero value is ready to use.
type packer struct {
	mu        sync.Mutex // guards the fields below
	followers map[raft.ServerID]packFollower
	newest    *raft.Log // the newest configuration entry, which the followers share to save memory
	// Most followers get the same entries, so each pack is compressed once.
	cache      map[packKey][]byte
	cacheBytes int
	encoder    packEncoder
}

// packFollower is what the leader knows about a follower's ability to unpack.
type packFollower struct {
	dictionary *raft.Log // the last configuration entry that the follower was sent, or nil
	refused    bool      // the last append was rejected, possibly because it was packed
}

// packKey identifies the content of a pack. In raft, an index and a term identify an entry and all
// entries before it.
type packKey struct {
	first            uint64
	last, dictionary logPosition
}

// pack returns the request to send to a follower in place of args, which may be args itself. The one
// entry of a packed append has the index and term of the last entry, because raft reads the
// follower's progress from the request that was sent.
func (p *packer) pack(follower raft.ServerID, args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if size := packedSize(args.Entries); size < minPackBytes || size > maxUnpackedBytes {
		return args
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	dictionary := p.followers[follower].dictionary
	if p.followers[follower].refused {
		return args
	}
	if lastConfiguration(args.Entries) == nil {
		dictionary = nil
	}
	last := args.Entries[len(args.Entries)-1]
	key := packKey{first: args.Entries[0].Index, last: positionOf(last), dictionary: positionOf(dictionary)}
	data, found := p.cache[key]
	if !found {
		var err error
		if data, err = p.encoder.encode(args.Entries, dictionary); err != nil {
			return args // packing is optional
		}
		if p.cache == nil || p.cacheBytes > maxPackCache {
			p.cache, p.cacheBytes = map[packKey][]byte{}, 0
		}
		p.cache[key] = data
		p.cacheBytes += cap(data)
	}
	packed := *args
	packed.PrevLogEntry = packedMarker
	packed.Entries = []*raft.Log{{Index: last.Index, Term: last.Term, Type: raft.LogNoop, Data: data}}
	return &packed
}

// sent records that a follower has accepted the entries, or that they are on their way in a pipeline.
func (p *packer) sent(follower raft.ServerID, entries []*raft.Log) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := lastConfiguration(entries)
	switch {
	case last == nil:
		last = p.followers[follower].dictionary
	case positionOf(last) == positionOf(p.newest):
		last = p.newest
	case last.Index >= positionOf(p.newest).index:
		p.newest = last
	}
	p.setLocked(follower, packFollower{dictionary: last})
}

// failed records that an append has failed, so the follower's dictionary is unknown. If refused is true,
// the next append is not packed.
func (p *packer) failed(follower raft.ServerID, refused bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setLocked(follower, packFollower{refused: refused})
}

func (p *packer) setLocked(follower raft.ServerID, state packFollower) {
	if p.followers == nil {
		p.followers = map[raft.ServerID]packFollower{}
	}
	p.followers[follower] = state
}

// unpacker unpacks the appends that a follower receives. It is not safe for concurrent use.
type unpacker struct {
	dictionary *raft.Log // the last configuration entry that arrived, or nil
}

// unpack turns a packed append into a plain one. It must see plain appends too. After an error, args is
// unchanged.
func (u *unpacker) unpack(args *raft.AppendEntriesRequest) error {
	if args.PrevLogEntry == packedMarker {
		if len(args.Entries) != 1 {
			return errors.New("unpack an append: it does not have exactly one entry")
		}
		entries, err := decodePack(args.Entries[0].Data, u.dictionary)
		if err != nil {
			return fmt.Errorf("unpack an append: %w", err)
		}
		args.PrevLogEntry, args.Entries = entries[0].Index-1, entries
	}
	if last := lastConfiguration(args.Entries); last != nil {
		u.dictionary = last
	}
	return nil
}

// lastConfiguration returns the last configuration entry of a list, or nil.
func lastConfiguration(entries []*raft.Log) (last *raft.Log) {
	for _, e := range entries {
		if e != nil && e.Type == raft.LogConfiguration {
			last = e
		}
	}
	return last
}

// positionOf returns the position of an entry, or zero for nil.
func positionOf(e *raft.Log) logPosition {
	if e == nil {
		return logPosition{}
	}
	return logPosition{e.Term, e.Index}
}

// packingPipeline packs the appends of a pipeline.
type packingPipeline struct {
	raft.AppendPipeline
	gate     *gate
	follower raft.ServerID
}

// AppendEntries implements raft.AppendPipeline.
func (p packingPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	packed := p.gate.pack(p.follower, args)
	p.gate.packer.sent(p.follower, args.Entries)
	return p.AppendPipeline.AppendEntries(packed, resp)
}

// Close implements raft.AppendPipeline. Raft closes a pipeline after a rejection or an error.
func (p packingPipeline) Close() error {
	p.gate.packer.failed(p.follower, false)
	return p.AppendPipeline.Close()
}
