package dryrun

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestWarnsOfAnEarlierImageOnAHostPath(t *testing.T) {
	revision := func(image, path string) *desired.Deployment {
		container := desired.Container{Image: image, Mounts: []desired.Mount{{Kind: desired.BindMount, Source: path, Target: "/data"}}}
		return &desired.Deployment{Name: "shop", Services: []desired.Service{{Name: "db", Container: container}}}
	}
	running := revision("postgres:17", "/srv/db")
	accepted := &verified.Accepted{Desired: running, Previous: &verified.Accepted{Desired: revision("postgres:16", "/srv/db")}}
	for path, want := range map[string]int{"/srv/db": 1, "/srv/other": 0} {
		if got := imageReturns("shop", accepted, running, revision("postgres:16", path)); len(got) != want {
			t.Errorf("on %s, the warnings are %q", path, got)
		}
	}
}
