package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInvisibleCausesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"wireguard:\n\tport: 51821\n":           "line 2 is indented with a tab",
		"wireguard:\n\u00a0\u00a0port: 51821\n": "line 2 has a non-breaking",
		"name: node-1\u00a0\n":                  "line 1 has a non-breaking",
		"wireguard:\n  port: \"51821\"\n":       "write 51821 without quotes",
	} {
		path := filepath.Join(t.TempDir(), "jacod.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(path, "node-1", true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
