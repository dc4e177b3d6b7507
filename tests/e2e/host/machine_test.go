package host

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// machines holds the state that a test's machines share, including the network between them.
type machines struct {
	t        *testing.T
	prefix   string // prefix of all resource names; the suite runner cleans up by it
	dir      string
	template string     // the root file system that each machine starts from
	gateway  netip.Addr // the bridge's address, which is the first of the machines' /24 network
	count    int
}

// machine is one systemd-nspawn container. The last byte of its address is 10 plus its number.
type machine struct {
	*machines
	name    string
	number  int
	address netip.Addr
	root    string
	options []string  // additional arguments of systemd-nspawn
	boots   *exec.Cmd // the systemd-nspawn process; nil while the machine is off
}

const (
	// bootTime is the timeout for systemd to finish booting, and endTime the timeout for a clean
	// shutdown.
	bootTime = 2 * time.Minute
	endTime  = 2 * time.Minute
	// bridge is the name of the bridge that connects the machines. It has its own network
	// namespace.
	bridge = "br0"
)

// newMachines creates a network for machines that have Docker and ufw. The network overlaps JACO's
// default address pool, so that init has to pick another one.
func newMachines(t *testing.T) *machines {
	t.Helper()
	return newMachinesFrom(t, run(t, nil, "../../../build/machine.sh", "bookworm"), netip.MustParseAddr("10.77.0.1"))
}

// newMachinesFrom creates a network for machines that start as copies of template.
func newMachinesFrom(t *testing.T, template string, gateway netip.Addr) *machines {
	t.Helper()
	if _, err := exec.LookPath("systemd-nspawn"); err != nil {
		t.Fatalf("%v: run build/deps.sh test-all", err)
	}
	all := &machines{t: t, prefix: "jaco-" + os.Getenv(rig.RunEnv) + "-host", template: template, gateway: gateway}
	all.dir = filepath.Join(os.TempDir(), all.prefix)
	check(t, os.MkdirAll(all.dir, 0o755))
	t.Cleanup(func() { check(t, os.RemoveAll(all.dir)) })
	lan := all.prefix + "-lan"
	ip(t, "netns add "+lan)
	t.Cleanup(func() { ip(t, "netns del "+lan) })
	// By default a bridge takes the lowest MAC address of its ports. The gateway's address would
	// then change when a machine is turned off, and the other machines' ARP caches would be stale.
	ip(t, "-n "+lan+" link add "+bridge+" address 02:00:00:00:00:01 type bridge")
	ip(t, "-n "+lan+" addr add "+gateway.String()+"/24 dev "+bridge)
	ip(t, "-n "+lan+" link set "+bridge+" up")
	return all
}

// add creates a machine with the name node-N and boots it.
func (all *machines) add() *machine {
	all.t.Helper()
	return all.addNamed(fmt.Sprintf("node-%d", all.count+1))
}

// addNamed creates a machine and boots it, passing options to systemd-nspawn.
func (all *machines) addNamed(name string, options ...string) *machine {
	t := all.t
	t.Helper()
	all.count++
	m := &machine{machines: all, number: all.count, name: name, options: options}
	address := all.gateway.As4()
	address[3] = byte(10 + m.number)
	m.address = netip.AddrFrom4(address)
	m.root = filepath.Join(all.dir, m.name)
	run(t, nil, "cp", "-a", all.template, m.root)
	m.write("etc/hostname", m.name+"\n")
	m.write("etc/hosts", "127.0.0.1 localhost\n127.0.1.1 "+m.name+"\n")
	m.write("etc/resolv.conf", "nameserver "+all.gateway.String()+"\n") // only TestTutorial runs a DNS server there
	m.write("etc/machine-id", "")
	m.write("etc/systemd/network/lan.network", fmt.Sprintf("[Match]\nName=lan0\n[Network]\nAddress=%s/24\nGateway=%s\nIPv6AcceptRA=no\n", m.address, all.gateway))
	// The cgroup file systems are mounted read-only in the container. Remount them writable before
	// systemd starts.
	m.write("sbin/boot", "#!/bin/sh\nfor g in /sys/fs/cgroup /sys/fs/cgroup/*/; do mount -o remount,bind,rw \"${g%/}\" 2>/dev/null; done\nexec /lib/systemd/systemd\n")
	check(t, os.Chmod(filepath.Join(m.root, "sbin/boot"), 0o755))
	run(t, nil, "systemctl", "--root="+m.root, "enable", "--quiet", "systemd-networkd")
	t.Cleanup(func() {
		m.cutPower()
		m.forgetGroups()
	})
	m.boot()
	return m
}

func (m *machine) write(path, text string) {
	m.t.Helper()
	path = filepath.Join(m.root, path)
	check(m.t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(m.t, os.RemoveAll(path))
	check(m.t, os.WriteFile(path, []byte(text), 0o644))
}

// boot turns the machine on and waits until systemd has started everything.
func (m *machine) boot() {
	m.t.Helper()
	m.turnOn()
	m.eventually(bootTime, "the boot to be over", func() (bool, string) {
		state, err := m.try("systemctl is-system-running || true")
		return err == nil && (state == "running" || state == "degraded"), state
	})
}

// port returns the name of the bridge's end of the machine's veth pair.
func (m *machine) port() string { return "port" + strconv.Itoa(m.number) }

// turnOn starts the machine without waiting for it to boot. Each boot gets a new network namespace,
// so that no kernel network state survives a reboot.
func (m *machine) turnOn() {
	m.t.Helper()
	ns, lan := m.prefix+"-"+m.name, m.prefix+"-lan"
	ip(m.t, "netns add "+ns)
	ip(m.t, "-n "+ns+" link add lan0 type veth peer name "+m.port()+" netns "+lan)
	ip(m.t, "-n "+lan+" link set "+m.port()+" master "+bridge+" up")
	script := `for g in "$@"; do echo $$ >"$g/cgroup.procs"; shift; done
		exec systemd-nspawn --directory="$ROOT" --machine="$NAME" --register=no --keep-unit --network-namespace-path="/run/netns/$NS" \
			--capability=all --system-call-filter="@keyring bpf" --bind=/dev/net/tun --console=read-only --resolv-conf=off --link-journal=no $OPTIONS /sbin/boot`
	m.boots = exec.Command("bash", append([]string{"-euc", script, "boot"}, m.groups()...)...) //nolint:gosec // the process outlives a subtest; cutPower kills it
	m.boots.Env = append(os.Environ(), "ROOT="+m.root, "NAME="+m.name, "NS="+ns, "OPTIONS="+strings.Join(m.options, " "), "SYSTEMD_NSPAWN_API_VFS_WRITABLE=network")
	console, err := os.Create(m.root + ".console")
	check(m.t, err)
	defer console.Close()
	m.boots.Stdout, m.boots.Stderr = console, console
	m.boots.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check(m.t, m.boots.Start())
}

// groups creates a cgroup for the machine in each hierarchy and returns their paths.
func (m *machine) groups() []string {
	m.t.Helper()
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	check(m.t, err)
	var groups []string
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if _, kind, _ := strings.Cut(line, " - "); !strings.HasPrefix(kind, "cgroup") {
			continue
		}
		group := filepath.Join(fields[4], m.prefix+"-"+m.name)
		check(m.t, os.MkdirAll(group, 0o755))
		for _, name := range []string{"cpuset.cpus", "cpuset.mems"} { // empty in a new cgroup v1 group
			if data, err := os.ReadFile(filepath.Join(fields[4], name)); err == nil {
				check(m.t, os.WriteFile(filepath.Join(group, name), data, 0))
			}
		}
		if clone := filepath.Join(group, "cgroup.clone_children"); strings.Contains(group, "cpuset") {
			check(m.t, os.WriteFile(clone, []byte("1"), 0))
		}
		groups = append(groups, group)
	}
	return groups
}

// limitMemory limits the memory of all processes that the machine's systemd starts.
func (m *machine) limitMemory(limit int) {
	m.t.Helper()
	for _, group := range m.groups() {
		for _, name := range []string{"memory.max", "memory.limit_in_bytes"} { // cgroup v2 and v1
			file := filepath.Join(group, name)
			if _, err := os.Stat(file); err == nil {
				check(m.t, os.WriteFile(file, []byte(strconv.Itoa(limit)), 0))
				return
			}
		}
	}
	m.t.Fatalf("cannot limit the memory of %s: it has no memory cgroup", m.name)
}

// forgetGroups removes the machine's cgroups and their descendants.
func (m *machine) forgetGroups() {
	for _, group := range m.groups() {
		// Remove children first. A busy cgroup is left for the suite runner to clean up.
		_ = exec.Command("find", group, "-depth", "-type", "d", "-exec", "rmdir", "{}", "+").Run() //nolint:gosec // short-lived, so it needs no context
	}
}

// leader returns the host PID of the machine's init process.
func (m *machine) leader() (string, error) {
	if m.boots == nil {
		return "", fmt.Errorf("%s is off", m.name)
	}
	pid := strconv.Itoa(m.boots.Process.Pid)
	children, err := os.ReadFile(filepath.Join("/proc", pid, "task", pid, "children"))
	first, _, _ := strings.Cut(string(children), " ")
	if err != nil {
		return "", fmt.Errorf("find the init process of %s: %w", m.name, err)
	}
	if first == "" {
		return "", fmt.Errorf("%s has no init process", m.name)
	}
	return first, nil
}

// end sends signal to the machine's init process, waits for the machine to exit, and removes its
// network.
func (m *machine) end(signal syscall.Signal) {
	m.t.Helper()
	first, err := m.leader()
	check(m.t, err)
	pid, err := strconv.Atoi(first)
	check(m.t, err)
	check(m.t, syscall.Kill(pid, signal))
	ended := make(chan error, 1)
	go func() { ended <- m.boots.Wait() }()
	select {
	case <-ended: // the exit status only reflects the signal
	case <-time.After(endTime):
		m.t.Fatalf("%s does not end", m.name)
	}
	m.boots = nil
	ip(m.t, "-n "+m.prefix+"-lan link del "+m.port()) // the kernel deletes namespaces asynchronously
	ip(m.t, "netns del "+m.prefix+"-"+m.name)
}

// powerOff shuts the machine down cleanly. cutPower, below, kills it.
func (m *machine) powerOff() { m.t.Helper(); m.end(syscall.Signal(34 + 4)) } // SIGRTMIN+4; see systemd(1)

func (m *machine) cutPower() {
	m.t.Helper()
	if m.boots != nil {
		m.end(syscall.SIGKILL)
	}
}

// try runs a script as root on the machine and returns its combined output.
func (m *machine) try(script string) (string, error) { return m.tryWithin(5*time.Minute, script) }

// tryWithin is like try, but with the given timeout.
func (m *machine) tryWithin(timeout time.Duration, script string) (string, error) {
	first, err := m.leader()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(m.t.Context(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "-t", first, "-m", "-u", "-i", "-n", "-p", "-C", "-r", "-w", "env", "-i", //nolint:gosec // the script comes from the test
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "USER=root", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive",
		"bash", "-euo", "pipefail", "-c", script)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err = cmd.Run()
	return strings.TrimSpace(out.String()), err
}

// run is like try, but fails the test if the script fails.
func (m *machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.t.Fatalf("%s: %s\n%v\n%s", m.name, script, err, out)
	}
	return out
}

func (m *machine) eventually(within time.Duration, desc string, cond func() (bool, string)) {
	m.t.Helper()
	rig.Eventually(m.t, within, m.name+": "+desc, func(context.Context) (bool, string) { return cond() })
}

func ip(t *testing.T, line string) {
	t.Helper()
	run(t, nil, "ip", strings.Fields(line)...)
}

// run runs a program on the host and returns the last line of its standard output.
func run(t *testing.T, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), name, args...) // cleanup functions also call run
	var stderr bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, stderr.String())
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return lines[len(lines)-1]
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
