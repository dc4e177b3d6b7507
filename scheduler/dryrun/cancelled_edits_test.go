package dryrun_test

import (
	"strings"
	"testing"
)

func TestPlanWarnsOfACancelledEdit(t *testing.T) {
	f := newFleet(t)
	f.write("deployments/blog/compose.yaml", `services: {web: {image: "web:1"}}`)
	f.write("deployments/blog/pinned.yaml", `services: {web: {image: "web:2"}}`)
	f.write("deployments/blog/jaco.yaml", "files: [compose.yaml, pinned.yaml]\n")
	if p := f.plan(); len(p.Warnings) > 0 {
		t.Errorf("a new deployment has the warnings %q", p.Warnings)
	}
	f.push()
	f.settle()
	f.edit("deployments/blog/compose.yaml", "web:1", "web:3")
	const want = "deployments/blog/compose.yaml:1: services.web.image: this change has no effect, because deployments/blog/pinned.yaml:1 overrides it"
	if p := f.plan(); len(p.Warnings) != 1 || !strings.HasPrefix(p.Warnings[0], want) {
		t.Errorf("the warnings are %q", p.Warnings)
	}
	f.edit("deployments/blog/pinned.yaml", "web:2", "web:3")
	if p := f.plan(); len(p.Warnings) > 0 || len(p.Replicas) != 1 {
		t.Errorf("after the remedy, the warnings are %q, and the replicas %q", p.Warnings, planned(p))
	}
}
