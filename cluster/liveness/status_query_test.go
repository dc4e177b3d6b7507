package liveness_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

func TestAlertHeartbeats(t *testing.T) {
	expiring := func(day int64) *edgestate.MeshStatus {
		return &edgestate.MeshStatus{
			Peers:  []edgestate.PeerStatus{{Node: "peer"}},
			Ending: []edgestate.ExpiringCertificate{{Deployment: "shop", Secret: "tls", NotAfter: time.Unix(day*86400, 0)}},
		}
	}
	all := map[string]liveness.LastHeartbeat{}
	for node, mesh := range map[string]*edgestate.MeshStatus{
		"a": expiring(1), "b": expiring(1), "c": expiring(2), "no-edge": nil, "quiet": {Mode: "kernel"},
	} {
		all[node] = liveness.LastHeartbeat{Heartbeat: liveness.Heartbeat{Mesh: mesh}}
	}
	got := liveness.AlertHeartbeats(all)
	if nodes, want := slices.Sorted(maps.Keys(got)), []string{"a", "c"}; !slices.Equal(nodes, want) {
		t.Fatalf("alerts from %v, want %v", nodes, want)
	}
	if mesh := got["c"].Mesh; len(mesh.Ending) != 1 || mesh.Peers != nil {
		t.Errorf("c reports %+v, want only the certificate", mesh)
	}
}
