package gitobject

import "fmt"

// ReadObject reads an object and checks its type and id. The error wraps ErrNotFound if the source
// does not have the object, ErrTampered if the type or id does not match, and ErrOversized if the
// source has a valid size proof in place of a blob.
func ReadObject(src Source, id Hash, want ObjectType) ([]byte, error) {
	object, err := src.Object(id)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", want, id, err)
	}
	isProof := want == BlobObject && object.Type == SizeProofObject
	if object.Type != want && !isProof {
		return nil, fmt.Errorf("%s %s: %w: the object is a %s", want, id, ErrTampered, object.Type)
	}
	got, err := HashObject(object)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w: %w", want, id, ErrTampered, err)
	}
	if got != id {
		return nil, fmt.Errorf("%s %s: %w: the content hashes to %s", want, id, ErrTampered, got)
	}
	if isProof {
		return nil, oversizedError{provedSize(object.Data)}
	}
	return object.Data, nil
}

// ReadCommit reads and decodes a commit. It returns any error from ReadObject or DecodeExtendedCommit.
func ReadCommit(src Source, id Hash) (*Commit, error) {
	data, err := ReadObject(src, id, CommitObject)
	if err != nil {
		return nil, err
	}
	commit, err := DecodeExtendedCommit(data)
	if err != nil {
		return nil, fmt.Errorf("commit %s: %w", id, err)
	}
	commit.ID = id
	return commit, nil
}

// ReadTree reads and decodes a tree. It returns any error from ReadObject or DecodeTree.
func ReadTree(src Source, id Hash) ([]TreeEntry, error) {
	data, err := ReadObject(src, id, TreeObject)
	if err != nil {
		return nil, err
	}
	entries, err := DecodeTree(data)
	if err != nil {
		return nil, fmt.Errorf("tree %s: %w", id, err)
	}
	return entries, nil
}

// Read describes an object that was read through a Recorder.
type Read struct {
	ID   Hash
	Type ObjectType
	Size int // bytes of content, without the header
}

// Recorder is a Source that records which objects are read. The leader uses it to collect exactly
// the git objects that are needed to verify and compile a commit. Other nodes can then repeat both
// steps with only those objects. A Recorder is not safe for concurrent use.
type Recorder struct {
	src   Source
	seen  map[Hash]bool
	reads []Read
}

var _ Source = (*Recorder)(nil)

// NewRecorder returns a recorder that reads from src.
func NewRecorder(src Source) *Recorder {
	return &Recorder{src: src, seen: make(map[Hash]bool)}
}

// Object implements Source. Failed reads are not recorded.
func (r *Recorder) Object(id Hash) (Object, error) {
	object, err := r.src.Object(id)
	if err != nil {
		return Object{}, err
	}
	if !r.seen[id] {
		r.seen[id] = true
		r.reads = append(r.reads, Read{ID: id, Type: object.Type, Size: len(object.Data)})
	}
	return object, nil
}

// Reads returns the objects that were read, without duplicates, in order of first access.
func (r *Recorder) Reads() []Read { return r.reads }

// IDs returns the ids of the objects that were read, in the same order as Reads.
func (r *Recorder) IDs() []Hash {
	ids := make([]Hash, len(r.reads))
	for i, read := range r.reads {
		ids[i] = read.ID
	}
	return ids
}
