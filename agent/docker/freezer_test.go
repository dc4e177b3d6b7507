package docker

import (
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
