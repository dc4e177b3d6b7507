package cluster

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"
)

// AuditEntry is one entry of the hash-chained audit log. Every applied or refused command adds an
// entry.
type AuditEntry struct {
	Number uint64    // consecutive, starting at 1
	Index  uint64    // raft index
	Time   time.Time // applied time
	// Received is the encoded raft log entry. For PutObjects and WriteCertificates, each payload is
	// replaced by its size and SHA-256.
	Received []byte
	// Outcome is empty if the command was applied. For a refused command, Outcome is a refusalCode.
	// In old logs, it is the error's text.
	Outcome string
	// Previous is the Hash of the previous entry. It is zero in the first entry.
	Previous [32]byte
	// Hash is the SHA-256 over all the fields above.
	Hash [32]byte
}

// ProposedAt returns the time to display and filter by. It differs from e.Time if that is far ahead of the proposer's clock,
// because the applied time does not advance after a clock was set back.
func (e *AuditEntry) ProposedAt() time.Time {
	entry, err := DecodeAudited(e.Received)
	if err != nil {
		return e.Time
	}
	return displayTime(e.Time, entry.Time)
}

func displayTime(applied, proposed time.Time) time.Time {
	if !proposed.IsZero() && applied.Sub(proposed) > ClockTolerance {
		return proposed
	}
	return applied
}

// AuditHead identifies the newest entry of an audit chain.
type AuditHead struct {
	Number uint64
	Hash   [32]byte
}

func auditEntries() table[AuditEntry] {
	return table[AuditEntry]{
		in:  func(t *tables) *rows { return &t.auditEntries },
		key: func(e *AuditEntry) string { return numberKey(e.Number) },
	}
}

// auditDomain is prepended to an audit entry before hashing, so that the hash cannot match a hash
// computed for another purpose.
const auditDomain = "jaco audit entry v1\x00"

// body returns the canonical encoding of all fields except Hash. Integers are 64-bit big-endian,
// and bytes and strings are length-prefixed. Never change the encoding: the audit chain of every
// existing cluster depends on it.
func (e *AuditEntry) body() []byte {
	b := make([]byte, 0, 88+len(e.Received)+len(e.Outcome))
	b = binary.BigEndian.AppendUint64(b, e.Number)
	b = binary.BigEndian.AppendUint64(b, e.Index)
	b = binary.BigEndian.AppendUint64(b, uint64(e.Time.Unix()))
	b = binary.BigEndian.AppendUint64(b, uint64(e.Time.Nanosecond()))
	b = binary.BigEndian.AppendUint64(b, uint64(len(e.Received)))
	b = append(b, e.Received...)
	b = binary.BigEndian.AppendUint64(b, uint64(len(e.Outcome)))
	b = append(b, e.Outcome...)
	return append(b, e.Previous[:]...)
}

// sum computes the expected value of Hash.
func (e *AuditEntry) sum() [32]byte {
	h := sha256.New()
	h.Write([]byte(auditDomain))
	h.Write(e.body())
	return [32]byte(h.Sum(nil))
}

// Encode returns body followed by Hash. Snapshots, segments and bundles store entries in this form.
func (e *AuditEntry) Encode() []byte { return append(e.body(), e.Hash[:]...) }

// DecodeAuditEntry is the inverse of encode. It does not verify the hash.
func DecodeAuditEntry(data []byte) (AuditEntry, error) {
	r := &byteReader{data: data}
	e := AuditEntry{Number: r.uint64(), Index: r.uint64()}
	seconds, nanoseconds := r.uint64(), r.uint64()
	e.Received = r.bytes(r.uint64())
	e.Outcome = string(r.bytes(r.uint64()))
	e.Previous, e.Hash = r.digest(), r.digest()
	if r.short || len(r.data) > 0 || nanoseconds >= uint64(time.Second) {
		return AuditEntry{}, fmt.Errorf("%w: malformed audit entry", ErrCorrupt)
	}
	if zero := (time.Time{}).Unix(); int64(seconds) != zero || nanoseconds != 0 {
		e.Time = time.Unix(int64(seconds), int64(nanoseconds)).UTC()
	}
	return e, nil
}

// CheckFollows checks that e matches its hash and directly follows head in the chain.
func (e *AuditEntry) CheckFollows(head AuditHead) error {
	switch {
	case e.Hash != e.sum():
		return fmt.Errorf("%w: audit entry %d does not match its hash", ErrCorrupt, e.Number)
	case e.Number != head.Number+1:
		return fmt.Errorf("%w: audit entry %d follows entry %d", ErrCorrupt, e.Number, head.Number)
	case e.Previous != head.Hash:
		return fmt.Errorf("%w: audit entry %d does not link to the hash of the previous entry", ErrCorrupt, e.Number)
	}
	return nil
}

// byteReader consumes fields from a byte slice.
type byteReader struct {
	data  []byte
	short bool // a read went past the end of data
}

func (r *byteReader) bytes(n uint64) []byte {
	if n > uint64(len(r.data)) {
		r.short = true
		return nil
	}
	taken := r.data[:n:n]
	r.data = r.data[n:]
	if n == 0 {
		return nil
	}
	return taken
}

func (r *byteReader) uint64() uint64 {
	b := r.bytes(8)
	if b == nil {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

func (r *byteReader) digest() [32]byte {
	b := r.bytes(32)
	if b == nil {
		return [32]byte{}
	}
	return [32]byte(b)
}

// Applied returns the command in an audit entry, or nil if the command was refused or this
// version cannot decode it.
func (e *AuditEntry) Applied() Command {
	if e.Outcome != "" {
		return nil
	}
	entry, err := Decode(e.Received)
	if err != nil {
		return nil
	}
	return entry.Command
}
