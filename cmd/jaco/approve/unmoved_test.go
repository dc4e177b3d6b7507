package approve

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

func TestRollbackReviewNamesUnmovedServices(t *testing.T) {
	withVolume := func(node string) *desired.Deployment {
		db := desired.Service{Name: "db", Container: desired.Container{Mounts: []desired.Mount{{Kind: desired.VolumeMount, Volume: "data"}}}}
		return &desired.Deployment{Services: []desired.Service{db}, Volumes: []desired.Volume{{Name: "data", Node: node}}}
	}
	on := func(hosts ...string) *desired.Deployment {
		return &desired.Deployment{Services: []desired.Service{{Name: "db", Placement: desired.Placement{Strategy: desired.Hosts, Hosts: hosts}}}}
	}
	for name, c := range map[string]struct {
		from, back *desired.Deployment
		state      status.HostPathState
		notes      int
	}{
		"moved volume":    {from: withVolume("n2"), back: withVolume("n1"), notes: 1},
		"unmoved volume":  {from: withVolume("n2"), back: withVolume("n2")},
		"moved host path": {from: on("n2"), back: on("n1", "n2"), state: status.HostPathLive, notes: 1},
		"shared storage":  {from: on("n2"), back: on("n1"), state: status.HostPathShared},
	} {
		if got := unmovedNotes("shop", c.from, c.back, []status.HostPath{{State: c.state, Writers: []string{"shop/db.1"}}}); len(got) != c.notes {
			t.Errorf("%s: the notes are %q", name, got)
		}
	}
}
