package dryrun

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// database returns a compose file of one service with a volume.
func database(replicas int, options string) string {
	return fmt.Sprintf("services: {db: {image: \"db:1\", volumes: [\"data:/data\"], deploy: {replicas: %d}}}\nvolumes: {data: {%s}}\n", replicas, options)
}

// settled returns an option that gives a dry run a converged cluster of three nodes that have
// reported their volumes. node-3 has a volume of the removed deployment blog, and node-1 has an
// unnamed volume of shop.
func settled(t *testing.T, before *Tree) func(*Input) {
	return func(in *Input) {
		view := &verified.View{Rules: signing.RulesNewest, Claim: 1, Deployments: map[string]*verified.Accepted{}}
		for name, unit := range in.Units {
			if name == signing.ClusterUnit {
				continue
			}
			d, err := desired.Compile(signing.NewTreeFS(before, unit.Tree), name, "deployments/"+name)
			if err != nil {
				t.Fatal(err)
			}
			view.Deployments[name] = &verified.Accepted{Name: name, Rules: signing.RulesNewest, Revision: before.Root, Claim: 1, Desired: d}
		}
		in.State = &scheduler.Input{ClusterID: "0123456789abcdef", Now: in.Now, View: view}
		for _, name := range []string{"node-1", "node-2", "node-3"} {
			in.State.Nodes = append(in.State.Nodes, cluster.Node{Name: name, State: cluster.NodeReady, CPU: 4e9, Memory: 8 << 30})
			in.State.Inventories = append(in.State.Inventories, cluster.Inventory{Node: name})
		}
		w := newSimulation(*in.State)
		if !w.run(t.Context(), view) {
			t.Fatal("the cluster did not become idle")
		}
		*in.State = w.input(view)
		for i := range in.State.Volumes {
			in.State.Volumes[i].Size = 3 << 29
		}
		in.State.Volumes = append(in.State.Volumes,
			cluster.Volume{Node: "node-3", DockerName: "jaco_blog_data", Deployment: "blog", Name: "data", State: cluster.VolumePresent, UsedAt: in.Now.Add(-time.Hour)},
			cluster.Volume{Node: "node-1", DockerName: "jaco_shop_db.1_x", Deployment: "shop", Service: "db", Slot: 1, Target: "/logs", State: cluster.VolumePresent})
		slices.SortFunc(in.State.Volumes, func(a, b cluster.Volume) int { return strings.Compare(a.DockerName+a.Node, b.DockerName+b.Node) })
	}
}

// TestPlanNamesData checks that a dry run lists the data that a change leaves behind, and the
// volumes that start empty.
func TestPlanNamesData(t *testing.T) {
	const (
		shop = "deployments/shop/compose.yaml"
		web  = "deployments/web/compose.yaml"
	)
	base := []string{"trust.yaml", strings.Replace(trust1, `"deployments/all/**"`, `"deployments/store/**", "deployments/web/**"`, 1), web, one}
	for name, test := range map[string]struct {
		before, after []string
		volumes       []string
		warnings      []string
	}{
		"a new image": {
			[]string{shop, database(1, "")}, []string{shop, strings.Replace(database(1, ""), "db:1", "db:2", 1)},
			[]string{"use jaco_shop_data on node-1 (~1.5 GiB, in use)"}, nil,
		},
		"a second replica": {
			[]string{shop, database(1, "")}, []string{shop, database(2, "x-jaco-shared: false")}, nil,
			[]string{"shop/db: volume data will start empty on node node-3, although it has data on node-1 (~1.5 GiB, in use)"},
		},
		"a third replica": {
			[]string{shop, database(2, "")}, []string{shop, database(3, "")}, nil,
			[]string{"shop/db: volume data will start empty on node node-3, although it has data on node-1 (~1.5 GiB, in use), node-2 (~1.5 GiB, in use)"},
		},
		"a second replica that shares the volume": {[]string{shop, database(1, "x-jaco-shared: true")}, []string{shop, database(2, "x-jaco-shared: true")}, nil, nil},
		"two copies become shared": {
			[]string{shop, database(2, "")}, []string{shop, database(2, "x-jaco-shared: true")}, nil,
			[]string{"shop/db: the replicas on node-1, node-2 have separate data (volume data), because x-jaco-shared does not merge existing copies"},
		},
		"the deployment is removed": {
			[]string{shop, database(1, "")}, nil,
			[]string{"keep jaco_shop_data on node-1 (~1.5 GiB, in use)", "keep jaco_shop_db.1_x on node-1 (in use)"}, nil,
		},
		"the volume is removed": {
			[]string{shop, database(1, "")}, []string{shop, "services: {db: {image: 'db:1', x-jaco-leave-data: [/data]}}"},
			[]string{"keep jaco_shop_data on node-1 (~1.5 GiB, in use)"},
			[]string{"shop/db will no longer see the data in volume jaco_shop_data at /data"},
		},
		"the node is removed": {
			[]string{shop, database(1, "")}, []string{shop, database(1, ""), "cluster.yaml", "nodes: {node-1: {availability: removed}}\n"},
			[]string{"leave jaco_shop_data on node-1 (~1.5 GiB, in use)", "leave jaco_shop_db.1_x on node-1 (in use)"},
			[]string{"shop/db: volume jaco_shop_data is on node node-1, which cluster.yaml removes"},
		},
		"the volume moves": {
			[]string{shop, database(1, "")}, []string{shop, database(1, "x-jaco-node: node-2")},
			[]string{"move jaco_shop_data on node-1 (~1.5 GiB, in use)", "move jaco_shop_db.1_x on node-1 (in use)"}, nil,
		},
		"the volume cannot move": {
			[]string{shop, database(1, "")}, []string{shop, database(1, "x-jaco-node: node-9")}, nil,
			[]string{"shop/db: volume jaco_shop_data cannot move to node node-9: that node is not a cluster member"},
		},
		"the node is drained": {
			[]string{shop, database(1, "")}, []string{shop, database(1, ""), "cluster.yaml", "nodes: {node-1: {availability: drain}}\n"},
			nil, []string{"shop/db.1 will stay on drained node node-1: volume jaco_shop_data is on this node"},
		},
		"an orphan has the same name": {
			nil, []string{"deployments/store/compose.yaml", database(1, "")}, []string{"make jaco_store_data on "},
			[]string{"store/db: volume data will start empty on node node-2, although jaco_blog_data on node-3 (last used 2026-11-23 11:00:00) has data that no deployment declares; " +
				"to use that data, write `x-jaco-from: blog/data` under volumes.data in deployments/store/compose.yaml"},
		},
		"explicitly empty": {
			nil, []string{"deployments/store/compose.yaml", database(1, "x-jaco-from: none")}, []string{"make jaco_store_data on "}, nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := fileTree(t, slices.Concat(base, test.before)...)
			p := offline(t, before, fileTree(t, slices.Concat(base, test.after)...), settled(t, before))
			var volumes []string
			for _, v := range p.Volumes {
				volumes = append(volumes, string(v.Action)+" "+v.Engine+" on "+joinCopies(v.Data))
			}
			if diff := cmp.Diff(test.volumes, volumes); diff != "" || p.WouldRefuse() {
				t.Errorf("volumes (-want +got):\n%s%+v", diff, p.Refused)
			}
			if len(test.warnings) != len(p.Warnings) {
				t.Fatalf("warnings %q, want %q", p.Warnings, test.warnings)
			}
			for i, want := range test.warnings {
				if !strings.HasPrefix(p.Warnings[i], want) {
					t.Errorf("warning %q, want %q", p.Warnings[i], want)
				}
			}
		})
	}
}

// TestOfflinePlanTrustsFrom checks that an offline plan expects the data that x-jaco-from names to exist.
func TestOfflinePlanTrustsFrom(t *testing.T) {
	for options, isHeld := range map[string]bool{"": true, "x-jaco-from: shop/archive": false} {
		renamed := strings.NewReplacer("data:/", "files:/", "{data:", "{files:").Replace(database(1, options))
		p := offline(t, shopTree(t, database(1, "")), shopTree(t, renamed), nil)
		if p.WouldRefuse() || len(p.DataWaits) > 0 != isHeld {
			t.Errorf("with %q, the plan has the refusals %+v and the waits %+v", options, p.Refused, p.DataWaits)
		}
	}
}
