package review

import (
	"errors"
	"fmt"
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
}

// diffFile compares two versions of a file line by line, even if the file is binary.
func diffFile(src signing.Source, change signing.FileChange) (File, error) {
	file := File{Path: Printable(change.Path), Note: describeModes(change)}
	before, errBefore := readFile(src, change.Old)
	after, errAfter := readFile(src, change.New)
	if err := errors.Join(errBefore, errAfter); err != nil {
		return file, err
	}
	unified := string(diff.Diff("old", before, "new", after))
	if _, hunks, found := strings.Cut(unified, "\n@@ "); found {
		var lines strings.Builder
		for line := range strings.Lines("@@ " + hunks) {
			lines.WriteString(Printable(strings.TrimSuffix(line, "\n")) + "\n")
		}
		file.Diff = lines.String()
	}
	return file, nil
}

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
		case r == '\t' || unicode.IsPrint(r):
			out.WriteRune(r)
		default:
			out.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
		line = line[size:]
	}
	return out.String()
}
