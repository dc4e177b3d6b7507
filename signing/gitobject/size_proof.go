package gitobject

import (
	"crypto/sha1" //nolint:gosec // git's object ids are SHA-1
	"encoding"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// A blob over MaxBlobSize does not fit into the raft log, but every node must reach the same verdict
// on a commit that contains it, without trusting the leader. The leader therefore sends a size
// proof: the state of SHA-1 after it has consumed the blob, before the final padding. The padding
// contains the length of the input, so finishing the hash yields the blob's id only for the true
// size. A proof for a smaller blob would require a preimage of SHA-1's compression function.
//
// A proof consists of the blob's size (8 bytes, big-endian), SHA-1's five state words, and the
// input after the last complete block. Proofs are stored: never change the encoding.

// MaxBlobSize is the size in bytes of the largest file whose content a node reads. It affects
// verdicts, so it must never change.
const MaxBlobSize = 16 << 20

// ErrOversized is returned by ReadObject for a blob that the source replaced with a size proof.
// Unlike ErrNotFound, it is a verified fact about the blob, and is the same on every node.
var ErrOversized = errors.New("the file is larger than 16 MiB")

const (
	// maxProvedSize keeps the length in bits from overflowing. An overflow would give a small blob a
	// second, huge size.
	maxProvedSize = 1 << 56

	sizeFieldBytes = 8
	// sha1StateMagic starts a marshaled crypto/sha1 hash. The state words, a buffer of one block and
	// the input length follow.
	sha1StateMagic = "sha\x01"
)

// NewSizeProof reads a blob of the given size, which must exceed MaxBlobSize, and returns an object
// of type SizeProofObject that has the blob's id. It does not keep the content in memory.
func NewSizeProof(content io.Reader, size int64) (Object, error) {
	if size <= MaxBlobSize || size > maxProvedSize {
		return Object{}, fmt.Errorf("a blob of %d bytes cannot have a size proof", size)
	}
	digest, header := sha1.New(), blobHeader(size) //nolint:gosec // see the import
	digest.Write(header)
	if _, err := io.CopyN(digest, content, size); err != nil {
		return Object{}, fmt.Errorf("read a blob of %d bytes: %w", size, err)
	}
	state, err := digest.(encoding.BinaryMarshaler).MarshalBinary()
	if err != nil {
		return Object{}, fmt.Errorf("save the SHA-1 state: %w", err)
	}
	buffered := (int64(len(header)) + size) % sha1.BlockSize
	data := binary.BigEndian.AppendUint64(nil, uint64(size))
	return Object{Type: SizeProofObject, Data: append(data, state[len(sha1StateMagic):][:sha1.Size+buffered]...)}, nil
}

func blobHeader(size int64) []byte { return fmt.Appendf(nil, "%s %d\x00", BlobObject, size) }

// provedSize returns the size that a proof states, or 0 if the size is missing or out of range.
func provedSize(proof []byte) int64 {
	if len(proof) < sizeFieldBytes {
		return 0
	}
	size := binary.BigEndian.Uint64(proof)
	if size <= MaxBlobSize || size > maxProvedSize {
		return 0
	}
	return int64(size)
}

// hashSizeProof finishes the hash in a size proof, and returns the id of the blob.
func hashSizeProof(proof []byte) (Hash, error) {
	size := provedSize(proof)
	length := int64(len(blobHeader(size))) + size
	buffered := length % sha1.BlockSize
	if size == 0 || int64(len(proof)) != sizeFieldBytes+sha1.Size+buffered {
		return Hash{}, errors.New("invalid size proof")
	}
	state := slices.Concat([]byte(sha1StateMagic), proof[sizeFieldBytes:], make([]byte, sha1.BlockSize-buffered))
	state = binary.BigEndian.AppendUint64(state, uint64(length)) //nolint:gosec // the length is positive
	digest := sha1.New()                                         //nolint:gosec // see the import
	if err := digest.(encoding.BinaryUnmarshaler).UnmarshalBinary(state); err != nil {
		return Hash{}, fmt.Errorf("restore the SHA-1 state: %w", err)
	}
	return Hash(digest.Sum(nil)), nil
}

// oversizedError is ErrOversized with the proved size in bytes.
type oversizedError struct{ size int64 }

func (oversizedError) Error() string { return ErrOversized.Error() }

func (oversizedError) Unwrap() error { return ErrOversized }
