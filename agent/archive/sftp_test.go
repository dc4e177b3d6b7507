package archive

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// newKey generates an SSH key pair and returns both keys as text.
func newKey(t *testing.T, kind, path string) (private, public string) {
	t.Helper()
	if output, err := exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", kind, "-N", "", "-f", path).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	both := make([]string, 2)
	for i, name := range []string{path, path + ".pub"} {
		data, err := os.ReadFile(name)
		must(t, err)
		both[i] = string(data)
	}
	return both[0], both[1]
}

// serveSFTP starts OpenSSH's server on IPv4 loopback.
func serveSFTP(t *testing.T) Place {
	t.Helper()
	return serveSFTPAt(t, freeAddress(t))
}

func serveSFTPAt(t *testing.T, address string) Place {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("sshd needs root")
	}
	directory := t.TempDir()
	_, hostKey := newKey(t, "ed25519", filepath.Join(directory, "host"))
	_, otherKey := newKey(t, "ecdsa", filepath.Join(directory, "other"))
	private, public := newKey(t, "ed25519", filepath.Join(directory, "client"))
	must(t, os.WriteFile(filepath.Join(directory, "authorized"), []byte(public), 0o600))
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	config := filepath.Join(directory, "config")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `ListenAddress %s
HostKey %[2]s/host
HostKey %[2]s/other
AuthorizedKeysFile %[2]s/authorized
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
PermitRootLogin yes
Subsystem sftp internal-sftp
`, address, directory), 0o600))
	must(t, os.MkdirAll("/run/sshd", 0o755)) // sshd requires it, but it is missing if sshd never ran
	program, err := exec.LookPath("/usr/sbin/sshd")
	must(t, err)
	serve(t, address, program, "-D", "-e", "-f", config)
	number, err := strconv.Atoi(port)
	must(t, err)
	return Place{Password: "correct horse", SFTP: &SFTP{
		Host: host, Port: number, User: "root", Path: filepath.Join(directory, "repository"),
		PrivateKey: private, KnownHosts: fmt.Sprintf("[%s]:%s %s[%[1]s]:%s %[4]s", host, port, hostKey, otherKey),
	}}
}

func TestSFTP(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(17, 18))
	place := serveSFTP(t)
	roundTrip(t, place, random)
	t.Run("full", func(t *testing.T) {
		server, root := *place.SFTP, t.TempDir()
		server.Path = filepath.Join(mount(t, "size=4m"), "repository")
		write(t, random, filepath.Join(root, "large"), 20<<20)
		if _, err := newClient(t).SaveFiles(t.Context(), Place{Password: place.Password, SFTP: &server}, volume, root); !errors.Is(err, ErrFull) {
			t.Errorf("error %v, want ErrFull", err)
		}
	})
	stranger, strangersKey := newKey(t, "ed25519", filepath.Join(t.TempDir(), "stranger"))
	for name, change := range map[string]func(*SFTP){
		"unknown key":      func(s *SFTP) { s.PrivateKey = stranger },
		"no key":           func(s *SFTP) { s.PrivateKey = "none" },
		"unknown host":     func(s *SFTP) { s.KnownHosts = "other.example.com " + strangersKey },
		"changed host key": func(s *SFTP) { s.KnownHosts = strings.Fields(s.KnownHosts)[0] + " " + strangersKey },
	} {
		server := *place.SFTP
		change(&server)
		_, err := newClient(t).Snapshots(t.Context(), Place{Password: place.Password, SFTP: &server}, volume)
		if !errors.Is(err, ErrRefused) || strings.Contains(err.Error(), "ssh.ClientConfig") {
			t.Errorf("%s: error %v, want ErrRefused", name, err)
		}
	}
}

func TestSFTPOverIPv6(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skipf("no IPv6 loopback: %v", err)
	}
	must(t, listener.Close())
	place, data := serveSFTPAt(t, listener.Addr().String()), newSample(t)
	saved, err := data.save(t, newClient(t), place, false)
	must(t, err)
	must(t, data.restore(t, newClient(t), place, saved))
}
