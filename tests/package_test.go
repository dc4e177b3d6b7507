package tests

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestPackageKeepsWhatCannotBeRead checks that the package's pre-install script refuses to install
// over a data directory in a newer format, and accepts the current format.
func TestPackageKeepsWhatCannotBeRead(t *testing.T) {
	script, err := os.ReadFile("../build/package/scripts/before.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	before := write("before.sh", strings.ReplaceAll(string(script), "@FORMAT@", "2"))
	for _, test := range []struct{ name, config, format, want string }{
		{"no data", "data_dir: " + dir + "/none\n", "", ""},
		{"the same format", "data_dir: " + dir + " # here\n", `{"format":2,"jacod":"v1.0.0"}`, ""},
		{"a newer one", "name: n1\ndata_dir: '" + dir + "'\n", `{"format":3,"jacod":"v2.1.0"}`, "Install v2.1.0 or newer"},
		{"a newer one, with spaces", "data_dir: \"" + dir + "\"\n", `{"format": 12, "jacod": "v3.0.0"}`, "Install v3.0.0 or newer"},
	} {
		write("format.json", test.format)
		command := exec.CommandContext(t.Context(), "sh", before, "upgrade")
		command.Env = append(os.Environ(), "JACO_CONFIG="+write("jacod.yaml", test.config))
		out, err := command.CombinedOutput()
		if refused := err != nil; refused != (test.want != "") || !strings.Contains(string(out), test.want) {
			t.Errorf("%s: %v\n%s", test.name, err, out)
		}
	}
}
