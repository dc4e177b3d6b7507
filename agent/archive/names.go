package archive

import (
	"strings"
	"unicode/utf8"
)

// firstEscapeRune is the first of 256 runes, in Unicode's last private use plane, that represent
// bytes that are not valid UTF-8. kopia stores names as JSON, which would lose such bytes.
const firstEscapeRune = 0x10FF00

// encodeName converts any file name to valid UTF-8, and decodeName reverses that. If the name
// already contains one of the reserved runes, that rune's bytes are escaped too, so distinct names
// stay distinct. No name is encoded as attributesFile.
func encodeName(name string) string {
	if name == attributesFile {
		return string(firstEscapeRune+rune(name[0])) + name[1:]
	}
	if utf8.ValidString(name) && !strings.ContainsFunc(name, isEscapeRune) {
		return name
	}
	var b strings.Builder
	for len(name) > 0 {
		r, size := utf8.DecodeRuneInString(name)
		if r == utf8.RuneError && size == 1 || isEscapeRune(r) {
			for _, c := range []byte(name[:size]) {
				b.WriteRune(firstEscapeRune + rune(c))
			}
		} else {
			b.WriteString(name[:size])
		}
		name = name[size:]
	}
	return b.String()
}

func decodeName(name string) string {
	if !strings.ContainsFunc(name, isEscapeRune) {
		return name
	}
	var b strings.Builder
	for _, r := range name {
		if isEscapeRune(r) {
			b.WriteByte(byte(r - firstEscapeRune))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func isEscapeRune(r rune) bool { return r >= firstEscapeRune && r < firstEscapeRune+256 }
