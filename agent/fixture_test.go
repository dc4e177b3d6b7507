package agent

import (
	"flag"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

const testCluster = "c0ffee"

var (
	noon = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	rev1 = signing.Hash{1}
	rev2 = signing.Hash{2}
)

// shop returns a deployment with one service, web, that has the given image tag and replica count.
func shop(tag string, replicas int) *desired.Deployment {
	return &desired.Deployment{
		Name:     "shop",
		Networks: []desired.Network{{Name: "default"}},
		Volumes:  []desired.Volume{{Name: "data"}},
		Services: []desired.Service{{
			Name: "web", Mode: desired.Replicated, Replicas: replicas,
			SpecHash: "hash-" + tag,
			Update:   desired.Update{Order: desired.StartFirst, Parallelism: 1},
			Container: desired.Container{
				Image:     "web:" + tag,
				Networks:  []desired.Attachment{{Network: "default"}},
				StopGrace: 10 * time.Second,
			},
		}},
	}
}

// accepted returns a view with one deployment at the given revision.
func accepted(rev signing.Hash, d *desired.Deployment, previous *verified.Accepted) *verified.View {
	return &verified.View{Deployments: map[string]*verified.Accepted{
		d.Name: {Name: d.Name, Revision: rev, Rules: signing.RulesNewest, Desired: d, Previous: previous},
	}}
}

// replica returns an assignment of shop/web.
func replica(id string, phase cluster.Phase) cluster.Replica {
	return cluster.Replica{
		ID: id, Deployment: "shop", Service: "web", Slot: 1, Node: "node-1",
		Revision: rev1, SpecHash: "hash-1", Phase: phase, CreateIndex: 100,
	}
}

// containerOf returns the running container of an assignment.
func containerOf(r cluster.Replica) engine.Container {
	return engine.Container{
		ID: "c-" + r.ID, Name: engine.ContainerName(r), Status: engine.StatusRunning,
		Labels: map[string]string{
			engine.LabelCluster: testCluster, engine.LabelDeployment: r.Deployment, engine.LabelService: r.Service,
			engine.LabelReplica: r.ID, engine.LabelSpec: r.SpecHash,
		},
		StartedAt: noon.Add(-time.Minute),
		ImageID:   "sha256:image",
		Networks:  map[string]netip.Addr{"jaco_shop_default": netip.MustParseAddr("10.0.0.2")},
		StopGrace: 10 * time.Second,
	}
}

var update = flag.Bool("update", false, "rewrite the golden files")

// golden compares got with a file below testdata.
func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("golden file: %v (run with -update to write it)", err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s differs (-want +got):\n%s", path, diff)
	}
}
