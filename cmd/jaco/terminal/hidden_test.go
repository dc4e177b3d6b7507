package terminal

import (
	"strings"
	"testing"
)

func TestReadRawLine(t *testing.T) {
	for typed, want := range map[string]string{
		"a b\r": "a b", "aä\x7fb\r\n": "ab", "\x7fa\n": "a", "a\rb\r": "", "a\x03": "", "a": "",
		"wrong\x15right\r": "right", "a bä  \x17c\r": "a c", "\x17a\x17b\r": "b",
		"\x16pasted\r": "", "a\x1b[Db\r": "", "a\tb\r": "", "\x16\x15a\r": "a",
	} {
		if got, err := readRawLine(strings.NewReader(typed)); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q and the error %v, want %q", typed, got, err, want)
		}
	}
}
