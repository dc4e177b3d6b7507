package signing

import (
	"strings"
	"testing"
)

func TestInvisibleCausesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"version: 1\nroot:\n  threshold: 1\n\tsigners: [alice]\n": "line 4 is indented with a tab",
		"version: 1\nroot:\n\u00a0\u00a0signers: [alice]\n":       "line 3 has a non-breaking",
		"version:\u00a01\n": "line 1 has a non-breaking",
		"version: \"1\"\nroot: {signers: [a]}\nsigners: {}\n": "write 1 without quotes",
	} {
		if _, err := ParseTrust([]byte(text), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
