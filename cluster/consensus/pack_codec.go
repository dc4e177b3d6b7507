package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"
)

// A pack holds consecutive log entries. All numbers are unsigned varints.
//
//	pack  = dictionary-term dictionary-index zstd(first-index entry...)
//	entry = term type appended-at data-length data extensions-length extensions
//
// The dictionary is the data of a configuration entry. Its term and index are 0 if there is none. The
// time appended-at is in Unix nanoseconds, or 0 for the zero time.

// maxUnpackedBytes limits the size of a pack's content. Larger appends are not packed.
const maxUnpackedBytes = 32 << 20

// dictionaryID is the zstd ID of every dictionary. The pack's header tells dictionaries apart.
const dictionaryID = 1

var errMalformedPack = errors.New("the pack is malformed")

// packedSize returns an upper bound on the size of entries in a pack, before compression.
func packedSize(entries []*raft.Log) (size int) {
	for _, e := range entries {
		size += len(e.Data) + len(e.Extensions) + 6*binary.MaxVarintLen64
	}
	return size
}

// packEncoder encodes packs. The zero value is ready to use. It is not safe for concurrent use.
type packEncoder struct {
	plain *zstd.Encoder // for packs without a dictionary; created at its first use
}

// encode returns the pack for a list of entries, which must not be empty. The dictionary may be nil.
func (c *packEncoder) encode(entries []*raft.Log, dictionary *raft.Log) ([]byte, error) {
	encoder, err := c.encoderFor(dictionary)
	if err != nil {
		return nil, fmt.Errorf("create an encoder: %w", err)
	}
	body := binary.AppendUvarint(make([]byte, 0, packedSize(entries)), entries[0].Index)
	for _, e := range entries {
		var at uint64
		if !e.AppendedAt.IsZero() {
			at = uint64(e.AppendedAt.UnixNano())
		}
		for _, number := range []uint64{e.Term, uint64(e.Type), at} {
			body = binary.AppendUvarint(body, number)
		}
		for _, field := range [][]byte{e.Data, e.Extensions} {
			body = append(binary.AppendUvarint(body, uint64(len(field))), field...)
		}
	}
	base := positionOf(dictionary)
	return encoder.EncodeAll(body, binary.AppendUvarint(binary.AppendUvarint(nil, base.term), base.index)), nil
}

func (c *packEncoder) encoderFor(dictionary *raft.Log) (encoder *zstd.Encoder, err error) {
	options := []zstd.EOption{zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true), zstd.WithWindowSize(1 << 20)}
	if dictionary != nil {
		return zstd.NewWriter(nil, append(options, zstd.WithEncoderDictRaw(dictionaryID, dictionary.Data))...)
	}
	if c.plain == nil {
		c.plain, err = zstd.NewWriter(nil, options...)
	}
	return c.plain, err
}

// decodePack returns the entries of a pack, of which there is at least one. The dictionary may be nil.
func decodePack(pack []byte, dictionary *raft.Log) ([]*raft.Log, error) {
	header := packReader{rest: pack}
	options := []zstd.DOption{zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxUnpackedBytes)}
	switch base := (logPosition{header.number(), header.number()}); {
	case header.short:
		return nil, errMalformedPack
	case base == logPosition{}:
	case base == positionOf(dictionary):
		options = append(options, zstd.WithDecoderDictRaw(dictionaryID, dictionary.Data))
	default:
		return nil, fmt.Errorf("its dictionary is entry %d, which is not the last configuration that arrived", base.index)
	}
	decoder, err := zstd.NewReader(nil, options...)
	if err != nil {
		return nil, fmt.Errorf("create a decoder: %w", err)
	}
	defer decoder.Close()
	body, err := decoder.DecodeAll(header.rest, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformedPack, err)
	}
	r := packReader{rest: body}
	var entries []*raft.Log
	for index := r.number(); len(r.rest) > 0 && !r.short && len(entries) < maxPackEntries; index++ {
		e := &raft.Log{Index: index, Term: r.number(), Type: raft.LogType(r.number())}
		if at := r.number(); at != 0 {
			e.AppendedAt = time.Unix(0, int64(at))
		}
		e.Data, e.Extensions = r.bytes(), r.bytes()
		entries = append(entries, e)
	}
	if r.short || len(r.rest) > 0 || len(entries) == 0 || entries[0].Index == 0 {
		return nil, errMalformedPack
	}
	return entries, nil
}

// maxPackEntries is the highest value that raft allows for MaxAppendEntries.
const maxPackEntries = 1024

// packReader consumes the fields of a pack.
type packReader struct {
	rest  []byte
	short bool // a read has failed
}

func (r *packReader) number() uint64 {
	value, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.short = true
		return 0
	}
	r.rest = r.rest[n:]
	return value
}

func (r *packReader) bytes() (field []byte) {
	switch n := r.number(); {
	case n > uint64(len(r.rest)):
		r.short = true
	case n > 0:
		field, r.rest = r.rest[:n:n], r.rest[n:]
	}
	return field
}
