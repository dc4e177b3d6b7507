package docker

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/api/types/volume"

	"github.com/jaco-sh/jaco/agent/engine"
)

func TestIsEmpty(t *testing.T) {
	empty, full := t.TempDir(), t.TempDir()
	pruneProof := volume.Volume{Driver: "local", Mountpoint: empty, Options: engine.PruneProofOptions()}
	if err := os.WriteFile(filepath.Join(full, ".hidden"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	tests := map[string]struct {
		volume volume.Volume
		want   bool
	}{
		"nothing in it":           {volume.Volume{Driver: "local", Mountpoint: empty}, true},
		"created by JACO":         {pruneProof, true},
		"a file":                  {volume.Volume{Driver: "local", Mountpoint: full}, false},
		"mounted when it is used": {volume.Volume{Driver: "local", Mountpoint: empty, Options: map[string]string{"type": "nfs"}}, false},
		"another driver":          {volume.Volume{Driver: "nfs", Mountpoint: empty}, false},
		"not to be seen":          {volume.Volume{Driver: "local", Mountpoint: filepath.Join(empty, "gone")}, false},
		"no place":                {volume.Volume{Driver: "local"}, false},
	}
	for name, tt := range tests {
		if got := isEmpty(tt.volume); got != tt.want {
			t.Errorf("%s: empty is %t", name, got)
		}
		if got := hasNoData(tt.volume); got != tt.want {
			t.Errorf("%s: hasNoData returns %t", name, got)
		}
	}
	if err := os.Mkdir(filepath.Join(empty, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	if newDisk := (volume.Volume{Driver: "local", Mountpoint: empty}); !hasNoData(newDisk) {
		t.Error("lost+found counts as data")
	}
}

func TestDriverOptions(t *testing.T) {
	for _, tt := range []struct{ driver, options, want string }{
		{"", "rbind", "rbind,rslave"},
		{"local", "ro,rbind", "ro,rbind,rslave"},
		{"local", "rbind,rprivate", "rbind,rprivate"},
		{"local", "bind", "bind"},
		{"plugin", "rbind", "rbind"},
	} {
		v := engine.Volume{Driver: tt.driver, Options: map[string]string{"o": tt.options}}
		if got := driverOptions(v)["o"]; got != tt.want || v.Options["o"] != tt.options {
			t.Errorf("driver %q, o=%s: got %s, want %s; the input is now %s", tt.driver, tt.options, got, tt.want, v.Options["o"])
		}
	}
}

func TestOnlyPlainVolumesGetPruneProofOptions(t *testing.T) {
	quota := map[string]string{"size": "1G"}
	for _, test := range []struct {
		volume engine.Volume
		want   map[string]string
	}{
		{engine.Volume{}, engine.PruneProofOptions()},
		{engine.Volume{Driver: "local"}, engine.PruneProofOptions()},
		{engine.Volume{Driver: "plugin"}, nil},
		{engine.Volume{Options: quota}, quota},
	} {
		if got := driverOptions(test.volume); !maps.Equal(got, test.want) {
			t.Errorf("%+v gets the options %v, want %v", test.volume, got, test.want)
		}
	}
}
