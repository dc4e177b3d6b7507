// Package transfer copies a volume from one node to another in several passes. The receiving node
// calls Pull, and the source node calls Serve.
//
// Each pass transfers only changes. It skips files that were not modified since the previous pass,
// and sends only the differing blocks of the others. A service can therefore keep running during
// the copy, and stops only for the short final pass.
//
// The copy preserves owners, modes, modification times in nanoseconds, hard links, symbolic links,
// holes, and extended attributes other than node-specific ones such as SELinux labels. Sockets,
// FIFOs and device nodes are recreated.
//
// Neither node trusts the other. Nothing outside the volume is read or written, regardless of what
// the peer sends or what a container does to the files during the copy.
package transfer

import (
	"bytes"
	"errors"

	"github.com/zeebo/blake3"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Requests is the receiving node's end of the stream. One goroutine may send while another
// receives.
type Requests interface {
	Send(*jacov1.CopyRequest) error
	Recv() (*jacov1.CopyResponse, error)
	CloseSend() error
}

// Answers is the source node's end of the stream.
type Answers interface {
	Send(*jacov1.CopyResponse) error
	Recv() (*jacov1.CopyRequest, error)
}

var (
	// ErrNoSpace is returned when the copy does not fit on the disk. Pull checks the free space as
	// it writes, so that it stops before the disk is full.
	ErrNoSpace = errors.New("not enough disk space for the copy")
	// ErrMalformed is returned when the other node breaks the protocol.
	ErrMalformed = errors.New("the other node sent an invalid message")
)

const (
	// blockSize is the unit in which files are compared and transferred.
	blockSize = 64 << 10
	hashSize  = 16
	// wantBlocks limits the blocks in one request, so that the source can read a file while the
	// receiver is still sending its hashes.
	wantBlocks = 256
	// listBatch is the number of files in one list message.
	listBatch = 256
	// maxPath limits the length of paths and link targets. Real paths are much shorter.
	maxPath = 32 << 10
	// maxFiles limits the memory of a pass, which needs about 300 bytes per file.
	maxFiles = 20_000_000
)

// hashOf returns the hash of a block. The hash of an all-zero block is zero.
func hashOf(block []byte) (h [hashSize]byte) {
	if isZero(block) {
		return h
	}
	full := blake3.Sum256(block)
	copy(h[:], full[:])
	return h
}

// isZero reports whether block is all zeros. It compares the block with itself shifted by one byte,
// which is faster than a loop.
func isZero(block []byte) bool {
	return len(block) == 0 || block[0] == 0 && bytes.Equal(block[1:], block[:len(block)-1])
}
