package gitobject

import (
	"bytes"
	"strconv"
)

// DecodeParents returns the parents and the committer date of a commit, in Unix seconds. Like git, it
// does not validate the other headers. Use it only to walk the commit graph.
func DecodeParents(data []byte) (parents []Hash, date int64, err error) {
	line, rest, ok := bytes.Cut(data, []byte("\n"))
	if _, isTree := bytes.CutPrefix(line, []byte("tree ")); !ok || !isTree {
		return nil, 0, Malformed("the commit does not start with a tree header")
	}
	for {
		line, rest, ok = bytes.Cut(rest, []byte("\n"))
		if ok && bytes.HasPrefix(line, []byte("tree ")) {
			continue // a second tree header is malformed, but the ancestors must stay reachable
		}
		value, isParent := bytes.CutPrefix(line, []byte("parent "))
		if !isParent {
			break
		}
		parent, err := ParseHash(string(Clip(value)))
		if err != nil || !ok {
			return nil, 0, Malformed("invalid parent header")
		}
		if parent.IsZero() {
			continue // the zero id cannot be fetched; the strict decoder rejects the commit
		}
		if parents = append(parents, parent); len(parents) > maxParents {
			return nil, 0, Malformed("more than %d parents", maxParents)
		}
	}
	line, _, _ = bytes.Cut(rest, []byte("\n"))
	if value, found := bytes.CutPrefix(line, []byte("committer ")); found {
		words := bytes.Fields(value[bytes.LastIndexByte(value, '>')+1:])
		if len(words) > 0 {
			date, _ = strconv.ParseInt(string(words[0]), 10, 64) // 0 if invalid
		}
	}
	return parents, date, nil
}
