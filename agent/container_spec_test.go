package agent

import (
	"testing"
	"testing/fstest"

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
