package firewall

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// These tests never touch the host's network namespace. When run as root, the test binary
// re-executes itself in a new namespace. Each test that needs the kernel then creates another
// namespace on its own thread.

// childEnv is the environment variable that marks the re-executed test binary.
const childEnv = "JACO_FIREWALL_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" || os.Geteuid() != 0 {
		os.Exit(m.Run())
	}
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), childEnv+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	if cmd.ProcessState == nil {
		fmt.Fprintln(os.Stderr, "run the tests in a network namespace:", err)
		os.Exit(1)
	}
	os.Exit(cmd.ProcessState.ExitCode())
}

// newNamespace moves the calling goroutine into a new network namespace, which lasts until the test
// ends.
func newNamespace(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 || os.Getenv(childEnv) == "" {
		t.Skip("network namespaces need root")
	}
	runtime.LockOSThread() // never unlocked, so the thread exits with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	run(t, "ip link set lo up")
}

// newFirewall returns a Firewall that is closed when the test ends.
func newFirewall(t testing.TB) *Firewall {
	t.Helper()
	f := New(Options{Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	return f
}

// mustSet calls Set and fails the test on an error.
func mustSet(t testing.TB, f *Firewall, c Config) Result {
	t.Helper()
	result, err := f.Set(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// run runs one command per line in the test's namespace.
func run(t testing.TB, commands string) string {
	t.Helper()
	return runAll(t, slices.Collect(strings.Lines(commands)))
}

// runAll runs commands, each prefixed with wrapper. It batches consecutive ip commands into one
// process, because starting ip takes longer than the command itself.
func runAll(t testing.TB, commands []string, wrapper ...string) string {
	t.Helper()
	out := ""
	for i := 0; i < len(commands); i++ {
		words, input := strings.Fields(commands[i]), ""
		if len(words) == 0 {
			continue
		}
		if batched(commands[i]) {
			first := i
			for i+1 < len(commands) && batched(commands[i+1]) {
				i++
			}
			for _, c := range commands[first : i+1] {
				input += strings.TrimPrefix(strings.TrimSpace(c), "ip ") + "\n"
			}
			words = []string{"ip", "-batch", "-"}
		}
		words = slices.Concat(wrapper, words)
		cmd := exec.Command(words[0], words[1:]...)
		cmd.Stdin = strings.NewReader(input)
		output, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s%s", strings.Join(words, " "), err, input, output)
		}
		out += string(output)
	}
	return out
}

// batched reports whether command can run in "ip -batch", which does not accept options.
func batched(command string) bool {
	rest, found := strings.CutPrefix(strings.TrimSpace(command), "ip ")
	return found && !strings.HasPrefix(rest, "-")
}

// nft runs an nft script.
func nft(t testing.TB, script string) {
	t.Helper()
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("nft: %v\n%s\n%s", err, out, script)
	}
}

// listing returns the table as nft prints it, without counter values. It returns "" if the table
// does not exist.
func listing(t testing.TB) string {
	t.Helper()
	var out, problem bytes.Buffer
	cmd := exec.Command("nft", "-s", "list", "table", "inet", tableName)
	cmd.Stdout, cmd.Stderr = &out, &problem
	if err := cmd.Run(); err != nil {
		if strings.Contains(problem.String(), "No such file") {
			return ""
		}
		t.Fatalf("nft: %v\n%s", err, problem.String())
	}
	return out.String()
}

func prefix(s string) netip.Prefix { return netip.MustParsePrefix(s) }

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

func prefixes(list ...string) []netip.Prefix {
	out := make([]netip.Prefix, len(list))
	for i, s := range list {
		out[i] = prefix(s)
	}
	return out
}

// sample returns the configuration of a node in a cluster of four, one of which is an ingress node.
// It has an internal network and two others, one of them on two bridges.
func sample() Config {
	a := prefixes("10.64.0.16/28", "10.64.0.32/28", "10.64.16.16/28")
	return Config{
		Mesh: "jaco0", Vacant: "jaco-vacant", MeshAddress: addr("10.64.0.1"), Pool: prefix("10.64.0.0/10"),
		Peers:   []netip.Addr{addr("10.64.16.1"), addr("10.64.32.1"), addr("10.64.48.1")},
		Ingress: []netip.Addr{addr("10.64.32.1")},
		Bridges: []Bridge{
			{Name: "jbA", Network: "a", Subnet: prefix("10.64.0.16/28"), Gateway: addr("10.64.0.17"), Members: a},
			{Name: "jbA2", Network: "a", Subnet: prefix("10.64.0.32/28"), Gateway: addr("10.64.0.33"), Members: a},
			{Name: "jbB", Network: "b", Subnet: prefix("10.64.0.48/28"), Gateway: addr("10.64.0.49"),
				Members: prefixes("10.64.0.48/28", "10.64.16.32/28")},
			{Name: "jbI", Network: "i", Subnet: prefix("10.64.0.64/28"), Gateway: addr("10.64.0.65"),
				Members: prefixes("10.64.0.64/28", "10.64.16.48/28"), Internal: true},
		},
		Published:   []netip.Addr{addr("10.64.0.67")},
		HostGateway: []netip.Addr{addr("10.64.0.19")},
	}
}
