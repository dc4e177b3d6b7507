// Package yamlhint names the causes of YAML errors that are hard to see in an editor: tabs,
// non-breaking spaces, and quotes around a number. It also quotes values for the YAML that a message suggests.
package yamlhint

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Hint is a likely cause of an error.
type Hint struct {
	Line    int // 1-based
	Message string
}

// Tab looks for a line that is indented with a tab, to explain a syntax error on the given line.
// Earlier tabs are skipped, because the parser accepted them, for example in a block of text.
func Tab(data []byte, errorLine int) (Hint, bool) {
	n := 0
	for line := range bytes.Lines(data) {
		n++
		indent := line[:len(line)-len(bytes.TrimLeft(line, " \t-"))]
		if n >= errorLine && bytes.ContainsRune(indent, '\t') {
			return Hint{n, fmt.Sprintf("line %d is indented with a tab, but YAML requires spaces", n)}, true
		}
	}
	return Hint{}, false
}

// Space looks for a non-breaking or other special space in a place where YAML expects a plain
// space: at either end of a line, or next to punctuation. YAML treats such a character as text.
func Space(data []byte) (Hint, bool) {
	n := 0
	for line := range strings.Lines(string(UTF8(data))) {
		n++
		if strings.HasPrefix(strings.TrimLeft(line, " \t"), "#") {
			continue
		}
		line, _, _ = strings.Cut(line, " # ")
		for i, r := range line {
			if isSpecialSpace(r) && separates(line[:i], line[i+utf8.RuneLen(r):]) {
				return Hint{n, fmt.Sprintf("line %d has a non-breaking or invisible space (%U), which YAML reads as text; replace it with a plain space", n, r)}, true
			}
		}
	}
	return Hint{}, false
}

func isSpecialSpace(r rune) bool {
	return r != ' ' && unicode.Is(unicode.Zs, r) || r == '\u200b' || r == '\u2060' || r == '\ufeff'
}

// separates reports whether a space between the two parts of a line would be part of the syntax.
func separates(before, after string) bool {
	last := strings.TrimRight(before, " \t")
	next := strings.TrimLeft(after, " \t\r\n")
	return last == "" || next == "" || strings.ContainsAny(last[len(last)-1:], ":-,[{") || strings.ContainsAny(next[:1], "#,]}")
}

// Quotes returns a hint to append to an error about a string where a number or a boolean is
// expected. It returns "" unless the string would have such a type without quotes.
func Quotes(text string) string {
	if _, err := strconv.Atoi(text); err != nil && text != "true" && text != "false" {
		return ""
	}
	return fmt.Sprintf("; the quotes make it text, so write %s without quotes", text)
}

// HiddenBreak looks for a character that ends a line for YAML but not for git, or that lets a terminal
// erase text. A diff would hide the text around it, or show it as part of a comment.
func HiddenBreak(data []byte) (Hint, bool) {
	n := 0
	for line := range bytes.Lines(UTF8(data)) {
		n++
		line = bytes.TrimSuffix(line, []byte("\r\n"))
		if at := bytes.IndexAny(line, "\b\r\x1b\u0085\u2028\u2029"); at >= 0 {
			r, _ := utf8.DecodeRune(line[at:])
			return Hint{n, fmt.Sprintf("the line contains the character %U, which can hide text in a diff: remove it, or write it as an escape sequence", r)}, true
		}
	}
	return Hint{}, false
}

// UTF8 removes a byte order mark. If the mark is that of UTF-16, it converts the text to UTF-8.
// Windows PowerShell writes redirected output as UTF-16, and Notepad may add a mark.
func UTF8(data []byte) []byte {
	text, _, _ := transform.Bytes(xunicode.BOMOverride(transform.Nop), data) // invalid input becomes U+FFFD
	return text
}

// Word quotes text unless YAML reads it as the same string in a flow sequence.
func Word(text string) string {
	const letters = "abcdefghijklmnopqrstuvwxyz"
	plain := text != "" && strings.Contains(letters, text[:1]) && strings.Trim(text, letters+"0123456789_-") == ""
	if !plain || text == "true" || text == "false" || text == "null" {
		return strconv.Quote(text)
	}
	return text
}
