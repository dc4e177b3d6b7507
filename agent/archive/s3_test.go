package archive

import (
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// server is a server process that a test has started.
type server struct {
	t       testing.TB
	address string
	command *exec.Cmd
	ended   chan error
	log     *tailWriter
}

// serve starts a program and waits until it listens.
func serve(t testing.TB, address, program string, arguments ...string) *server {
	t.Helper()
	s := &server{t: t, address: address, command: exec.CommandContext(t.Context(), program, arguments...), ended: make(chan error, 1), log: &tailWriter{}}
	s.command.Stdout, s.command.Stderr = s.log, s.log
	must(t, s.command.Start())
	go func() { s.ended <- s.command.Wait() }()
	t.Cleanup(s.stop)
	for {
		connection, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", address)
		if err == nil {
			connection.Close()
			return s
		}
		select {
		case err := <-s.ended:
			t.Fatalf("%s ended: %v\n%s", program, err, s.log.data)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (s *server) stop() {
	if s.ended == nil {
		return
	}
	_ = s.command.Process.Signal(syscall.SIGCONT) // a stopped process would not exit
	_ = s.command.Process.Kill()
	<-s.ended
	s.ended = nil
}

// freeAddress returns an unused loopback address.
func freeAddress(t testing.TB) string {
	t.Helper()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	return listener.Addr().String()
}

// tool builds a program that is pinned in build/tools, and returns its path.
func tool(t testing.TB, module, name string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), "go", "tool", "-n", "-modfile=build/tools/"+module+"/go.mod", name)
	command.Dir, command.Env = "../..", append(os.Environ(), "CGO_ENABLED=0")
	program, err := command.Output()
	must(t, err)
	return strings.TrimSpace(string(program))
}

// serveS3 starts a real S3 server with one bucket, backed by a directory.
func serveS3(t testing.TB) (*server, Place) {
	t.Helper()
	program := tool(t, "s3", "versitygw")
	root := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(root, "data", "backups"), 0o755))
	address := freeAddress(t)
	s := serve(t, address, program, "--access", "node", "--secret", "node-secret", "--port", address, "--quiet",
		"posix", "--sidecar", sidecar(t, root), filepath.Join(root, "data"))
	return s, Place{Password: "correct horse", S3: &S3{
		Endpoint: "http://" + address, Bucket: "backups", Prefix: "jaco/", Region: "us-east-1", AccessKey: "node", SecretKey: "node-secret",
	}}
}

// sidecar creates the directory for the server's object metadata. The server would otherwise use
// extended attributes, which some file systems lack.
func sidecar(t testing.TB, root string) string {
	t.Helper()
	directory := filepath.Join(root, "sidecar")
	must(t, os.Mkdir(directory, 0o755))
	return directory
}

func TestS3(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	_, place := serveS3(t)
	roundTrip(t, place, random)
	t.Run("wrong key", func(t *testing.T) {
		keys := *place.S3
		keys.SecretKey = "other"
		other := Place{Password: place.Password, S3: &keys}
		if _, err := newClient(t).Snapshots(t.Context(), other, volume); !errors.Is(err, ErrRefused) {
			t.Errorf("error %v, want ErrRefused", err)
		}
	})
}

// roundTrip saves, lists, restores and compares.
func roundTrip(t *testing.T, place Place, random *rand.Rand) {
	t.Helper()
	client, root := newClient(t), t.TempDir()
	write(t, random, filepath.Join(root, "a"), 3<<20)
	write(t, random, filepath.Join(root, "b/c"), 100)
	if _, err := client.Snapshots(t.Context(), place, volume); !errors.Is(err, ErrNoRepository) {
		t.Errorf("before the first save: error %v, want ErrNoRepository", err)
	}
	first, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	write(t, random, filepath.Join(root, "d"), 10)
	second, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	listed, err := client.Snapshots(t.Context(), place, volume)
	must(t, err)
	if len(listed) != 2 || listed[0] != first || listed[1] != second || second.Added > 10<<10 {
		t.Errorf("listed %+v, want %+v and %+v", listed, first, second)
	}
	to := t.TempDir()
	// Restore as another node, which has no cache of the repository.
	other := newClient(t)
	must(t, other.RestoreFiles(t.Context(), place, second.ID, to))
	must(t, other.Compare(t.Context(), place, second.ID, to))
	must(t, other.Remove(t.Context(), place, volume.Cluster, []string{first.ID}))
	if listed, err = client.Snapshots(t.Context(), place, volume); err != nil || len(listed) != 1 || listed[0] != second {
		t.Errorf("kept %+v %v", listed, err)
	}
	wantNoSecrets(t, client, place)
}
