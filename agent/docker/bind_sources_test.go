package docker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

const mountDisk = "mount -t tmpfs disk 'mnt/my disk' && mkdir 'mnt/my disk/pg'"

// sourcesHost returns a host with a disk at "mnt/my disk", and a checker for it.
func sourcesHost(t *testing.T) (*fakeHost, *Sources) {
	t.Helper()
	h := newFakeHost(t)
	h.sh("mkdir -p 'mnt/my disk' && " + mountDisk)
	s := h.Sources(filepath.Join(t.TempDir(), "mounts"))
	s.fstab = filepath.Join(h.dir, "fstab")
	return h, s
}

// bind returns a container that binds a path below dir, through a root unless that is empty.
func (h *fakeHost) bind(source, root string) engine.ContainerSpec {
	var spec engine.ContainerSpec
	source = filepath.Join(h.dir, source)
	spec.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: source, Target: "/data"}}
	if root != "" {
		spec.HostRoots = map[string]string{source: filepath.Join(h.dir, root)}
	}
	return spec
}

// wantCheck checks the sources and returns the error's text, which must contain want. An empty
// want expects no error.
func wantCheck(t *testing.T, s *Sources, spec engine.ContainerSpec, want string) string {
	t.Helper()
	var got string
	if err := s.CheckSources(t.Context(), spec); err != nil {
		got = err.Error()
	}
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Fatalf("error %q, want %q", got, want)
	}
	return got
}

func TestUnmountedDisk(t *testing.T) {
	for name, build := range map[string]func(*fakeHost) engine.ContainerSpec{
		"bind":        func(h *fakeHost) engine.ContainerSpec { return h.bind("mnt/my disk/pg", "") },
		"mount point": func(h *fakeHost) engine.ContainerSpec { return h.bind("mnt/my disk", "") },
		"below root":  func(h *fakeHost) engine.ContainerSpec { return h.bind("mnt/my disk/pg", "mnt") },
		"link to the disk": func(h *fakeHost) engine.ContainerSpec {
			h.sh(`ln -s "$PWD/mnt/my disk/pg" link`)
			return h.bind("link", "")
		},
		"link on the disk": func(h *fakeHost) engine.ContainerSpec {
			h.sh("mkdir other && ln -s ../../other 'mnt/my disk/link'")
			return h.bind("mnt/my disk/link", "")
		},
		"driver_opts": func(h *fakeHost) engine.ContainerSpec {
			spec := engine.ContainerSpec{Volumes: map[string]string{"data": h.addVolume("jaco_shop_data", "bind", "mnt/my disk").Name}}
			spec.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
			return spec
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, s := sourcesHost(t)
			spec := build(h)
			wantCheck(t, s, spec, "")
			h.sh("umount 'mnt/my disk'")
			s = &Sources{engine: s.engine, dir: s.dir, fstab: s.fstab} // as after a reboot
			wantCheck(t, s, spec, "/mnt/my disk, which is not mounted")
			wantCheck(t, s, h.bind("mnt/my disk2", ""), "")
			wantCheck(t, s, h.bind("mnt", ""), "")
			h.sh(mountDisk)
			wantCheck(t, s, spec, "")

			// The operator moves the data for good, and follows the advice.
			h.sh("umount 'mnt/my disk'")
			_, file, _ := strings.Cut(wantCheck(t, s, spec, "run rm "), "run rm ")
			if err := os.Remove(file); err != nil {
				t.Fatal(err)
			}
			wantCheck(t, s, spec, "")
		})
	}
}

// TestUnmountedDiskInFstab covers a first start, for which nothing is remembered.
func TestUnmountedDiskInFstab(t *testing.T) {
	h, s := sourcesHost(t)
	h.sh(`umount 'mnt/my disk' && ln -s mnt link && printf '%s\n' "#/dev/sdc $PWD/old ext4" "/dev/sda / ext4" "/dev/sdd $PWD/old swap" "/dev/sdb $PWD/link/my\\040disk/ ext4 nofail 0 2" >fstab`)
	spec := h.bind("mnt/my disk/pg", "")
	wantCheck(t, s, spec, "remove that entry from "+s.fstab)
	wantCheck(t, s, h.bind("old/pg", ""), "")
	h.sh(mountDisk)
	wantCheck(t, s, spec, "")
}

func TestDiskMountedAfterRootVolume(t *testing.T) {
	for propagation, want := range map[string]string{"shared": "", "private": "is not visible in it"} {
		t.Run(propagation, func(t *testing.T) {
			h, s := sourcesHost(t)
			h.sh("umount 'mnt/my disk' && mount --make-" + propagation + " .")
			v := h.addVolume(request.RootVolume(filepath.Join(h.dir, "mnt")), rootOptions, "mnt")
			h.mountVolume(v)
			h.sh(mountDisk)
			spec := h.bind("mnt/my disk", "mnt")
			wantCheck(t, s, spec, want)
			h.unmountVolume(v)
			wantCheck(t, s, spec, "")
		})
	}
}

// TestRememberRunning covers containers that were started before the daemon remembered mount
// points.
func TestRememberRunning(t *testing.T) {
	h, s := sourcesHost(t)
	h.sh("for disk in rooted foreign; do mkdir mnt/$disk && mount -t tmpfs disk mnt/$disk; done")
	root := h.addVolume("root", "rbind", "mnt")
	ours := &container.Config{Labels: map[string]string{engine.LabelCluster: h.cluster}}
	h.mu.Lock()
	h.containers = []container.InspectResponse{
		{ID: "plain", Config: ours, Mounts: []container.MountPoint{{Type: mount.TypeBind, Source: h.dir + "/mnt/my disk/pg"}}},
		{ID: "foreign", Config: &container.Config{}, Mounts: []container.MountPoint{{Type: mount.TypeBind, Source: h.dir + "/mnt/foreign"}}},
		{
			ID: "rooted", Config: ours, Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: root.Name, Destination: "/data"}},
			HostConfig: &container.HostConfig{Mounts: []mount.Mount{{Target: "/data", VolumeOptions: &mount.VolumeOptions{Subpath: "rooted/pg"}}}},
		},
	}
	h.mu.Unlock()
	if err := s.RememberRunning(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.sh("umount mnt/*")
	wantCheck(t, s, h.bind("mnt/my disk/pg", ""), "not mounted")
	wantCheck(t, s, h.bind("mnt/rooted/pg", "mnt"), "not mounted")
	wantCheck(t, s, h.bind("mnt/foreign", ""), "")
}

func TestInspectPath(t *testing.T) {
	h, s := sourcesHost(t)
	h.sh("mkdir -p new/lost+found db && echo x > db/file && touch blank && mkfifo pipe && ln -s db link && echo x > 'mnt/my disk/pg/file'")
	check := func(path string, want cluster.PathContent) {
		t.Helper()
		if got := s.InspectPath(t.Context(), filepath.Join(h.dir, path)); got != want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
	for path, want := range map[string]cluster.PathContent{
		"absent": cluster.PathEmpty, "new": cluster.PathEmpty, "blank": cluster.PathEmpty, "pipe": cluster.PathSpecial,
		"db": cluster.PathFilled, "db/file": cluster.PathFile, "link": cluster.PathFilled,
		"mnt/my disk/pg": cluster.PathFilled,
	} {
		check(path, want)
	}
	wantCheck(t, s, h.bind("mnt/my disk/pg", ""), "")
	h.sh("umount 'mnt/my disk'")
	check("mnt/my disk/pg", cluster.PathUnreadable)
}

func TestFindPath(t *testing.T) {
	h, s := sourcesHost(t)
	h.sh("mkdir dir && touch blank && ln -s absent dangling")
	for path, want := range map[string]error{
		"dir": nil, "blank": nil, "absent": engine.ErrNotFound, "dangling": engine.ErrNotFound, "blank/file": engine.ErrNotFound,
	} {
		if err := s.FindPath(t.Context(), filepath.Join(h.dir, path)); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", path, err, want)
		}
	}
}

func TestNetworkFileSystemOfPath(t *testing.T) {
	table := parseMountTable(`1 0 8:1 / / rw shared:1 - ext4 /dev/sda1 rw
2 1 0:40 / /mnt/nas rw shared:2 - autofs systemd-1 rw
3 2 0:41 / /mnt/nas rw shared:3 - nfs4 nas:/export rw
4 3 8:2 / /mnt/nas/cache rw - xfs /dev/sdb rw
`)
	for path, want := range map[string]bool{"/mnt/nas": true, "/mnt/nas/db": true, "/mnt/nas2": false, "/mnt/nas/cache/db": false} {
		if got := table.onNetwork(path); got != want {
			t.Errorf("%s is on a network file system: %t, want %t", path, got, want)
		}
	}
}
