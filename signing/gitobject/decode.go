package gitobject

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"
)

// ErrMalformed is returned for an object that the strict decoders reject. It depends only on the
// object's bytes, so every node always gets the same result.
var ErrMalformed = errors.New("malformed object")

// ErrTampered is returned when a Source returns an object that does not match the requested id or
// type.
var ErrTampered = errors.New("object does not match its id")

// Objects larger than these sizes, in bytes, are rejected without being parsed. The limits are far
// above normal use, and bound the cost of a hostile object.
const (
	maxCommitSize = 1 << 20
	maxTagSize    = 256 << 10
	maxTreeSize   = 8 << 20
	// maxParents limits the number of parents of a merge. Real octopus merges rarely come close.
	maxParents = 32
)

// Ident is an author, committer or tagger line.
type Ident struct {
	Name  string
	Email string
	// Time is the timestamp on the line, in the line's time zone. The zone's name is its offset as
	// written. The author chooses this value, so it must not be trusted.
	Time time.Time
}

// Commit is a strictly decoded commit.
type Commit struct {
	// ID is set by ReadCommit; DecodeCommit leaves it zero.
	ID        Hash
	Tree      Hash
	Parents   []Hash
	Author    Ident
	Committer Ident
	// Encoding is the value of the encoding header, or "" if the header is absent.
	Encoding string
	// MergeTags holds the raw tag objects of the mergetag headers, unfolded. Use DecodeTag to
	// decode them.
	MergeTags [][]byte
	// UnknownHeader is the name of the first header that DecodeExtendedCommit skipped, or "".
	UnknownHeader string
	// Signature is the unfolded gpgsig header, or nil for an unsigned commit.
	Signature []byte
	// Payload is the signed data: the raw object without its gpgsig header.
	Payload []byte
	// Message is the text after the headers.
	Message string
}

// DecodeCommit decodes the raw content of a commit object. It accepts only the headers that git
// writes, in git's order: tree, parent, author, committer, encoding, mergetag and gpgsig. Only
// parent and mergetag may repeat. One change-id header, which Jujutsu writes, may appear among the
// mergetags.
//
// Any other input returns an error that wraps ErrMalformed. This ensures that two parsers cannot
// interpret the same commit differently.
func DecodeCommit(data []byte) (*Commit, error) {
	return decodeCommit(headerReader{data: data})
}

func decodeCommit(r headerReader) (*Commit, error) {
	data := r.data
	if len(data) > maxCommitSize {
		return nil, Malformed("commit has %d bytes, the limit is %d", len(data), maxCommitSize)
	}
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return nil, Malformed("commit contains a NUL byte at offset %d", i)
	}
	c := &Commit{}
	if err := r.commitHeaders(c); err != nil {
		return nil, fmt.Errorf("commit header line %d: %w", r.line, err)
	}
	c.Message = string(r.rest())
	return c, nil
}

// commitHeaders reads all headers of a commit and the blank line after them.
func (r *headerReader) commitHeaders(c *Commit) error {
	var err error
	if c.Tree, err = r.hash("tree"); err != nil {
		return err
	}
	for r.at("parent") {
		parent, err := r.hash("parent")
		if err != nil {
			return err
		}
		if len(c.Parents) == maxParents {
			return Malformed("more than %d parents", maxParents)
		}
		c.Parents = append(c.Parents, parent)
	}
	if c.Author, err = r.ident("author"); err != nil {
		return err
	}
	if c.Committer, err = r.ident("committer"); err != nil {
		return err
	}
	if r.at("encoding") {
		if c.Encoding, err = r.word("encoding"); err != nil {
			return err
		}
	}
	return r.extraHeaders(c)
}

// extraHeaders reads the mergetag and change-id headers, then the signature.
func (r *headerReader) extraHeaders(c *Commit) error {
	for changes := 0; ; {
		if err := r.skipUnknown(c); err != nil {
			return err
		}
		switch {
		case r.at("mergetag"):
			tag, err := r.folded("mergetag")
			if err != nil {
				return err
			}
			c.MergeTags = append(c.MergeTags, tag)
		case r.at("change-id") && changes == 0:
			if _, err := r.word("change-id"); err != nil {
				return err
			}
			changes++
		default:
			return r.signature(c)
		}
	}
}

// signature reads the optional gpgsig header, sets the payload, and reads the
// blank line that ends the headers.
func (r *headerReader) signature(c *Commit) error {
	start := r.offset
	if r.at("gpgsig") {
		var err error
		if c.Signature, err = r.folded("gpgsig"); err != nil {
			return err
		}
	}
	end := r.offset
	if err := r.skipUnknown(c); err != nil {
		return err
	}
	if c.UnknownHeader != "" {
		c.Signature = nil
		c.MergeTags = nil
	}
	c.Payload = r.data
	if c.Signature != nil {
		c.Payload = append(append(make([]byte, 0, len(r.data)), r.data[:start]...), r.data[end:]...)
	}
	return r.blank()
}

// Subject returns the first paragraph of the message on one line, like "git log --format=%s".
func (c *Commit) Subject() string {
	var words []string
	for line := range strings.SplitSeq(c.Message, "\n") {
		line = trimBlanks(line)
		if line == "" && len(words) > 0 {
			break
		}
		if line != "" {
			words = append(words, line)
		}
	}
	return strings.Join(words, " ")
}

// Malformed returns an error that wraps ErrMalformed.
func Malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}
