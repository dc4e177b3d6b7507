package sops

import (
	"crypto/sha256"
	"fmt"
	"io"
)

// ValuesDigest returns a digest of the file's encrypted values and its MAC. Adding a reader keeps the digest, and a new
// value or data key changes it. Spec hashes contain the digest, so its encoding must never change.
func (f *File) ValuesDigest() []byte {
	h := sha256.New()
	writeValue(h, sequence{f.root, f.meta.mac, f.meta.macPlace()})
	return h.Sum(nil)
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
