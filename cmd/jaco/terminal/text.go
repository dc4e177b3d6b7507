package terminal

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/jaco-sh/jaco/cluster/display"
)

// Sanitize replaces control characters with U+FFFD. Text may be untrusted, such as a path from an
// image, and must not control the terminal.
func Sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) {
			return utf8.RuneError
		}
		return r
	}, s)
}

// ShortID abbreviates a commit hash or container ID to 12 digits.
func ShortID(id string) string { return fmt.Sprintf("%.12s", id) }

// RevisionText returns a commit hash. Except in wide output, the hash is abbreviated.
func RevisionText(id string, wide bool) string {
	if wide {
		return id
	}
	return ShortID(id)
}

// OrDash returns s, or "-" if s is empty.
func OrDash(s string) string { return cmp.Or(s, "-") }

// HangingIndent indents every line of s except the first by width spaces.
func HangingIndent(s string, width int) string {
	return strings.ReplaceAll(strings.TrimRight(s, "\n"), "\n", "\n"+strings.Repeat(" ", width))
}

// Indent indents every line of s by two spaces.
func Indent(s string) string {
	return "  " + HangingIndent(s, 2)
}

// IgnoredLine formats an ignored field as "FILE:LINE: FIELD: MESSAGE".
func IgnoredLine(file string, line int, field, message string) string {
	if line > 0 {
		file += ":" + strconv.Itoa(line)
	}
	if field != "" {
		file += ": " + field
	}
	return Sanitize(file + ": " + message)
}

// TimeText formats a time in UTC. It returns "" for a nil or zero time.
func TimeText(at *time.Time) string {
	if at == nil || at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.DateTime)
}

// SizeText formats a size in bytes. It returns "" for nil.
func SizeText(bytes *int64) string {
	if bytes == nil {
		return ""
	}
	return display.Size(*bytes)
}
