package server

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// kernelTest matches a test of mesh/wireguard that calls the helper "modes", and so has a subtest "kernel".
var kernelTest = regexp.MustCompile(`(?m)^func (Test\w+)\(.*\n(?:\t.*\n|\n)*?\tmodes\(t, `)

// buildWireGuardTests compiles the tests of mesh/wireguard, and returns the path of the binary.
func buildWireGuardTests(t *testing.T) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "wireguard.test")
	onHost(t, "env", "CGO_ENABLED=0", "go", "test", "-vet=off", "-c", "-o", binary, checkout+"/mesh/wireguard")
	return binary
}

// testKernelWireGuard runs the tests that "make unit" skips if the machine's kernel has no WireGuard.
func testKernelWireGuard(g *guest) {
	t := g.t
	var names []string
	for _, file := range rig.Must[[]string](t)(filepath.Glob(checkout + "/mesh/wireguard/*_test.go")) {
		source := rig.Must[[]byte](t)(os.ReadFile(file))
		for _, match := range kernelTest.FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	if len(names) == 0 {
		t.Fatal("no test of mesh/wireguard calls modes; update the pattern kernelTest")
	}
	// New network namespaces inherit these values. They are the values of Ubuntu with Docker.
	g.run("sysctl net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=2 net.ipv4.conf.default.rp_filter=2")
	out := g.run(fmt.Sprintf("./wireguard.test -test.v -test.run '^(%s)$/^kernel$'", strings.Join(names, "|")))
	for _, name := range names {
		if !strings.Contains(out, "--- PASS: "+name+"/kernel ") {
			t.Errorf("%s/kernel was skipped or did not start:\n%s", name, out)
		}
	}
	t.Logf("passed with Linux %s: %v", g.run("uname -r"), names)
}
