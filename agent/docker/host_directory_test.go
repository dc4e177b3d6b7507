package docker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/engine"
)

func TestReadingAHostPathNeedsItsPrivilege(t *testing.T) {
	for _, d := range []engine.HostDirectory{
		{Path: "/srv/db"},
		{Path: "/srv/db", Privileges: []string{"bind:/srv/other"}},
		{Path: "/srv/db", Privileges: []string{"bind:/srv/**"}}, // a pattern allows only a confined read
		{Path: "/srv/db", Root: "/srv", Privileges: []string{"bind:/opt/**"}},
		{Path: "/srv2/db", Root: "/srv", Privileges: []string{"bind:/srv/**"}},
		{Path: "/srv", Root: "/srv", Privileges: []string{"bind:/srv/**"}},
	} {
		if _, _, err := new(Engine).OpenDirectory(t.Context(), d); !errors.Is(err, guard.ErrRefused) {
			t.Errorf("%+v: %v", d, err)
		}
	}
}

func TestHostDirectoryStaysInItsRoot(t *testing.T) {
	root, outside := t.TempDir(), t.TempDir()
	in := func(name string) string { return filepath.Join(root, name) }
	if err := errors.Join(os.Mkdir(in("db"), 0o700), os.Symlink("db", in("inside")), os.Symlink(outside, in("outside")), os.WriteFile(in("file"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"db": true, "inside": true, "outside": false, "file": false, "missing": false} {
		file, err := openConfined(engine.HostDirectory{Path: in(name), Root: root})
		if (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
		file.Close()
	}
}
