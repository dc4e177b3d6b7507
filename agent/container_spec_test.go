package agent

import (
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestContainerSpecFollowsTheComposeFile(t *testing.T) {
	d, err := desired.Compile(fstest.MapFS{
		"app.conf":     {},
		"compose.yaml": {Data: []byte(`services: {app: {image: app, volumes: ["./app.conf:/app.conf:z"], healthcheck: {test: [CMD, check]}}}`)},
	}, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	spec := containerSpec(testCluster, cluster.Replica{}, d.Service("app"), &verified.Accepted{Desired: d})
	if h := spec.Container.Healthcheck; h.Interval != 0 || h.Timeout != 0 || h.Retries != 0 {
		t.Errorf("healthcheck %+v overrides fields of the image that the compose file does not set", h)
	}
	if got := spec.Relabel["/app.conf"]; got != "z" {
		t.Errorf("the SELinux option is %q, want z", got)
	}
}

func TestPreviewYieldsToProduction(t *testing.T) {
	for settings, want := range map[string]desired.Resources{
		"": {OOMScoreAdj: 1000, CPUShares: 64, PidsLimit: 1024},
		"oom_score_adj: 10, cpu_shares: 4096, mem_reservation: 1g, pids_limit: -1": {OOMScoreAdj: 1000, CPUShares: 64, PidsLimit: 1024},
		"cpu_shares: 2, mem_limit: 1g, pids_limit: 5000":                           {OOMScoreAdj: 1000, CPUShares: 2, PidsLimit: 5000, MemoryLimit: 1 << 30},
	} {
		d, err := desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte("services: {app: {image: app, " + settings + "}}")}}, "shop", "deployments/shop")
		if err != nil {
			t.Fatal(err)
		}
		resources := func() desired.Resources {
			return containerSpec(testCluster, cluster.Replica{}, d.Service("app"), &verified.Accepted{Desired: d}).Container.Resources
		}
		if diff := cmp.Diff(d.Service("app").Container.Resources, resources()); diff != "" {
			t.Errorf("production with %q (-want +got):\n%s", settings, diff)
		}
		d.Preview = &desired.Preview{ID: "1-1"}
		if diff := cmp.Diff(want, resources()); diff != "" {
			t.Errorf("a preview with %q (-want +got):\n%s", settings, diff)
		}
	}
}
