package server

import (
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	// checkout is the root of the repository.
	checkout = "../../.."
	// release is the guest's Debian release.
	release = "trixie"
	// guestAddress is an unused address in the rig's LAN.
	guestAddress = "10.190.0.100"
	// waitTimeout limits each command and each wait. It is only reached if something hangs.
	waitTimeout = 15 * time.Minute
)

// guest is a QEMU machine in the LAN of a rig. Closing the rig kills it.
type guest struct {
	t   *testing.T // the running step
	lan *rig.Space
	// key is both the SSH host key and the key with which the test logs in.
	key    ssh.Signer
	client *ssh.Client
	qemu   *rig.Proc
}

// newGuest creates a guest and boots it. It copies the files and directories in uploads to /root.
func newGuest(t *testing.T, uploads ...string) *guest {
	t.Helper()
	g := &guest{t: t, lan: &rig.Start(t, rig.Config{NoEngine: true}).LAN.Space}
	g.createDisk(uploads)
	for _, line := range []string{"tuntap add tap0 mode tap", "link set tap0 master br0 up"} {
		rig.Must[string](t)(g.lan.Run(t.Context(), "ip", strings.Fields(line)...))
	}
	g.boot()
	return g
}

// createDisk writes the files "disk" and "kernel" to the LAN's directory.
func (g *guest) createDisk(uploads []string) {
	t := g.t
	t.Helper()
	root := filepath.Join(g.lan.Dir, "root")
	onHost(t, "cp", "-a", onHost(t, checkout+"/build/guest.sh", release), root)
	onHost(t, "cp", append([]string{"-r", "-t", filepath.Join(root, "root")}, uploads...)...)

	_, private, err := ed25519.GenerateKey(nil)
	check(t, err)
	g.key = rig.Must[ssh.Signer](t)(ssh.NewSignerFromKey(private))
	hostKey := pem.EncodeToMemory(rig.Must[*pem.Block](t)(ssh.MarshalPrivateKey(private, "")))
	publicKey := string(ssh.MarshalAuthorizedKey(g.key.PublicKey()))
	network := fmt.Sprintf("[Match]\nName=en*\n[Network]\nAddress=%s/24\nGateway=%s\n", guestAddress, g.lan.Address)
	for path, text := range map[string]string{
		"etc/hostname":                     "node-1\n",
		"etc/hosts":                        "127.0.0.1 localhost\n127.0.1.1 node-1\n",
		"etc/resolv.conf":                  fmt.Sprintf("nameserver %s\n", g.lan.Address), // refuses every query
		"etc/systemd/network/lan.network":  network,
		"etc/ssh/ssh_host_ed25519_key":     string(hostKey),
		"etc/ssh/ssh_host_ed25519_key.pub": publicKey,
		"root/.ssh/authorized_keys":        publicKey,
	} {
		path = filepath.Join(root, path)
		check(t, os.MkdirAll(filepath.Dir(path), 0o700))
		check(t, os.RemoveAll(path))
		check(t, os.WriteFile(path, []byte(text), 0o644))
	}
	check(t, os.Chmod(filepath.Join(root, "etc/ssh/ssh_host_ed25519_key"), 0o600))
	onHost(t, "systemctl", "--root="+root, "enable", "--quiet", "systemd-networkd")
	// These timers would start at random times, and apt's would take the lock of the package database.
	onHost(t, "systemctl", "--root="+root, "mask", "--quiet",
		"apt-daily.timer", "apt-daily-upgrade.timer", "fstrim.timer")

	onHost(t, "cp", filepath.Join(root, "vmlinuz"), filepath.Join(g.lan.Dir, "kernel")) // a link to the newest kernel
	onHost(t, "mkfs.ext4", "-q", "-E", "lazy_itable_init=0", "-d", root, filepath.Join(g.lan.Dir, "disk"), "10G")
	check(t, os.RemoveAll(root))
}

// boot starts QEMU, and waits until systemd has started all units.
func (g *guest) boot() {
	t := g.t
	t.Helper()
	// With -icount, the guest's clock counts instructions, so a busy host causes no timeouts in the guest.
	args := strings.Fields(`-accel tcg -icount shift=0 -cpu Nehalem -smp 1 -m 1G
		-nodefaults -display none -serial stdio -no-reboot
		-netdev tap,id=lan,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=lan,romfile=
		-device virtio-rng-pci -device nvme,serial=jaco,drive=disk`)
	args = append(args,
		"-drive", "id=disk,if=none,format=raw,cache=unsafe,file="+filepath.Join(g.lan.Dir, "disk"),
		"-kernel", filepath.Join(g.lan.Dir, "kernel"),
		"-append", "root=/dev/nvme0n1 rootwait rw console=ttyS0 loglevel=4 panic=-1 mitigations=off")
	config := rig.ProcConfig{Name: "console", Path: "qemu-system-x86_64", Args: args}
	g.qemu = rig.Must[*rig.Proc](t)(g.lan.Start(t.Context(), config))
	g.eventually("the SSH server", func() (bool, string) {
		if !g.qemu.Running() {
			t.Fatalf("QEMU exited during the boot: %v\n%s", g.qemu.Err(), g.qemu.Tail(30))
		}
		err := g.connect()
		return err == nil, fmt.Sprint(err)
	})
	g.run("systemctl is-system-running --wait || { systemctl --failed; exit 1; }")
}

// connect opens the SSH connection that all commands share.
func (g *guest) connect() error {
	address := net.JoinHostPort(guestAddress, "22")
	conn, err := g.lan.NetNS.DialContext(g.t.Context(), "tcp", address)
	if err != nil {
		return err
	}
	session, channels, requests, err := ssh.NewClientConn(conn, address, &ssh.ClientConfig{
		User:              "root",
		Auth:              []ssh.AuthMethod{ssh.PublicKeys(g.key)},
		HostKeyCallback:   ssh.FixedHostKey(g.key.PublicKey()),
		HostKeyAlgorithms: []string{ssh.KeyAlgoED25519},
	})
	if err != nil {
		return err
	}
	g.client = ssh.NewClient(session, channels, requests)
	return nil
}

// reboot shuts the guest down cleanly, and boots it again.
func (g *guest) reboot() {
	g.t.Helper()
	out, _ := g.try("systemctl reboot") // the shutdown can close the connection before the command returns
	g.eventually("the shutdown", func() (bool, string) { return !g.qemu.Running(), out + "\n" + g.qemu.Tail(30) })
	g.client.Close()
	g.boot()
}

// try runs a script as root in /root, and returns its combined output.
func (g *guest) try(script string) (string, error) {
	client := g.client
	watchdog := time.AfterFunc(waitTimeout, func() { client.Close() })
	defer watchdog.Stop()
	session, err := client.NewSession()
	if err != nil {
		return "", fmt.Errorf("open an SSH session: %w", err)
	}
	defer session.Close()
	out, err := session.CombinedOutput("set -euo pipefail; export DEBIAN_FRONTEND=noninteractive\n" + script)
	return strings.TrimSpace(string(out)), err
}

// run is like try, but fails the test if the script fails.
func (g *guest) run(script string) string {
	g.t.Helper()
	out, err := g.try(script)
	if err != nil {
		g.t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return out
}

// expect checks the output of a script.
func (g *guest) expect(script, want string) {
	g.t.Helper()
	if got := g.run(script); got != want {
		g.t.Errorf("%s\nprints %q, want %q", script, got, want)
	}
}

// write creates a file below /root. The text must end with a newline.
func (g *guest) write(path, text string) {
	g.t.Helper()
	g.run(fmt.Sprintf("mkdir -p %s\ncat >%s <<'END'\n%sEND", filepath.Dir(path), path, text))
}

func (g *guest) eventually(desc string, cond func() (bool, string)) {
	g.t.Helper()
	rig.Eventually(g.t, waitTimeout, desc, func(context.Context) (bool, string) { return cond() })
}

// onHost runs a program outside of the guest, and returns its standard output.
func onHost(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
