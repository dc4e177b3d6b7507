package host

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// checkPackageVersion checks that the installed binaries print the checkout's version, and that dpkg
// sorts an untagged build between the unversioned packages and the release.
func (m *machine) checkPackageVersion() {
	t := m.t
	t.Helper()
	version := run(t, nil, "env", "-C", "../../..", "build/version.sh")
	for _, program := range []string{"jaco", "jacod"} {
		if got, want := m.run(program+" version"), program+" "+version; got != want {
			t.Errorf("%s: %s prints the version %q, want %q", m.name, program, got, want)
		}
	}
	release := run(t, nil, "cat", "../../../VERSION")
	order := "lt"
	if version == "v"+release {
		order = "eq"
	}
	installed := m.run("dpkg-query -W -f '${Version}' jaco")
	t.Logf("%s: jaco %s, package %s", m.name, version, installed)
	m.run(fmt.Sprintf("dpkg --compare-versions %s %s %s", installed, order, strings.ReplaceAll(release, "-", "~")))
	m.run("dpkg --compare-versions " + installed + " gt 0.0.0+git20991231235959")
}

// checkNotices checks that the installed notices cover Go and every module in the installed binaries, and
// that the other release files contain the notices too.
func (m *machine) checkNotices() {
	t := m.t
	t.Helper()
	const name = "THIRD_PARTY_NOTICES.txt"
	const path = "usr/share/doc/jaco/" + name
	notices := m.run("cat /" + path)
	directories := moduleDirectories(t)
	for _, program := range []string{"jaco", "jacod"} {
		info, err := buildinfo.ReadFile(filepath.Join(m.root, "usr/bin", program))
		if err != nil || len(info.Deps) == 0 {
			t.Fatalf("cannot list the modules of %s: %v", program, err)
		}
		if !strings.Contains(notices, "\n==== Go "+info.GoVersion+": LICENSE") {
			t.Errorf("the notices lack the licence of %s", info.GoVersion)
		}
		for _, module := range info.Deps {
			if !strings.Contains(notices, "\n==== "+module.Path+" "+module.Version+": ") {
				t.Errorf("the notices lack the module %s %s of %s", module.Path, module.Version, program)
			}
			files, err := filepath.Glob(filepath.Join(directories[module.Path], "NOTICE*"))
			check(t, err)
			for _, file := range files {
				text, err := os.ReadFile(file)
				check(t, err)
				if !strings.Contains(notices, strings.TrimSpace(string(text))) {
					t.Errorf("the notices lack the text of %s", file)
				}
			}
		}
	}
	if !strings.Contains(notices, "https://proxy.golang.org/github.com/hashicorp/raft/@v/") {
		t.Error("the notices lack the address of raft's sources, which are under the MPL")
	}
	file := "/root/dist/jaco_" + runtime.GOARCH
	m.run("cmp /root/dist/" + name + " /" + path)
	m.run("tar -xzOf " + file + ".tar.gz jaco/" + name + " | cmp - /" + path)
	m.run("tar -xzOf " + file + ".apk " + path + " | cmp - /" + path)
	m.run("grep -q " + name + " " + file + ".rpm") // the header lists the files
}

// moduleDirectories returns the directory of each module that the binaries use, by module path.
func moduleDirectories(t *testing.T) map[string]string {
	t.Helper()
	const format = "{{with .Module}}{{.Path}} {{.Dir}}{{end}}"
	out, err := exec.CommandContext(t.Context(), "go", "-C", "../../..", "list", "-deps", "-f", format, "./cmd/jaco", "./cmd/jacod").Output()
	check(t, err)
	directories := map[string]string{}
	for line := range strings.Lines(string(out)) {
		module, directory, _ := strings.Cut(strings.TrimSpace(line), " ")
		directories[module] = directory
	}
	return directories
}
