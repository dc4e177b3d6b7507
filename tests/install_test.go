package tests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestInstallCommandsAgree checks that each install command in the README also appears in
// docs/start/install.md.
func TestInstallCommandsAgree(t *testing.T) {
	read := func(name string) string {
		t.Helper()
		text, err := os.ReadFile(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	_, section, _ := strings.Cut(read("README.md"), "\n## Install\n")
	section, _, _ = strings.Cut(section, "\n## ")
	page := read("docs/start/install.md")
	blocks := strings.Split(section, "```\n")
	if len(blocks) < 3 {
		t.Fatalf("the README has no commands to install with:\n%s", section)
	}
	for i := 1; i < len(blocks); i += 2 {
		for line := range strings.Lines(blocks[i]) {
			if !strings.Contains(page, "\n"+line) {
				t.Errorf("docs/start/install.md lacks the README's %q", line)
			}
		}
	}
}
