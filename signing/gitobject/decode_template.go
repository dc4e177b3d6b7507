package gitobject

import "bytes"

// Limits of the templates of one TreeDecoder. The size is in bytes.
const (
	maxTemplates    = 256
	maxTemplateSize = 64 << 10
)

// TreeDecoder gives the same results as DecodeTree, but is faster for a series of similar trees. The
// zero value is ready to use. It is not safe for concurrent use.
type TreeDecoder struct {
	templates map[int]treeTemplate // by size of the tree in bytes
}

// Decode decodes the raw content of a tree object. The caller must not modify the data or the result.
func (d *TreeDecoder) Decode(data []byte) ([]TreeEntry, error) {
	entries, ok := d.templates[len(data)].decode(data)
	if !ok {
		var err error
		if entries, err = DecodeTree(data); err != nil {
			return nil, err
		}
	}
	if len(data) <= maxTemplateSize {
		if d.templates == nil || len(d.templates) == maxTemplates {
			d.templates = make(map[int]treeTemplate)
		}
		d.templates[len(data)] = treeTemplate{data: data, entries: entries}
	}
	return entries, nil
}

// treeTemplate is a strictly decoded tree that speeds up decoding similar trees. Most trees in a
// history differ from an earlier tree only in the ids of some entries.
type treeTemplate struct {
	data    []byte
	entries []TreeEntry
}

// decode decodes a tree that has exactly the template's modes and names, in the same order. It
// returns false for any other tree.
func (t treeTemplate) decode(data []byte) ([]TreeEntry, bool) {
	if len(data) != len(t.data) {
		return nil, false
	}
	entries := make([]TreeEntry, len(t.entries))
	offset := 0
	for i, entry := range t.entries {
		end := offset + len("100644") + 1 + len(entry.Name) + 1
		if entry.Mode == ModeTree {
			end--
		}
		if !bytes.Equal(data[offset:end], t.data[offset:end]) {
			return nil, false
		}
		offset = end + len(Hash{})
		entry.ID = Hash(data[end:offset])
		if entry.ID.IsZero() {
			return nil, false
		}
		entries[i] = entry
	}
	return entries, offset == len(data)
}
