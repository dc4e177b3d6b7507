package tests

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// busyBoxRoot is a root directory whose only programs are those of BusyBox. Its folder /dist holds a
// release.
type busyBoxRoot struct {
	t   *testing.T
	dir string
}

func newBusyBoxRoot(t *testing.T) *busyBoxRoot {
	t.Helper()
	busybox, err := exec.LookPath("busybox")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and busybox; install it with build/deps.sh test")
	}
	r := &busyBoxRoot{t, t.TempDir()}
	r.copy(busybox, "/bin/busybox")
	libraries, _ := exec.CommandContext(t.Context(), "ldd", busybox).Output() // fails for a static program
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		r.copy(path, path)
	}
	r.copy("../build/install.sh", "/dist/install.sh")
	r.copy("../build/package/scripts/before.sh", "/jaco/before.sh")
	for _, path := range []string{"/dev/null", "/tmp/.keep", "/jaco/bin/jaco", "/jaco/bin/jacod", "/jaco/jacod.yaml", "/jaco/jacod.service", "/jaco/jacod-edge.service"} {
		r.write(path, path)
	}
	r.write("/dist/jaco_"+runtime.GOARCH+".apk", "package")
	if out, err := r.run(`for name in $(/bin/busybox --list); do [ -e /bin/$name ] || /bin/busybox ln -s busybox /bin/$name; done
		tar -czf /dist/jaco_` + runtime.GOARCH + `.tar.gz jaco`); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	sums := ""
	for _, name := range []string{"jaco_" + runtime.GOARCH + ".apk", "jaco_" + runtime.GOARCH + ".tar.gz"} {
		sums += fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(r.read("/dist/"+name))), name)
	}
	r.write("/dist/SHA256SUMS", sums)
	return r
}

func (r *busyBoxRoot) copy(from, to string) {
	r.t.Helper()
	data, err := os.ReadFile(from)
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(to, string(data))
}

func (r *busyBoxRoot) write(path, data string) {
	r.t.Helper()
	path = filepath.Join(r.dir, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(data), 0o755); err != nil {
		r.t.Fatal(err)
	}
}

// read returns a file's content, or "" if the file does not exist.
func (r *busyBoxRoot) read(path string) string {
	data, _ := os.ReadFile(filepath.Join(r.dir, path))
	return string(data)
}

// record adds a program that appends its command line to /calls.
func (r *busyBoxRoot) record(name string) {
	r.write("/bin/"+name, "#!/bin/sh\necho "+name+" \"$@\" >>/calls\n")
}

func (r *busyBoxRoot) run(script string) (string, error) {
	cmd := exec.CommandContext(r.t.Context(), "/bin/busybox", "sh", "-ec", script)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = "/", []string{"PATH=/bin"}, &syscall.SysProcAttr{Chroot: r.dir}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestInstallWithBusyBox(t *testing.T) {
	const install = "sh /dist/install.sh"
	apk := "jaco_" + runtime.GOARCH + ".apk"
	t.Run("apk", func(t *testing.T) {
		r := newBusyBoxRoot(t)
		r.record("apk")
		if out, err := r.run(install); err != nil || r.read("/calls") != "apk add --allow-untrusted ./"+apk+"\n" {
			t.Errorf("%v: %s\ncalls: %s", err, out, r.read("/calls"))
		}
	})
	t.Run("tarball", func(t *testing.T) {
		r := newBusyBoxRoot(t)
		r.record("systemctl")
		r.write("/etc/jaco/jacod.yaml", "name: mine\n")
		if out, err := r.run(install + "; test -x /usr/local/bin/jacod; test -f /etc/systemd/system/jacod-edge.service"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if calls := r.read("/calls"); !strings.HasSuffix(calls, "systemctl restart jacod\n") || r.read("/etc/jaco/jacod.yaml") != "name: mine\n" {
			t.Errorf("calls: %s\njacod.yaml: %s", calls, r.read("/etc/jaco/jacod.yaml"))
		}
	})
	for name, damaged := range map[string]string{"damaged package": apk, "no checksum": "SHA256SUMS"} {
		t.Run(name, func(t *testing.T) {
			r := newBusyBoxRoot(t)
			r.record("apk")
			r.write("/dist/"+damaged, "")
			if out, err := r.run(install); err == nil || !strings.Contains(out, "does not match its checksum") || r.read("/calls") != "" {
				t.Errorf("%v: %s\ncalls: %s", err, out, r.read("/calls"))
			}
		})
	}
}
