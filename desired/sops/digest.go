package sops

import (
	"crypto/sha256"
	"fmt"
	"io"
	"strings"
)

// ValuesDigest returns a digest of the file's encrypted values and its MAC. Adding a reader keeps the digest, and a new
// value or data key changes it. Spec hashes contain the digest, so its encoding must never change.
func (f *File) ValuesDigest() []byte {
	h := sha256.New()
	writeValue(h, sequence{f.root, f.meta.mac, f.meta.macPlace()})
	return h.Sum(nil)
}

// NoncesDigest is like ValuesDigest, but a new data key keeps the digest too; see ValueID.
func (f *File) NoncesDigest() []byte {
	h := sha256.New()
	writeValue(h, withValueIDs(f.root))
	return h.Sum(nil)
}

// ValueID identifies a stored value by its nonce, length and type. SOPS keeps those while the value is unchanged, even
// if it replaces the data key. Spec hashes depend on the result, so its form must never change.
func ValueID(stored string) string {
	m := sealedForm.FindStringSubmatch(stored)
	if m == nil {
		return stored
	}
	return fmt.Sprintf("%s %d %s", m[2], len(strings.TrimRight(m[1], "=")), m[4])
}

// withValueIDs returns a copy of a value, with the ValueID of each string.
func withValueIDs(value any) any {
	switch v := value.(type) {
	case string:
		return ValueID(v)
	case branch:
		out := make(branch, len(v))
		for i, it := range v {
			out[i] = item{it.key, withValueIDs(it.value)}
		}
		return out
	case sequence:
		out := make(sequence, len(v))
		for i, element := range v {
			out[i] = withValueIDs(element)
		}
		return out
	}
	return value
}

// writeValue writes an unambiguous encoding of a value.
func writeValue(w io.Writer, value any) {
	switch v := value.(type) {
	case branch:
		fmt.Fprintf(w, "map %d:", len(v))
		for _, it := range v {
			writeValue(w, it.key)
			writeValue(w, it.value)
		}
	case sequence:
		fmt.Fprintf(w, "list %d:", len(v))
		for _, element := range v {
			writeValue(w, element)
		}
	default:
		data, _ := scalarBytes(v) // empty for null
		fmt.Fprintf(w, "%T %d:%s", v, len(data), data)
	}
}
