package host

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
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
	for _, program := range []string{"jaco", "jacod"} {
		info, err := buildinfo.ReadFile(filepath.Join(m.root, "usr/bin", program))
		if err != nil || len(info.Deps) == 0 {
			t.Fatalf("cannot list the modules of %s: %v", program, err)
		}
		headings := []string{"Go " + info.GoVersion + ": LICENSE"}
		var modules []string
		for _, module := range info.Deps {
			modules = append(modules, module.Path)
		}
		directories := strings.Split(run(t, nil, "go", append([]string{"list", "-m", "-f", "{{.Dir}}"}, modules...)...), "\n")
		for i, module := range info.Deps {
			heading := module.Path + " " + module.Version + ": "
			headings = append(headings, heading)
			files, err := os.ReadDir(directories[i])
			if err != nil {
				t.Fatal(err)
			}
			for _, file := range files {
				if strings.HasPrefix(file.Name(), "NOTICE") {
					headings = append(headings, heading+file.Name())
				}
			}
		}
		for _, heading := range headings {
			if !strings.Contains(notices, "\n==== "+heading) {
				t.Errorf("the notices lack %q, which %s needs", heading, program)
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
