package review

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/jaco-sh/jaco/signing"
)

// File is one changed file.
type File struct {
	Path string `json:"path"`
	// Note describes a change that the diff does not show, such as "new file" or a change of the mode.
	Note string `json:"note"`
	// Diff holds the hunks of a unified diff. It contains only printable characters, tabs and newlines.
	Diff string `json:"diff"`
	// WideDiff is Diff with placeholders for ciphertext. ShortDiff also replaces the context of settings; see shorten.
	WideDiff  string `json:"-"`
	ShortDiff string `json:"-"`
	// Summary names the changed values and readers of an encrypted file. It is set only if nothing else differs, and
	// can then replace the diff.
	Summary string `json:"-"`
}

// changedLines returns the added and removed lines of the diff.
func (f File) changedLines() []string {
	isContext := func(line string) bool { return line[0] != '+' && line[0] != '-' }
	return slices.DeleteFunc(slices.Collect(strings.Lines(f.Diff)), isContext)
}

// diffFile compares two versions of a file line by line, even if the file is binary. The former policy may be nil.
func diffFile(src signing.Source, change signing.FileChange, trust, former *signing.Trust) (File, error) {
	file := File{Path: Printable(change.Path), Note: describeModes(change)}
	before, errBefore := readFile(src, change.Old)
	after, errAfter := readFile(src, change.New)
	if err := errors.Join(errBefore, errAfter); err != nil {
		return file, fmt.Errorf("read %s: %w", change.Path, err)
	}
	file.setDiffs(change.Path, before, after)
	isEmpty := func(v signing.FileVersion, data []byte) bool { return !v.Content.IsZero() && len(data) == 0 }
	if !isEmpty(change.Old, before) && !isEmpty(change.New, after) {
		file.Summary = summarizeSecret(change.Path, before, after, trust, former)
	}
	return file, nil
}

// setDiffs compares two versions of the file with the given path.
func (f *File) setDiffs(name string, before, after []byte) {
	f.Diff = hunks(before, after)
	f.WideDiff = hideCiphertext(name, f.Diff, before, after)
	f.ShortDiff = hideCiphertext(name, shorten(name, f.Diff, before, after), before, after)
}

// hunks returns a unified diff without its header.
func hunks(before, after []byte) string {
	var lines strings.Builder
	if _, rest, found := strings.Cut(string(diff.Diff("old", before, "new", after)), "\n@@ "); found {
		for line := range strings.Lines("@@ " + rest) {
			lines.WriteString(Printable(strings.TrimSuffix(line, "\n")) + "\n")
		}
	}
	return lines.String()
}

// inputs is a deployment's folder. It records the files that the compiler reads.
type inputs struct {
	fs.FS
	read map[string][]byte
}

func newInputs(src signing.Source, tree signing.Hash) inputs {
	return inputs{signing.NewTreeFS(src, tree), map[string][]byte{}}
}

// ReadFile implements fs.ReadFileFS.
func (f inputs) ReadFile(name string) ([]byte, error) {
	data, err := fs.ReadFile(f.FS, name)
	if err == nil {
		f.read[name] = data
	}
	return data, err
}

// Stat implements fs.StatFS.
func (f inputs) Stat(name string) (fs.FileInfo, error) { return fs.Stat(f.FS, name) }

// ReadDir implements fs.ReadDirFS.
func (f inputs) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(f.FS, name) }

func readFile(src signing.Source, v signing.FileVersion) ([]byte, error) {
	switch {
	case v.Content.IsZero():
		return nil, nil
	case v.Mode != signing.ModeFile && v.Mode != signing.ModeExecutable && v.Mode != signing.ModeSymlink:
		return []byte("submodule at commit " + v.Content.String() + "\n"), nil
	}
	return signing.ReadObject(src, v.Content, signing.BlobObject)
}

func describeModes(c signing.FileChange) string {
	kind := func(v signing.FileVersion) string {
		switch v.Mode {
		case signing.ModeExecutable:
			return "executable file"
		case signing.ModeSymlink:
			return "symbolic link"
		}
		return "file"
	}
	switch {
	case c.Old.Content.IsZero():
		return "new " + kind(c.New)
	case c.New.Content.IsZero():
		return "removed"
	case c.Old.Path != c.New.Path:
		return "applies instead of " + c.Old.Path
	case c.Old.Mode != c.New.Mode:
		return kind(c.Old) + " → " + kind(c.New)
	}
	return ""
}

// Printable escapes every character of a line that could hide text or control a terminal. For example, a
// carriage return becomes \r, and a zero-width space becomes \u200b.
func Printable(line string) string {
	var out strings.Builder
	for len(line) > 0 {
		r, size := utf8.DecodeRuneInString(line)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&out, `\x%02x`, line[0])
		case r == '\t' || unicode.IsPrint(r) && !unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector):
			out.WriteRune(r)
		default:
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
		line = line[size:]
	}
	return out.String()
}

// DiffFile returns the review of a file that belongs to no unit.
func DiffFile(src signing.Source, change signing.FileChange, trust *signing.Trust) (File, error) {
	return diffFile(src, change, trust, nil)
}
