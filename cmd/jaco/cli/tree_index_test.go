package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestPlanRefusesAttributesThatHideContent(t *testing.T) {
	for attribute, refused := range map[string]bool{"ident": true, "working-tree-encoding=ISO-8859-1": true, "-ident text": false} {
		dir := t.TempDir()
		if out, err := exec.CommandContext(t.Context(), "git", "init", "-q", dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		for name, text := range map[string]string{".gitattributes": "*.yaml " + attribute + "\n", "trust.yaml": "version: 1 # $Id: hidden $\n"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := ReadTree(t.Context(), dir); (err != nil) != refused || refused && !strings.Contains(err.Error(), "has the git attribute") {
			t.Errorf("%s: %v", attribute, err)
		}
	}
}
