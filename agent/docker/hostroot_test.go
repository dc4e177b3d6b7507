package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// TestLiveHostRoot mounts paths below a root, creates missing ones, and checks that no link in
// any part of a path leads out of the root.
func TestLiveHostRoot(t *testing.T) {
	e := live(t)
	root, outside := t.TempDir(), t.TempDir()
	for _, folder := range []string{filepath.Join(root, "there/there"), filepath.Join(outside, "secret")} {
		if err := os.MkdirAll(folder, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	long := strings.Repeat(strings.Repeat("d", 100)+"/", 6)
	if err := os.MkdirAll(filepath.Join(root, long), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, target := range map[string]string{"link": outside, "a\tb": outside, "**": outside, long + "link": outside, "there/up": "../..", "there/abs": "/"} {
		if err := os.Symlink(target, filepath.Join(root, name)); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { _ = e.RemoveVolume(context.WithoutCancel(t.Context()), request.RootVolume(root)) })
	network := e.network(t, "a")
	start := func(path, holds string) error {
		spec := e.spec("hostroot", network)
		source := filepath.Join(root, path)
		spec.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: source, Target: "/mounted"}}
		spec.HostRoots, spec.Privileges = map[string]string{source: root}, []string{"bind:" + root + "/**"}
		id, err := e.Create(t.Context(), spec)
		if err != nil {
			return err
		}
		defer func() {
			if err := e.Destroy(t.Context(), id); err != nil {
				t.Error(err)
			}
		}()
		if err := e.Start(t.Context(), id); err != nil {
			return err
		}
		status, output, err := e.Exec(t.Context(), id, desired.Hook{Command: []string{"/helper", "exists", "/mounted/" + holds}}, nil)
		if err == nil && status != 0 {
			t.Errorf("%s is not what is mounted: %s", path, output)
		}
		return err
	}
	if e.apiMinorVersion() < subpathMinorVersion {
		if err := start("there", "there"); err == nil || !strings.Contains(err.Error(), "needs Docker 26") {
			t.Errorf("an engine that follows links: %v", err)
		}
		return
	}
	for path, holds := range map[string]string{"there": "there", "new/deep": "", "new/a\tb": "", long + "new": ""} {
		if err := start(path, holds); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	for _, path := range []string{"link", "a\tb", "**", long + "link", "link/secret", "link/made", "there/up", "there/abs/etc"} {
		if err := start(path, ""); err == nil {
			t.Errorf("%s was mounted although it leads outside the root", path)
		}
	}
	if made, _ := os.ReadDir(outside); len(made) != 1 {
		t.Errorf("something was made outside: %v", made)
	}
}

// TestRootVolumeIsSlave checks that a root volume cannot propagate unmounts to the host, and that
// it does not reuse the name of the volumes that earlier versions created without rslave.
func TestRootVolumeIsSlave(t *testing.T) {
	created := make(chan volume.CreateRequest, 1)
	e := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.45")
		if strings.HasSuffix(r.URL.Path, "/volumes/create") {
			var request volume.CreateRequest
			if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
				t.Error(err)
			}
			created <- request
		}
		fmt.Fprint(w, "{}")
	})
	root := t.TempDir()
	spec := engine.ContainerSpec{Name: "db", HostRoots: map[string]string{root + "/pg": root}, Privileges: []string{"bind:" + root + "/**"}}
	spec.Container.Image, spec.Container.Isolation.Network = "db:1", desired.NoNetwork
	spec.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: root + "/pg", Target: "/data"}}
	if _, err := e.Create(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	if v := <-created; v.DriverOpts["o"] != "rbind,rslave" || strings.HasPrefix(v.Name, "jaco-host-") {
		t.Errorf("created volume %s with options %v", v.Name, v.DriverOpts)
	}
}

// TestLiveHostRootKeepsMounts stops a container that has a root volume, of this version and of an
// earlier one, and checks that a disk below the root is still mounted on the host.
func TestLiveHostRootKeepsMounts(t *testing.T) {
	e := live(t)
	if e.apiMinorVersion() < subpathMinorVersion {
		t.Skip("on purpose: root volumes need Docker 26")
	}
	root := t.TempDir()
	disk := filepath.Join(root, "disk")
	for _, dir := range []string{root, disk} {
		if err := errors.Join(os.MkdirAll(dir, 0o755), unix.Mount("test", dir, "tmpfs", 0, "")); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
		if err := unix.Mount("", dir, "", unix.MS_SHARED, ""); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { _ = e.RemoveVolume(context.WithoutCancel(t.Context()), request.RootVolume(root)) })
	network := e.network(t, "a")
	stop := func(id string) {
		t.Helper()
		// Through the API, as docker stop does, so that Engine.Stop cannot help.
		if _, err := e.api().ContainerStop(t.Context(), id, client.ContainerStopOptions{}); err != nil {
			t.Fatal(err)
		}
		if err := e.Remove(t.Context(), id); err != nil || !isMounted(disk) {
			t.Fatalf("the disk is mounted: %t; error %v", isMounted(disk), err)
		}
	}

	spec := e.spec("current", network)
	spec.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: disk + "/pg", Target: "/data"}}
	spec.HostRoots, spec.Privileges = map[string]string{disk + "/pg": root}, []string{"bind:" + root + "/**"}
	stop(e.run(t, spec).ID)

	legacy := legacyRootPrefix + request.PathHash(root)
	_, err := e.api().VolumeCreate(t.Context(), client.VolumeCreateOptions{
		Name: legacy, DriverOpts: map[string]string{"type": "none", "o": "rbind", "device": root},
	})
	if err != nil {
		t.Fatal(err)
	}
	spec = e.spec("legacy", network)
	spec.Volumes, spec.Privileges = map[string]string{"root": legacy}, []string{"volume:" + legacy}
	spec.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "root", Subpath: "disk/pg", NoCopy: true, Target: "/data"}}
	id := e.run(t, spec).ID
	if left, err := e.retireLegacyRoots(t.Context()); left != 1 || err != nil {
		t.Fatalf("%d legacy volumes while one is in use, error %v", left, err)
	}
	stop(id)
	e.RetireLegacyRoots(t.Context(), slog.New(slog.DiscardHandler))
	if err := e.FindVolume(t.Context(), legacy); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("the unused legacy volume: %v, want not found", err)
	}
	if _, err := os.Stat(disk + "/pg"); err != nil {
		t.Error(err)
	}
}
