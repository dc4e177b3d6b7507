package verified

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

// TestHoldsVolume checks that only the node with the live copy may write a volume's backup record.
func TestHoldsVolume(t *testing.T) {
	s := clustertest.Initialized(t)
	revision := func(volume desired.Volume) *desired.Deployment {
		return &desired.Deployment{Name: "shop", Volumes: []desired.Volume{volume}}
	}
	current, previous := revision(desired.Volume{Name: "data"}), revision(desired.Volume{Name: "old"})
	view := &View{Deployments: map[string]*Accepted{"shop": {Name: "shop", Desired: current, Previous: &Accepted{Name: "shop", Desired: previous}}}}
	data, old := cluster.DataName{Deployment: "shop", Volume: "data"}, cluster.DataName{Deployment: "shop", Volume: "old"}
	holds := func(node, engine string, name cluster.DataName) bool {
		return HoldsVolume(s.State.Read(), view, node, engine, name)
	}

	s.Must(&cluster.ReportVolumes{Node: "node-2", Volumes: []cluster.VolumeReport{
		{DockerName: "anything"},
		{DockerName: "labelled", Deployment: "shop", Name: "data"},
		{DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", Generation: 99},
		{DockerName: "jaco_shop_old", Deployment: "shop", Name: "old"},
	}})
	if holds("node-2", "anything", data) {
		t.Error("node-2 may write the record of a volume that has no copy yet, with an unrelated volume")
	}
	used := func(name string) *cluster.ApplyPlan {
		return &cluster.ApplyPlan{Volumes: []cluster.Volume{{
			Node: "node-1", DockerName: "jaco_shop_" + name, Deployment: "shop", Name: name, State: cluster.VolumePresent, HasData: true, UsedAt: s.Now,
			Lineage: cluster.Lineage{Origin: cluster.OriginEmpty, Written: true},
		}}}
	}
	s.Must(used("data"))
	if !holds("node-1", "jaco_shop_data", data) {
		t.Error("the node with the live copy is refused")
	}
	for _, engine := range []string{"anything", "labelled", "jaco_shop_data", "jaco_shop_old"} {
		if holds("node-2", engine, data) {
			t.Errorf("node-2 may write the record of %s with its volume %s", data, engine)
		}
	}
	if holds("node-2", "anything", cluster.DataName{Deployment: "invented", Volume: "data"}) {
		t.Error("node-2 may create a record for a volume that no file declares")
	}
	if holds("node-2", "jaco_shop_old", old) {
		t.Error("node-2 may write the record of a former volume that it only reported")
	}
	s.Must(used("old"))
	if !holds("node-1", "jaco_shop_old", old) {
		t.Error("a backup that ends after a commit has removed its volume is refused")
	}
	delete(view.Deployments, "shop")
	if !holds("node-1", "jaco_shop_data", data) || holds("node-1", "jaco_shop_data", old) {
		t.Error("after its deployment is removed, a volume must keep exactly its last name")
	}
}
