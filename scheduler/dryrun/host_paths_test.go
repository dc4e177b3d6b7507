package dryrun_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestPlanOfHostPaths(t *testing.T) {
	f := newFleet(t)
	f.write("trust.yaml", fmt.Sprintf(fleetFile, 2)+"  - {deployment: blog, privileges: [\"bind:/srv/db\"]}\n")
	f.push()
	compose := func(options string) {
		f.write("deployments/blog/compose.yaml", `services: {backup: {image: "backup:1", volumes: ["/srv/db:/d:ro"]}, db: {image: "db:1", volumes: ["/srv/db:/d"]`+options+"}}\n")
	}
	availability := func(node, value string) {
		f.write("cluster.yaml", "nodes: {"+node+": {availability: "+value+"}}\n")
	}
	for _, c := range []struct {
		name     string
		change   func()
		replicas []string
		warnings []string
	}{
		{"first start", func() { compose("") }, []string{"blog/backup.1 create >node-1", "blog/db.1 create >node-1"}, []string{"blog/db: host path /srv/db was not checked"}},
		{"drain", func() { availability("node-1", "drain") }, nil, []string{
			"blog/backup.1 will stay on drained node node-1: host path /srv/db", "blog/db.1 will stay on drained node node-1: host path /srv/db",
		}},
		{
			"constraint", func() { compose(`, deploy: {placement: {constraints: ["node.hostname == node-2"]}}`) },
			[]string{"blog/backup.1 move node-1>node-2", "blog/db.1 move node-1>node-2"},
			[]string{
				"blog/backup will run on node node-2, and will no longer see the data in host path /srv/db on node node-1",
				"blog/db will run on node node-2, and will no longer see the data in host path /srv/db on node node-1",
			},
		},
		{"removal", func() { availability("node-2", "removed") }, []string{"blog/backup.1 remove node-2>", "blog/db.1 remove node-2>"}, []string{
			"blog/backup: host path /srv/db is on node node-2, which cluster.yaml removes", "blog/db: host path /srv/db is on node node-2, which cluster.yaml removes",
			"host path /srv/db stays on removed node node-2",
		}},
		{
			"constraint without replicas", func() {
				f.write("deployments/blog/compose.yaml", `services: {db: {image: "db:1", volumes: ["/srv/db:/d"], deploy: {replicas: 0, placement: {constraints: ["node.hostname == node-3"]}}}}`)
			}, nil, []string{"blog/db will run on node node-3, and will no longer see the data in host path /srv/db on node node-2"},
		},
	} {
		c.change()
		p := f.plan()
		if got := planned(p); !slices.Equal(got, c.replicas) {
			t.Errorf("%s: the replicas are %q, want %q", c.name, got, c.replicas)
		}
		if !slices.EqualFunc(p.Warnings, c.warnings, strings.HasPrefix) {
			t.Errorf("%s: the warnings are %q, want %q", c.name, p.Warnings, c.warnings)
		}
		f.check(c.name, "", p)
	}
}

// TestSwitchBetweenHostPathAndVolume follows "Replace a host path with a volume" in docs/data/host-paths.md.
func TestSwitchBetweenHostPathAndVolume(t *testing.T) {
	f := newFleet(t)
	f.write("trust.yaml", fmt.Sprintf(fleetFile, 2)+"  - {deployment: blog, privileges: [\"bind:/srv/**\"]}\n")
	f.push()
	const hidesPath = "will no longer see the data in host path /srv/db at /d"
	for _, c := range []struct {
		mounts, leave, warning string
		push                   bool
	}{
		{mounts: "/srv/db:/d", push: true},
		{mounts: "/srv/new:/d", warning: hidesPath},
		{mounts: "data:/d", warning: "volume data would start empty in place of the host path /srv/db"},
		{mounts: "/srv/db:/d, data:/new", push: true},
		{mounts: "data:/d", warning: "would start on volume jaco_blog_data at /d, in place of the data in host path /srv/db"},
		{mounts: "data:/d", leave: "/d, /new", warning: hidesPath, push: true},
		{mounts: "/srv/new:/d", warning: "would start on host path /srv/new at /d, in place of the data in jaco_blog_data"},
	} {
		f.write("deployments/blog/compose.yaml", "services: {db: {image: \"db:1\", volumes: ["+c.mounts+"], x-jaco-leave-data: ["+c.leave+"]}}\nvolumes: {data: {}}\n")
		got := strings.Join(slices.DeleteFunc(f.plan().Warnings, func(w string) bool { return strings.Contains(w, "was not checked") }), "\n")
		if !strings.Contains(got, c.warning) || (got == "") != (c.warning == "") {
			t.Errorf("%s: the warnings are %q, want %q", c.mounts, got, c.warning)
		}
		if c.push {
			f.push()
		}
	}
}
