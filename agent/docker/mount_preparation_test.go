package docker

import (
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// withVolume returns an Engine whose only volume is a new directory, and whose only image has the
// given USER.
func withVolume(t *testing.T, imageUser string) (*Engine, string) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("on purpose: only root can change the owner of a file")
	}
	directory := t.TempDir()
	if err := os.Chmod(directory, 0o755); err != nil {
		t.Fatal(err)
	}
	return scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/volumes/") {
			fmt.Fprintf(w, `{"Driver":"local","Mountpoint":%q}`, directory)
			return
		}
		fmt.Fprintf(w, `{"Config":{"User":%q}}`, imageUser)
	}), directory
}

// describeFile returns the owner and mode of a file.
func describeFile(t *testing.T, path ...string) string {
	t.Helper()
	info, err := os.Lstat(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d %s", stat.Uid, stat.Gid, info.Mode())
}

func writeEmptyFile(t *testing.T, path ...string) string {
	t.Helper()
	name := filepath.Join(path...)
	if err := os.WriteFile(name, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestDataFolderOwner(t *testing.T) {
	const untouched = "0:0 drwxr-xr-x"
	for name, c := range map[string]struct {
		user, imageUser          string
		others                   []string
		hasData, named, readOnly bool
		want                     string
	}{
		"user":                   {user: "1000:1001", imageUser: "5", want: "1000:1001 drwxr-xr-x"},
		"user of the image":      {imageUser: "472", want: "472:0 drwxr-xr-x"},
		"root":                   {others: []string{""}, want: untouched},
		"existing data":          {user: "1000", others: []string{"2000"}, hasData: true, want: untouched},
		"named volume":           {user: "1000", named: true, want: untouched},
		"read-only":              {user: "1000", readOnly: true, want: untouched},
		"same user twice":        {user: "1000", others: []string{"1000"}, want: "1000:0 drwxr-xr-x"},
		"two users":              {user: "1000", others: []string{"2000"}, want: "1000:0 drwxrwxrwx"},
		"root before a user":     {others: []string{"2000"}, want: "0:0 drwxrwxrwx"},
		"reader before a writer": {user: "1000", readOnly: true, others: []string{"1000"}, want: "0:0 drwxrwxrwx"},
	} {
		t.Run(name, func(t *testing.T) {
			e, directory := withVolume(t, c.imageUser)
			if c.hasData {
				writeEmptyFile(t, directory, "data")
			}
			accepted := []desired.Mount{{Kind: desired.VolumeMount, Volume: "v", Target: "/data", ReadOnly: c.readOnly}}
			spec := engine.ContainerSpec{Container: desired.Container{Image: "app", User: c.user, Mounts: accepted}, Volumes: map[string]string{"v": "jaco_shop_v"}}
			folders := map[string]engine.DataFolder{}
			if !c.named {
				folders["v"] = engine.DataFolder{OtherUsers: c.others}
			}
			if err := e.PrepareMounts(t.Context(), &spec, folders); err != nil {
				t.Fatal(err)
			}
			if got := describeFile(t, directory); got != c.want {
				t.Errorf("the folder is %s, want %s", got, c.want)
			}
			if got := spec.Container.Mounts[0].NoCopy; got != (c.want != untouched) || accepted[0].NoCopy {
				t.Errorf("NoCopy = %t, and %t in the accepted revision", got, accepted[0].NoCopy)
			}
		})
	}
}

// The engine copies the image's directory into an empty volume, including its owner. That must not
// take a shared folder away from a writer whose user is set in its image.
func TestSharedFolderIsNotCopiedInto(t *testing.T) {
	for name, c := range map[string]struct {
		owner    int
		readOnly bool
	}{"reader before the writer": {0, true}, "reader after the writer": {472, true}, "root after the writer": {472, false}} {
		e, directory := withVolume(t, "")
		if err := os.Chown(directory, c.owner, 0); err != nil {
			t.Fatal(err)
		}
		before := describeFile(t, directory)
		mounts := []desired.Mount{{Kind: desired.VolumeMount, Volume: "v", Target: "/data", ReadOnly: c.readOnly}}
		spec := engine.ContainerSpec{Container: desired.Container{Image: "app", Mounts: mounts}, Volumes: map[string]string{"v": "jaco_shop_v"}}
		if err := e.PrepareMounts(t.Context(), &spec, map[string]engine.DataFolder{"v": {OtherUsers: []string{""}}}); err != nil {
			t.Fatal(err)
		}
		if got, noCopy := describeFile(t, directory), spec.Container.Mounts[0].NoCopy; got != before || !noCopy {
			t.Errorf("%s: the folder is %s and NoCopy is %t, want %s and true", name, got, noCopy, before)
		}
	}
}

func TestWritableCopyOwner(t *testing.T) {
	e, directory := withVolume(t, "472:473")
	inside, single, readOnly := writeEmptyFile(t, directory, "app.ini"), writeEmptyFile(t, t.TempDir(), "a"), writeEmptyFile(t, t.TempDir(), "b")
	spec := engine.ContainerSpec{
		Files: map[string]string{"/config": directory, "/a": single, "/b": readOnly},
		Container: desired.Container{Image: "app", Mounts: []desired.Mount{
			{Kind: desired.FilesMount, Target: "/config"}, {Kind: desired.FilesMount, Target: "/a"}, {Kind: desired.FilesMount, Target: "/b", ReadOnly: true},
		}},
	}
	if err := e.PrepareMounts(t.Context(), &spec, nil); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{directory: "472:473 ", inside: "472:473 ", single: "472:473 ", readOnly: "0:0 "} {
		if got := describeFile(t, path); !strings.HasPrefix(got, want) {
			t.Errorf("%s is %s, want the owner %s", path, got, want)
		}
	}
}

func TestResolveUser(t *testing.T) {
	const passwd, groups = "root:x:0:0::/:\nbroken\napp:x:1000:1001::/:\n", "staff:x:50:app\n"
	for text, want := range map[string]owner{"app": {1000, 1001}, "app:staff": {1000, 50}, "app:7": {1000, 7}, "5:staff": {5, 50}, "5": {5, 0}, ":staff": {0, 50}} {
		if got, err := resolveUser(text, passwd, groups); err != nil || got != want {
			t.Errorf("%s = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"nobody", "broken", "app:wheel", "-1"} {
		if got, err := resolveUser(text, passwd, groups); err == nil {
			t.Errorf("%s = %v, want an error", text, got)
		}
	}
}

func TestMountPoints(t *testing.T) {
	e, volume := withVolume(t, "")
	site, outside, file := t.TempDir(), t.TempDir(), writeEmptyFile(t, t.TempDir(), "file")
	if err := os.Symlink(outside, filepath.Join(volume, "link")); err != nil {
		t.Fatal(err)
	}
	spec := engine.ContainerSpec{
		Files:   map[string]string{"/srv": site, "/srv/conf/app.conf": file, "/srv/data/motd": file},
		Secrets: []engine.SecretMount{{Source: file, Target: "/srv/key"}},
		Volumes: map[string]string{"folder-data": "jaco_shop_folder-data"},
		Container: desired.Container{Image: "app", Mounts: []desired.Mount{
			{Kind: desired.FilesMount, Target: "/srv", ReadOnly: true},
			{Kind: desired.FilesMount, Target: "/srv/conf/app.conf", ReadOnly: true},
			{Kind: desired.VolumeMount, Target: "/srv/data", Volume: "folder-data", ReadOnly: true},
			{Kind: desired.FilesMount, Target: "/srv/data/motd", ReadOnly: true},
			{Kind: desired.TmpfsMount, Target: "/srv/data/link/escaped"},
			{Kind: desired.BindMount, Target: "/srv/host-file", Source: file},
			{Kind: desired.TmpfsMount, Target: "/srv/tmp"},
			{Kind: desired.TmpfsMount, Target: "/srv/tmp/deeper"},
			{Kind: desired.TmpfsMount, Target: "/srv2"},
		}},
	}
	for range 2 {
		if err := e.PrepareMounts(t.Context(), &spec, map[string]engine.DataFolder{"folder-data": {}}); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := describeFile(t, site, "tmp"), "0:0 dtrwxrwxrwx"; got != want {
		t.Errorf("the mount point of a tmpfs is %s, want %s", got, want)
	}
	for directory, want := range map[string]map[string]bool{
		site:    {".": true, "conf": true, "conf/app.conf": false, "data": true, "host-file": false, "key": false, "tmp": true},
		volume:  {".": true, "link": false, "motd": false},
		outside: {".": true},
	} {
		isDirectory := map[string]bool{}
		err := fs.WalkDir(os.DirFS(directory), ".", func(name string, entry fs.DirEntry, err error) error {
			isDirectory[name] = err == nil && entry.IsDir()
			return err
		})
		if err != nil || !maps.Equal(isDirectory, want) {
			t.Errorf("entries = %v, %v; want %v", isDirectory, err, want)
		}
	}
}
