package agent

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// TestStartIgnoresAPathThatItNoLongerMounts restores the data of a lost host path into a volume.
func TestStartIgnoresAPathThatItNoLongerMounts(t *testing.T) {
	replica := cluster.Replica{ID: "a", Node: "n1", Deployment: "shop", Service: "db"}
	state := &fakeState{}
	state.extra.paths = []cluster.HostPath{{
		Node: "n1", Path: "/srv/db", Missing: true, Writers: []cluster.PathWriter{{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "db"}}},
	}}
	x := &executor{host: &pathEngine{content: cluster.PathEmpty}, state: state, cfg: Config{Node: "n1"}}
	for waits, mount := range map[bool]desired.Mount{true: {Kind: desired.BindMount, Source: "/srv/db"}, false: {Kind: desired.VolumeMount, Volume: "data"}} {
		service := &desired.Service{Container: desired.Container{Mounts: []desired.Mount{mount}}}
		start := &action{replica: replica, service: service, accepted: &verified.Accepted{Desired: &desired.Deployment{}}}
		if err := x.checkHostPaths(t.Context(), start); (err != nil) != waits {
			t.Errorf("with the mount %+v: error %v", mount, err)
		}
	}
}
