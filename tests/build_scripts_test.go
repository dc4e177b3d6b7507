package tests

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runBuildScript runs a shell command in dir, with $BUILD set to the build directory, and returns
// its output.
func runBuildScript(t *testing.T, dir, command string, env ...string) string {
	t.Helper()
	build, err := filepath.Abs("../build")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", command)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "BUILD=" + build}, env...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// TestDebianMirror gives apt the sources and package lists of several kinds of machine. Nothing is
// downloaded.
func TestDebianMirror(t *testing.T) {
	if _, err := exec.LookPath("apt-get"); err != nil {
		t.Skip("needs apt")
	}
	const fallback = "http://deb.debian.org/debian/"
	// A source has a URI, the prefix of its files in apt's lists directory, and an origin.
	type source struct{ uri, prefix, origin string }
	docker := source{"https://docker.example/debian", "docker.example_debian", "Docker"}
	for name, test := range map[string]struct {
		sources []source
		want    string
	}{
		"Debian after another source": {[]source{docker, {"http://mirror.example/debian", "mirror.example_debian", "Debian"}}, "http://mirror.example/debian/"},
		"Debian's cloud image":        {[]source{{"mirror+file:/etc/apt/debian.list", "_etc_apt_debian.list", "Debian"}}, fallback},
		"Ubuntu":                      {[]source{{"http://mirror.example/ubuntu", "mirror.example_ubuntu", "Ubuntu"}}, fallback},
		"GitHub's runner":             {[]source{docker, {"mirror+file:/etc/apt/apt-mirrors.txt", "_etc_apt_apt-mirrors.txt", "Ubuntu"}}, fallback},
		"no sources":                  {nil, fallback},
	} {
		dir := t.TempDir()
		files := map[string]string{
			"apt.conf": fmt.Sprintf("Dir %q;\nDir::Etc %[1]q;\nDir::State::lists %[1]q;\nDir::Cache %[1]q;\nDir::State::status \"/dev/null\";\n", dir),
		}
		for _, s := range test.sources {
			files["sources.list"] += "deb [arch=amd64 trusted=yes] " + s.uri + " stable main\n"
			files[s.prefix+"_dists_stable_Release"] = fmt.Sprintf("Origin: %s\nLabel: %[1]s\nSuite: stable\n", s.origin)
			files[s.prefix+"_dists_stable_main_binary-amd64_Packages"] = "Package: a\nVersion: 1\nArchitecture: all\n"
		}
		for file, text := range files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := runBuildScript(t, dir, `"$BUILD/mirror.sh"`, "APT_CONFIG="+filepath.Join(dir, "apt.conf")); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
