package gitobject

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // git's object ids are SHA-1
	"encoding"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
)

func TestSizeProofHasTheBlobsID(t *testing.T) {
	content := bytes.Repeat([]byte("abcdefg"), MaxBlobSize/6)
	// With the header of 14 bytes, these sizes cover padding in one and in two blocks, and an empty buffer.
	for _, extra := range []int{1, 41, 42, 49, 50} {
		blob := content[:MaxBlobSize+extra]
		id := Hash(sha1.Sum(append(blobHeader(int64(len(blob))), blob...))) //nolint:gosec // see the import
		proof, err := NewSizeProof(bytes.NewReader(blob), int64(len(blob)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ReadObject(fixtureSource{id: proof}, id, BlobObject); !errors.Is(err, ErrOversized) {
			t.Errorf("%d bytes: error %v, want ErrOversized", len(blob), err)
		}
		if _, err := ReadTree(fixtureSource{id: proof}, id); !errors.Is(err, ErrTampered) {
			t.Errorf("%d bytes, read as a tree: error %v, want ErrTampered", len(blob), err)
		}
	}
	for _, size := range []int64{MaxBlobSize, int64(len(content)) + 1} {
		if _, err := NewSizeProof(bytes.NewReader(content), size); err == nil {
			t.Errorf("got a proof for the size %d", size)
		}
	}
}

// TestSmallBlobHasNoSizeProof combines the true hash state of a small blob with various sizes.
func TestSmallBlobHasNoSizeProof(t *testing.T) {
	input := append(blobHeader(100), make([]byte, 100)...)
	digest := sha1.New() //nolint:gosec // see the import
	digest.Write(input)
	id := Hash(digest.Sum(nil))
	state, err := digest.(encoding.BinaryMarshaler).MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	state = state[len(sha1StateMagic):][:sha1.Size+len(input)%sha1.BlockSize]
	sizeFor := func(length int64) int64 { return length - int64(len(blobHeader(length))) }
	for name, size := range map[string]int64{
		"the true size":           100,
		"more blocks":             sizeFor(2*MaxBlobSize + int64(len(input))),
		"a length that overflows": sizeFor(1<<61 + int64(len(input))),
	} {
		proof := Object{Type: SizeProofObject, Data: slices.Concat(binary.BigEndian.AppendUint64(nil, uint64(size)), state)} //nolint:gosec // positive
		if _, err := ReadObject(fixtureSource{id: proof}, id, BlobObject); !errors.Is(err, ErrTampered) || errors.Is(err, ErrOversized) {
			t.Errorf("%s: error %v, want ErrTampered", name, err)
		}
	}
}

func FuzzSizeProof(f *testing.F) {
	f.Add([]byte{})
	f.Add(append(binary.BigEndian.AppendUint64(nil, MaxBlobSize+50), make([]byte, sha1.Size)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := HashObject(Object{Type: SizeProofObject, Data: data}); err == nil && binary.BigEndian.Uint64(data) <= MaxBlobSize {
			t.Errorf("accepted the proof %x", data)
		}
	})
}
