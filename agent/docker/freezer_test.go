package docker

import (
	"os"
	"testing"
	"testing/fstest"
)

func TestIsFrozen(t *testing.T) {
	const (
		v1      = "7:freezer:/docker/abc\n3:cpu,cpuacct:/docker/abc\n0::/docker/abc\n"
		v1State = "sys/fs/cgroup/freezer/docker/abc/freezer.state"
		v2      = "0::/system.slice/docker-abc.scope"
		v2State = "sys/fs/cgroup/system.slice/docker-abc.scope/cgroup.freeze"
	)
	for _, test := range []struct {
		name, groups, file, content string
		want                        bool
	}{
		{"v1 frozen", v1, v1State, "FROZEN\n", true},
		{"v1 running", v1, v1State, "THAWED\n", false},
		{"v2 frozen", v2 + "\n", v2State, "1\n", true},
		{"v2 running", v2 + "\n", v2State, "0\n", false},
		{"v2 frozen with a child group", v2 + "/init.scope\n", v2State, "1\n", true},
		{"another container", "0::/docker/def\n", "sys/fs/cgroup/docker/def/cgroup.freeze", "1\n", false},
		{"no cgroup files", v2 + "\n", "other", "1\n", false},
	} {
		root := fstest.MapFS{"proc/42/cgroup": {Data: []byte(test.groups)}, test.file: {Data: []byte(test.content)}}
		if got := isFrozen(root, "abc", 42); got != test.want {
			t.Errorf("%s: isFrozen = %t, want %t", test.name, got, test.want)
		}
	}
}

func TestSetFrozen(t *testing.T) {
	for groups, state := range map[string]freezer{
		"7:freezer:/docker/abc\n": {file: "sys/fs/cgroup/freezer/docker/abc/freezer.state", frozen: "FROZEN"},
		"0::/docker-abc.scope\n":  {file: "sys/fs/cgroup/docker-abc.scope/cgroup.freeze", frozen: "1"},
	} {
		root := t.TempDir()
		err := os.CopyFS(root, fstest.MapFS{
			"proc/1/cgroup":  {Data: []byte("0::/init.scope\n")},
			"proc/42/cgroup": {Data: []byte(groups)},
			state.file:       {Data: []byte(state.frozen)},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := setFrozen(root, "def", false); err == nil || !isFrozen(os.DirFS(root), "abc", 42) {
			t.Errorf("%q: thawing another container: %v", groups, err)
		}
		for _, want := range []bool{false, true} {
			if err := setFrozen(root, "abc", want); err != nil || isFrozen(os.DirFS(root), "abc", 42) != want {
				t.Errorf("%q: frozen is not %t: %v", groups, want, err)
			}
		}
	}
}
