package cluster

import (
	"testing"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TestRoutesFollowHold checks that routes keep pointing to the running revision while the next
// revision waits for its backup.
func TestRoutesFollowHold(t *testing.T) {
	r := edgeRig(t)
	r.must(&SetFormat{Format: FormatNewest})
	running(t, r, "shop", "web", 1, "node-1", ReplicaReport{Phase: Running, NoHealthcheck: true, Addresses: "front=10.32.0.18"})
	r.must(&ApplyPlan{
		Services: []Service{
			{Deployment: "shop", Name: "web", NextSerial: 2, Rollout: Rollout{SpecHash: "spec-web"}},
			{Deployment: "shop", Name: "db", NextSerial: 2, Rollout: Rollout{SpecHash: "spec-db"}},
		},
		Volumes: []Volume{{Node: "node-1", Engine: "jaco_shop_data", State: VolumeHeld, Begun: true}},
	})
	revision := func(n byte, web, dbHash string) *Accepted {
		db := attached("db", "front")
		db.SpecHash, db.Container.Mounts = dbHash, []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
		a := declares("shop", []desired.Network{{Name: "front", Engine: "front"}}, attached(web, "front"), db)
		a.Revision = signing.Hash{n}
		a.Desired.Volumes = []desired.Volume{{Name: "data", Backup: &desired.VolumeBackup{BeforeUpdate: true}}}
		a.Desired.Routes = []desired.Route{routeTo("shop.example.com", "/", web, 80)}
		return a
	}
	held := revision(2, "app", "db-2")
	held.Previous = revision(1, "web", "spec-db")
	v, s := &View{Claim: 2, Deployments: map[string]*Accepted{"shop": held}}, r.state.Read()
	if v.BackupHolds(HoldState{Format: FormatNewest, Services: s.Services(), Volumes: s.Volumes()})["shop"] == nil {
		t.Fatal("no hold")
	}
	e, _ := BuildEdge(s, v, "node-1", nil, nil)
	if len(e.Routes[0].Backends) == 0 {
		t.Errorf("during the hold the route leads to service %q, which has no replica", e.Routes[0].Route.Service)
	}
}
