package gitobject

import (
	"bytes"
	"fmt"
)

// Tag is a strictly decoded annotated tag.
type Tag struct {
	Object Hash
	Type   ObjectType
	// Name is the name in the tag object, without "refs/tags/". The signature covers this name but
	// not the git ref. A caller that finds the tag through a ref must therefore compare the ref's
	// name with Name.
	Name   string
	Tagger Ident
	// Signature is the armored block at the end of the tag, or nil for an unsigned tag.
	Signature []byte
	// Payload is the signed data: the raw object up to the signature.
	Payload []byte
	// Message is the text of the tag without its signature.
	Message string
}

// DecodeTag decodes the raw content of an annotated tag: exactly the headers
// object, type, tag and tagger, then a message that ends in at most one
// signature. Anything else is an error that wraps ErrMalformed.
func DecodeTag(data []byte) (*Tag, error) {
	if len(data) > maxTagSize {
		return nil, Malformed("tag has %d bytes, the limit is %d", len(data), maxTagSize)
	}
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return nil, Malformed("tag contains a NUL byte at offset %d", i)
	}
	r := headerReader{data: data}
	t := &Tag{}
	if err := r.tagHeaders(t); err != nil {
		return nil, fmt.Errorf("tag header line %d: %w", r.line, err)
	}
	if err := t.splitSignature(data, r.offset); err != nil {
		return nil, fmt.Errorf("tag %q: %w", t.Name, err)
	}
	return t, nil
}

// tagHeaders reads the four headers of a tag and the blank line after them.
func (r *headerReader) tagHeaders(t *Tag) error {
	var err error
	if t.Object, err = r.hash("object"); err != nil {
		return err
	}
	kind, err := r.word("type")
	if err != nil {
		return err
	}
	switch kind {
	case "commit":
		t.Type = CommitObject
	case "tree":
		t.Type = TreeObject
	case "blob":
		t.Type = BlobObject
	case "tag":
		t.Type = TagObject
	default:
		return Malformed("type: unknown object type %q", Clip([]byte(kind)))
	}
	if t.Name, err = r.word("tag"); err != nil {
		return err
	}
	if t.Tagger, err = r.ident("tagger"); err != nil {
		return err
	}
	return r.blank()
}

// splitSignature sets Payload, Message and Signature by splitting the tag at its armored block.
// More than one block is an error.
func (t *Tag) splitSignature(data []byte, body int) error {
	start := -1
	for offset := body; offset < len(data); {
		line := data[offset:]
		if bytes.HasPrefix(line, []byte("-----BEGIN ")) {
			if start >= 0 {
				return Malformed("more than one armored block")
			}
			start = offset
		}
		end := bytes.IndexByte(line, '\n')
		if end < 0 {
			break
		}
		offset += end + 1
	}
	if start < 0 {
		start = len(data)
	} else {
		t.Signature = data[start:]
	}
	t.Payload = data[:start]
	t.Message = string(data[body:start])
	return nil
}
