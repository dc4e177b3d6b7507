package docker

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"
)

const hostShellEnv = "JACO_TEST_HOST_SHELL"

// TestMain turns the test binary into the shell of a fakeHost when asked to. The shell calls
// listen on the engine's socket, which makes it the peer that clients of the socket see.
func TestMain(m *testing.M) {
	if os.Getenv(hostShellEnv) != "" {
		const socket = 3
		err := unix.Listen(socket, 16)
		if err == nil {
			err = unix.Exec("/bin/sh", []string{"sh"}, os.Environ())
		}
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// fakeHost is a mount namespace of its own with a fake engine in it. The test process stays
// outside, as the daemon does under systemd. All mounts are below dir, a shared tmpfs.
type fakeHost struct {
	*Engine
	t      *testing.T
	dir    string
	stdin  io.Writer
	stdout *bufio.Scanner
	events chan struct{} // a send makes the engine deliver an event

	mu         sync.Mutex // guards the fields below
	volumes    map[string]volume.Volume
	containers []container.InspectResponse
	inUse      bool // every volume is in use by a container
}

func newFakeHost(t *testing.T) *fakeHost {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a mount namespace needs root")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	base, err := os.MkdirTemp("", "host") // short enough for a socket's path
	must(err)
	t.Cleanup(func() { os.RemoveAll(base) })
	h := &fakeHost{t: t, dir: filepath.Join(base, "fs"), volumes: map[string]volume.Volume{}, events: make(chan struct{})}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(err)
	socket := os.NewFile(uintptr(fd), "engine.sock")
	defer socket.Close()
	must(unix.Bind(fd, &unix.SockaddrUnix{Name: filepath.Join(base, "engine.sock")}))

	shell := exec.Command(os.Args[0])
	shell.Env, shell.ExtraFiles = append(os.Environ(), hostShellEnv+"=1"), []*os.File{socket}
	shell.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS} // also makes every mount private
	stdin, err := shell.StdinPipe()
	must(err)
	stdout, err := shell.StdoutPipe()
	must(err)
	if err := shell.Start(); err != nil {
		t.Skipf("cannot create a mount namespace: %v", err)
	}
	t.Cleanup(func() { stdin.Close(); shell.Wait() })
	h.stdin, h.stdout = stdin, bufio.NewScanner(stdout)
	h.sh(fmt.Sprintf("mkdir %[1]s && mount -t tmpfs root %[1]s && mount --make-shared %[1]s && cd %[1]s", h.dir))

	listener, err := net.FileListener(socket)
	must(err)
	server := &http.Server{Handler: h}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	h.Engine, err = New("unix://"+filepath.Join(base, "engine.sock"), "c0ffee")
	must(err)
	t.Cleanup(func() { h.Close() })
	return h
}

// sh runs a command line in the host's namespace, in dir, and returns its output.
func (h *fakeHost) sh(command string) string {
	h.t.Helper()
	fmt.Fprintf(h.stdin, "{ %s; } 2>&1; echo status=$?\n", command)
	var lines []string
	for h.stdout.Scan() {
		if h.stdout.Text() == "status=0" {
			return strings.Join(lines, " ")
		}
		lines = append(lines, h.stdout.Text())
		if strings.HasPrefix(h.stdout.Text(), "status=") {
			break
		}
	}
	h.t.Fatalf("%s: %s", command, lines)
	return ""
}

// addVolume declares a local volume that binds a path below dir.
func (h *fakeHost) addVolume(name, options, device string) volume.Volume {
	v := volume.Volume{
		Name: name, Driver: "local", Mountpoint: filepath.Join(h.dir, "docker/volumes", name, "_data"),
		Options: map[string]string{"type": "none", "o": options, "device": filepath.Join(h.dir, device)},
	}
	h.sh("mkdir -p " + v.Mountpoint)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.volumes[name] = v
	return v
}

// mountVolume and unmountVolume do what the engine does for the first and the last container.
func (h *fakeHost) mountVolume(v volume.Volume) {
	h.t.Helper()
	h.sh(fmt.Sprintf("mount -o %s %s %s", v.Options["o"], v.Options["device"], v.Mountpoint))
}

func (h *fakeHost) unmountVolume(v volume.Volume) {
	h.t.Helper()
	h.sh("umount -l " + v.Mountpoint)
}

func (h *fakeHost) setInUse(inUse bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.inUse = inUse
}

func (h *fakeHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Api-Version", "1.45")
	resource, name := path.Split(strings.TrimPrefix(r.URL.Path, "/v1.45"))
	if name == "events" {
		for {
			w.(http.Flusher).Flush()
			select {
			case <-h.events:
				fmt.Fprintln(w, `{"Type":"container","Action":"destroy"}`)
			case <-r.Context().Done():
				return
			}
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	v, exists := h.volumes[name]
	var answer any = struct{}{}
	switch {
	case name == "volumes":
		var list volume.ListResponse
		for _, v := range h.volumes {
			list.Volumes = append(list.Volumes, v)
		}
		answer = list
	case resource == "/volumes/" && !exists:
		respondWith(http.StatusNotFound, "no such volume")(w, r)
		return
	case resource == "/volumes/" && r.Method == http.MethodGet:
		answer = v
	case resource == "/volumes/" && h.inUse:
		respondWith(http.StatusConflict, "volume is in use")(w, r)
		return
	case resource == "/volumes/":
		delete(h.volumes, name)
	case resource == "/containers/" && name == "json":
		var list []container.Summary
		for _, c := range h.containers {
			list = append(list, container.Summary{ID: c.ID, State: container.StateRunning, Labels: c.Config.Labels, Mounts: c.Mounts})
		}
		answer = list
	case name == "json":
		for _, c := range h.containers {
			if c.ID == path.Base(resource) {
				answer = c
			}
		}
	}
	json.NewEncoder(w).Encode(answer)
}
