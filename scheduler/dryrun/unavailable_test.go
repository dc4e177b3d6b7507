package dryrun

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

const dailyBackup = `x-jaco-backup: {schedule: "0 3 * * *"}`

// backedUpOnFirstNode returns a database with a backup that x-jaco-node keeps on node-1.
func backedUpOnFirstNode(t *testing.T) *history {
	t.Helper()
	h := newHistory(t, database(1, "x-jaco-node: node-1"))
	settings, err := desired.ParseCluster([]byte(backupTargets))
	if err != nil {
		t.Fatal(err)
	}
	h.view.Cluster = *settings
	h.apply(database(1, "x-jaco-node: node-1, "+dailyBackup))
	h.backUp(cluster.VerifiedChecked)
	at := h.backups[0].At
	h.world.fixed.Backups = []cluster.Backup{{Deployment: "shop", Volume: "data", Target: "main", Saved: at, Ended: at, Entries: h.backups}}
	return h
}

// verdict returns the only verdict on the database's volume, and checks that the service's reason has its text.
func (h *history) verdict(code verified.VerdictCode) verified.Verdict {
	h.t.Helper()
	h.world.run(h.t.Context(), h.view)
	in := h.world.input(h.view)
	verdicts := in.Witness(h.view).UnavailableVolumes(h.view.Deployments["shop"].Desired, in.Nodes)
	reason := h.world.reasons()[cluster.ServiceKey{Deployment: "shop", Service: "db"}]
	if len(verdicts) != 1 || verdicts[0].Code != code || reason != verdicts[0].String() {
		h.t.Fatalf("the verdicts are %+v, and the reason is %q", verdicts, reason)
	}
	return verdicts[0]
}

// edited returns the settings of the volume in backedUpOnFirstNode after a remedy.
func edited(r verified.Remedy) string {
	settings := []string{dailyBackup}
	if !slices.Contains(r.Remove, verified.KeyNode) && r.Set[0].Key != verified.KeyNode {
		settings = append(settings, "x-jaco-node: node-1")
	}
	for _, s := range r.Set {
		settings = append(settings, s.Key+": "+s.Value)
	}
	return strings.Join(settings, ", ")
}

func TestRemedyForDeadNode(t *testing.T) {
	h := backedUpOnFirstNode(t)
	h.world.fixed.Nodes[0].State, h.world.ready["node-1"] = cluster.NodeDown, false
	h.world.store(cluster.Records{Nodes: h.world.fixed.Nodes})
	remedies := h.verdict(verified.DataNodeDown).Remedies
	if len(remedies) != 2 || remedies[0].HidesWrites || !remedies[1].HidesWrites {
		t.Fatalf("the remedies are %+v", remedies)
	}
	pinned := remedies[1]
	pinned.Remove = nil
	h.apply(database(1, edited(pinned)))
	wantText(t, h.world.reasons()[cluster.ServiceKey{Deployment: "shop", Service: "db"}], "node-1, which is down; remove x-jaco-node")

	h.apply(database(1, edited(remedies[1])))
	if live := h.live(); live.Node == "node-1" || live.Origin != cluster.OriginBackup {
		t.Errorf("after %q, the live copy is %+v", remedies[1], live)
	}
}

func TestRemedyForRemovedNode(t *testing.T) {
	h := backedUpOnFirstNode(t)
	branch := h.live().Branch
	planned := *h
	planned.world, planned.view = new(*h.world), new(*h.view)
	planned.view.Cluster.Nodes = map[string]desired.NodeSettings{"node-1": {Availability: desired.NodeRemoved}}
	first := planned.verdict(verified.DataNodeRemoved).Remedies[0]
	h.apply(database(1, edited(first)))
	if live := h.live(); live.Node == "node-1" || live.Branch != branch || first.HidesWrites {
		t.Errorf("after %q, the live copy is %+v", first, live)
	}
}
