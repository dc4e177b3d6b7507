package gitobject

import (
	"bytes"
	"slices"
	"strings"
)

// The canonical modes of a tree entry, as git writes them.
const (
	ModeFile       uint32 = 0o100644
	ModeExecutable uint32 = 0o100755
	ModeSymlink    uint32 = 0o120000
	ModeTree       uint32 = 0o040000
	ModeSubmodule  uint32 = 0o160000
)

// These texts are parts of DecodeTree's errors. The errors can be stored in signing.Blocked.Reason,
// whose spelling must never change. Before you reword a text, make sure that signing.legacyTreeErrors
// maps it to the stored spelling.
const (
	TextDuplicateEntry = " appears more than once"
	TextZeroID         = "the object id is all zeros"
	TextEmptyName      = "the name is empty"
	TextDotName        = `the names "." and ".." are not allowed`
	TextSlashInName    = "the name contains a slash"
	TextDotGitName     = "the name refers to .git on some file systems"
)

// TreeEntry is one entry of a tree.
type TreeEntry struct {
	// Mode is one of the five canonical modes: ModeFile, ModeExecutable,
	// ModeSymlink, ModeTree, ModeSubmodule.
	Mode uint32
	// Name is one path segment: any bytes but NUL and "/".
	Name string
	ID   Hash
}

// DecodeTree decodes the raw content of a tree object. It returns an error that wraps ErrMalformed
// for:
//   - entries that are duplicated or not in git's order;
//   - non-canonical modes;
//   - names with a special meaning: "", ".", "..", ".git" and the aliases of ".git" on HFS+ and
//     NTFS.
//
// Symlinks and submodules are allowed; callers reject them where necessary.
func DecodeTree(data []byte) ([]TreeEntry, error) {
	if len(data) > maxTreeSize {
		return nil, Malformed("tree of %d bytes: more than %d", len(data), maxTreeSize)
	}
	entries := make([]TreeEntry, 0, len(data)/40+1)
	for rest := data; len(rest) > 0; {
		entry, after, err := decodeEntry(rest)
		if err != nil {
			return nil, err
		}
		if n := len(entries); n > 0 {
			if err := checkOrder(entries, entry); err != nil {
				return nil, err
			}
		}
		entries = append(entries, entry)
		rest = after
	}
	return entries, nil
}

// decodeEntry decodes one entry ("mode name\x00" followed by a 20-byte id) and returns the
// remaining data.
func decodeEntry(data []byte) (TreeEntry, []byte, error) {
	space := bytes.IndexByte(data, ' ')
	if space < 0 {
		return TreeEntry{}, nil, Malformed("tree entry without a mode")
	}
	mode, ok := parseMode(string(data[:min(space, 8)]))
	if !ok {
		return TreeEntry{}, nil, Malformed("tree entry mode %q is not canonical", Clip(data[:space]))
	}
	rest := data[space+1:]
	end := bytes.IndexByte(rest, 0)
	if end < 0 || len(rest) < end+1+len(Hash{}) {
		return TreeEntry{}, nil, Malformed("tree ends in the middle of an entry")
	}
	entry := TreeEntry{Mode: mode, Name: string(rest[:end]), ID: Hash(rest[end+1 : end+1+len(Hash{})])}
	if reason := badName(entry.Name); reason != "" {
		return TreeEntry{}, nil, Malformed("tree entry %q: %s", Clip([]byte(entry.Name)), reason)
	}
	if entry.ID.IsZero() {
		return TreeEntry{}, nil, Malformed("tree entry %q: %s", Clip([]byte(entry.Name)), TextZeroID)
	}
	return entry, rest[end+1+len(Hash{}):], nil
}

// parseMode parses one of the five modes as git writes them: in octal, without a leading zero.
func parseMode(s string) (uint32, bool) {
	switch s {
	case "100644":
		return ModeFile, true
	case "100755":
		return ModeExecutable, true
	case "120000":
		return ModeSymlink, true
	case "40000":
		return ModeTree, true
	case "160000":
		return ModeSubmodule, true
	}
	return 0, false
}

// checkOrder returns an error if the entry is out of order or duplicates an earlier name. Git sorts
// a directory as if its name ended in "/", so a file "a" and a directory "a" are not always
// adjacent.
func checkOrder(before []TreeEntry, entry TreeEntry) error {
	last := before[len(before)-1]
	if last.Name == entry.Name {
		return Malformed("tree entry %q%s", Clip([]byte(entry.Name)), TextDuplicateEntry)
	}
	if CompareEntries(last, entry) >= 0 {
		return Malformed("tree entry %q is out of order", Clip([]byte(entry.Name)))
	}
	if entry.Mode != ModeTree {
		return nil
	}
	file := TreeEntry{Mode: ModeFile, Name: entry.Name}
	if _, found := slices.BinarySearchFunc(before, file, CompareEntries); found {
		return Malformed("tree entry %q%s", Clip([]byte(entry.Name)), TextDuplicateEntry)
	}
	return nil
}

// FindEntry returns the entry with the given name. The entries must be in git's order.
func FindEntry(entries []TreeEntry, name string) (TreeEntry, bool) {
	for _, mode := range [...]uint32{ModeTree, ModeFile} { // the order depends on the type
		if i, found := slices.BinarySearchFunc(entries, TreeEntry{Mode: mode, Name: name}, CompareEntries); found && entries[i].Name == name {
			return entries[i], true
		}
	}
	return TreeEntry{}, false
}

// CompareEntries orders two entries as git does.
func CompareEntries(a, b TreeEntry) int {
	n := min(len(a.Name), len(b.Name))
	if c := strings.Compare(a.Name[:n], b.Name[:n]); c != 0 {
		return c
	}
	return int(a.orderByte(n)) - int(b.orderByte(n))
}

// orderByte returns byte i of the entry's sort key. The key is the name, followed by "/" for a
// directory and by NUL otherwise.
func (e TreeEntry) orderByte(i int) byte {
	switch {
	case i < len(e.Name):
		return e.Name[i]
	case e.Mode == ModeTree:
		return '/'
	}
	return 0
}

// badName returns the reason why a name is invalid, or "" if it is valid.
func badName(name string) string {
	switch {
	case name == "":
		return TextEmptyName
	case name == "." || name == "..":
		return TextDotName
	case strings.IndexByte(name, '/') >= 0:
		return TextSlashInName
	case isDotGit(name):
		return TextDotGitName
	}
	return ""
}

// isDotGit reports whether some file system would treat the name as ".git". It ignores case and the
// code points that HFS+ ignores. For NTFS, it also recognizes the short name "git~1", trailing dots
// and spaces, and alternate data streams.
func isDotGit(name string) bool {
	if name[0] != '.' && name[0] != 'g' && name[0] != 'G' && name[0] < 0x80 {
		return false
	}
	folded := strings.ToLower(strings.Map(dropIgnorable, name))
	rest, ok := strings.CutPrefix(folded, ".git")
	if !ok {
		rest, ok = strings.CutPrefix(folded, "git~1")
	}
	if !ok {
		return false
	}
	rest = strings.TrimLeft(rest, " .")
	return rest == "" || rest[0] == ':' || rest[0] == '\\'
}

// dropIgnorable removes the code points that HFS+ ignores in names.
func dropIgnorable(c rune) rune {
	switch {
	case c >= 0x200c && c <= 0x200f, c >= 0x202a && c <= 0x202e, c >= 0x206a && c <= 0x206f, c == 0xfeff:
		return -1
	}
	return c
}
