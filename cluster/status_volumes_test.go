package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

func mounts(s desired.Service, volumes ...string) desired.Service {
	for _, name := range volumes {
		s.Container.Mounts = append(s.Container.Mounts, desired.Mount{Kind: desired.VolumeMount, Volume: name, Target: "/" + name})
	}
	return s
}

// stored returns a cluster with planned, held, missing and given-up volumes, mostly on node-1. Its
// only service has one replica, which runs on node-1. The previous revision also mounted the volume
// wal.
func stored(t *testing.T) (*rig, *View) {
	t.Helper()
	r := withVolumes(t)
	r.must(&ApplyPlan{Volumes: []Volume{
		{Node: "node-1", Engine: "jaco_shop_data", Deployment: "shop", Name: "data", Service: "api", Slot: 1, State: VolumeHeld, Size: 1 << 30, UsedAt: start},
		{Node: "node-1", Engine: "jaco_shop_gone", Deployment: "shop", Name: "gone", Service: "api", Slot: 1, State: VolumeMissing},
		{Node: "node-1", Engine: "jaco_shop_api.1_x", Deployment: "shop", Service: "api", Slot: 1, Target: "/var/lib", State: VolumeHeld},
		{Node: "node-1", Engine: "jaco_shop_api.1_y", Deployment: "shop", Service: "api", Slot: 1, Target: "/var/lib", State: VolumeMissing, GivenUp: newCommit},
		{Node: "node-1", Engine: "jaco_shop_old.1_x", Deployment: "shop", Service: "old", Slot: 1, Target: "/var/lib", State: VolumeHeld},
		{Node: "node-1", Engine: "jaco_shop_spare", Deployment: "shop", Name: "spare", State: VolumeHeld, GivenUp: newCommit},
		{Node: "node-2", Engine: "jaco_shop_data", Deployment: "shop", Name: "data", Service: "api", Slot: 2, State: VolumePlanned},
		{Node: "node-2", Engine: "jaco_shop_wal", Deployment: "shop", Name: "wal", Service: "api", Slot: 2, State: VolumeHeld},
		{Node: "node-2", Engine: "shop_data", State: VolumeHeld},
	}})
	r.replicaAt(1, 1, "2", ReplicaReport{Phase: Running, StartedAt: start})
	view := viewOf(accepted(newCommit, mounts(spec("api", "2"), "data")))
	view.Deployments["shop"].Desired.Volumes = []desired.Volume{{Name: "data"}, {Name: "gone"}}
	view.Deployments["shop"].Previous = accepted(oldCommit, mounts(spec("api", "1"), "data", "wal"))
	view.Deployments["shop"].Previous.Desired.Volumes = []desired.Volume{{Name: "data"}, {Name: "wal"}}
	return r, view
}

// TestStatusVolumes checks the users of each volume, and the advice for unused volumes.
func TestStatusVolumes(t *testing.T) {
	r, view := stored(t)
	var got []string
	status := r.status(view)
	for _, v := range status.Volumes {
		line := v.Node + " " + v.Engine + " " + string(v.State) + " " + strings.Join(v.UsedBy, ",")
		if v.Orphan {
			line += " orphan"
		}
		got = append(got, line+": "+v.Reason)
	}
	unused := func(advice, trailer string) string {
		return ", and it may hold writes that exist nowhere else. To use it, " + advice +
			". To discard its data, give it up by a commit of a root signer with the trailer \"Give-Up: " + trailer + `"`
	}
	want := []string{
		"node-1 jaco_shop_api.1_x held shop/api.1: ",
		"node-1 jaco_shop_api.1_y missing : commit 020000000000 gave it up",
		"node-1 jaco_shop_data held shop/api.1: ",
		"node-2 jaco_shop_data planned : ",
		`node-1 jaco_shop_gone missing : it is gone from its node: restore it there, or give it up by a commit of a root signer with the trailer "Give-Up: node-1/jaco_shop_gone"`,
		"node-1 jaco_shop_old.1_x held  orphan: no accepted revision declares it" + unused("write `x-jaco-from: shop/old.1_x`", "node-1/jaco_shop_old.1_x"),
		"node-1 jaco_shop_spare held  orphan: commit 020000000000 gave it up: remove it on its node (docker volume rm jaco_shop_spare)",
		"node-2 jaco_shop_wal held : the revision in force does not use it" + unused("declare volume wal in deployment shop again, or write `x-jaco-from: shop/wal` under another volume", "node-2/jaco_shop_wal"),
		"node-2 shop_data held  orphan: no accepted revision declares it" + unused("write `name: shop_data`", "node-2/volume:shop_data"),
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	data, wal := status.Volumes[2], status.Volumes[7]
	if data.Size == nil || *data.Size != 1<<30 || data.UsedAt == nil || !data.UsedAt.Equal(start) || data.Since.IsZero() || wal.Size != nil || wal.UsedAt != nil {
		t.Errorf("size and times: %+v, %+v", data, wal)
	}
	for i := range view.Deployments["shop"].Desired.Volumes {
		view.Deployments["shop"].Desired.Volumes[i].Engine = "shop_data"
	}
	if v := r.status(view).Volumes[8]; v.Deployment != "shop" || v.Name != "data" || v.Orphan {
		t.Errorf("a volume that was made by hand is %+v", v)
	}
	for _, v := range r.status(nil).Volumes { // without a view, no volume is an orphan
		if v.Orphan {
			t.Errorf("without a view %s is an orphan", v.Engine)
		}
	}
}

// TestVolumeLastUsed checks that UsedAt is when the last replica ended, not when it started.
func TestVolumeLastUsed(t *testing.T) {
	r, view := stored(t)
	id := r.state.Read().Replicas()[0].ID
	r.must(&ApplyPlan{Stop: []string{id}})
	r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: id, Phase: Stopped}}})
	for _, v := range r.status(view).Volumes {
		if used := v.Engine == "jaco_shop_data" && v.Node == "node-1" || v.Path != "" && v.Service == "api"; used != (v.UsedAt != nil && v.UsedAt.Equal(r.now)) || len(v.UsedBy) > 0 {
			t.Errorf("%s on %s was last used at %v, by %v", v.Engine, v.Node, v.UsedAt, v.UsedBy)
		}
	}
}

// TestVolumesBeforeRecords checks that volumes are inferred from replicas while the log format has
// no volume records.
func TestVolumesBeforeRecords(t *testing.T) {
	r := initialized(t)
	ended := r.replicaAt(1, 1, "1", ReplicaReport{Phase: Failed})
	r.replicaAt(1, 2, "2", ReplicaReport{Phase: Running, StartedAt: start})
	r.replicaAt(2, 3, "2")
	view := viewOf(accepted(newCommit, mounts(spec("api", "2"), "data")))
	view.Deployments["shop"].Desired.Volumes = []desired.Volume{{Name: "data"}}
	got := r.status(view).Volumes
	if len(got) != 1 || got[0].State != VolumeHeld || got[0].Deployment != "shop" || got[0].Name != "data" || !slices.Equal(got[0].UsedBy, []string{"shop/api.1", "shop/api.2"}) {
		t.Errorf("after %s ended: %+v", ended.ID, got)
	}
}

// TestNodeWithVolumes checks that status explains the effect on a node's volumes whenever it
// suggests or reports the node's removal.
func TestNodeWithVolumes(t *testing.T) {
	const (
		both    = `what uses its volumes jaco_shop_data, jaco_shop_wal waits until x-jaco-home names another node that has the data, or a commit of a root signer gives them up with a trailer for each, like "Give-Up: node-1/jaco_shop_data"`
		one     = `what uses its volume jaco_shop_data waits until x-jaco-home names another node that has the data, or a commit of a root signer gives it up with the trailer "Give-Up: node-1/jaco_shop_data"`
		down    = "does not answer since T; 1 of its replicas waits for it, or for another place; start it; if you remove it instead with a signed nodes.node-1.availability: removed, "
		removed = "a signed commit removes it: it leaves once a leader has taken that up; "
	)
	for name, test := range map[string]struct {
		state   NodeState
		remove  bool
		volumes []string // nil means that the log format has no volume records yet
		want    string
	}{
		"down":                           {NodeDown, false, []string{"jaco_shop_data", "jaco_shop_wal"}, down + both},
		"down, before there are any":     {NodeDown, false, nil, down + one},
		"down, beside an orphan":         {NodeDown, false, []string{"jaco_shop_data", "jaco_shop_orphan"}, down + one},
		"down, and a commit removes it":  {NodeDown, true, []string{"jaco_shop_data"}, "does not answer since T; 1 of its replicas waits for it, or for another place; " + removed + one},
		"ready, and a commit removes it": {NodeReady, true, []string{"jaco_shop_data"}, removed + one},
		"ready":                          {NodeReady, false, []string{"jaco_shop_data"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := initialized(t)
			r.replicaAt(1, 1, "2", ReplicaReport{Phase: Running})
			if test.volumes != nil {
				r.must(&SetFormat{Format: FormatVolumes})
			}
			for _, engine := range test.volumes {
				r.must(&ApplyPlan{Volumes: []Volume{{Node: "node-1", Engine: engine, State: VolumeHeld}}})
			}
			n := testNode("node-1")
			if n.State = test.state; n.State == NodeDown {
				n.Reason = "does not answer since T"
			}
			r.must(&UpdateNode{Node: n})
			view := viewOf(accepted(newCommit, mounts(spec("api", "2"), "data")))
			view.Deployments["shop"].Desired.Volumes = []desired.Volume{{Name: "data"}, {Name: "wal"}}
			if test.remove {
				view.Cluster.Nodes = map[string]desired.NodeSettings{"node-1": {Availability: desired.NodeRemoved}}
			}
			if diff := cmp.Diff(test.want, r.status(view).Nodes[0].Reason); diff != "" {
				t.Errorf("reason (-want +got):\n%s", diff)
			}
		})
	}
}

// TestSeparateData checks the note for a service whose replicas each get their own copy of a
// volume.
func TestSeparateData(t *testing.T) {
	change := func(f func(*desired.Service)) desired.Service {
		s := mounts(spec("api", "1"), "data")
		f(&s)
		return s
	}
	const note = "each of its 2 replicas has data of its own (volume data), on its own node: right for a clustered database, wrong for a single one"
	for name, test := range map[string]struct {
		service desired.Service
		shared  bool
		want    string
	}{
		"two":           {change(func(*desired.Service) {}), false, note},
		"one":           {change(func(s *desired.Service) { s.Replicas = 1 }), false, ""},
		"they share it": {change(func(*desired.Service) {}), true, ""},
		"they read it":  {change(func(s *desired.Service) { s.Container.Mounts[0].ReadOnly = true }), false, ""},
		"global":        {change(func(s *desired.Service) { s.Mode = desired.Global }), false, ""},
		"no volume":     {spec("api", "1"), false, ""},
	} {
		a := accepted(newCommit, test.service)
		a.Desired.Volumes = []desired.Volume{{Name: "data", Shared: test.shared}}
		r := initialized(t)
		r.converged(newCommit)
		got := BuildStatus(StatusInput{Snapshot: r.state.Read(), View: viewOf(a), Health: map[string]DeploymentHealth{"shop": {Health: HealthHealthy}}}).Deployments[0]
		if got.Services[0].Note != test.want || got.Health != HealthHealthy || got.Reason != "" {
			t.Errorf("%s: note %q, want %q; %s %q", name, got.Services[0].Note, test.want, got.Health, got.Reason)
		}
	}
	if got := SeparateData(nil, nil) + strings.Join((*View)(nil).EngineVolumes(&Replica{}), ""); got != "" {
		t.Errorf("of nothing: %q", got)
	}
}
