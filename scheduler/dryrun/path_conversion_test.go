package dryrun_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// newPathFleet returns a cluster in which blog/db has data in /srv/db, and a removed deployment has left a volume named data.
func newPathFleet(t *testing.T) (f *fleet, mountData func(settings string)) {
	f = newFleet(t)
	f.apply(&cluster.ReportVolumes{Node: "node-3", Complete: true, Volumes: []cluster.VolumeReport{{DockerName: "jaco_old_data", Deployment: "old", Name: "data"}}})
	f.write("trust.yaml", fmt.Sprintf(fleetFile, 2)+"  - {deployment: blog, privileges: [\"bind:/srv/db\"]}\n")
	f.push()
	const db = `services: {db: {image: "db:1", volumes: ["%s:/d"], deploy: {placement: {constraints: [node.hostname == node-2]}}}}` + "\n"
	f.write("deployments/blog/compose.yaml", fmt.Sprintf(db, "/srv/db"))
	f.push()
	f.settle()
	f.apply(&cluster.ReportVolumes{Node: "node-2", Paths: []cluster.PathReport{{Path: "/srv/db", Content: cluster.PathFilled, Claim: 1}}})
	return f, func(settings string) {
		f.write("deployments/blog/compose.yaml", fmt.Sprintf(db, "data")+"volumes: {data: {"+settings+"}}\n")
	}
}

func TestPlanOfConversion(t *testing.T) {
	f, mountData := newPathFleet(t)
	wantQuiet := func(action dryrun.VolumeAction) {
		t.Helper()
		p := f.plan()
		if len(p.Warnings) > 0 || len(p.Volumes) != 1 || p.Volumes[0].Action != action || p.Volumes[0].HostPath != "/srv/db" {
			t.Errorf("the plan has the warnings %q and the volumes %+v", p.Warnings, p.Volumes)
		}
	}
	mountData("driver_opts: {type: none, o: bind, device: /srv/db}")
	wantQuiet(dryrun.VolumeUse)

	mountData("")
	advice := regexp.MustCompile("write `(x-jaco-from: /[^`]+)` under volumes.data in deployments/blog/compose.yaml").FindStringSubmatch(strings.Join(f.plan().Warnings, "\n"))
	if advice == nil {
		t.Fatalf("no warning names the line: %q", f.plan().Warnings)
	}
	before := f.running()
	f.push()
	f.settle()
	if changes := happened(before, f.running()); len(changes) > 0 {
		t.Errorf("without the line, replicas changed: %q", changes)
	}
	mountData(advice[1])
	wantQuiet(dryrun.VolumeMake)
	f.check("conversion", "", f.plan())
}

func TestPlanOfLateConversion(t *testing.T) {
	f, mountData := newPathFleet(t)
	mountData("x-jaco-from: none")
	f.push()
	f.settle()
	mountData("x-jaco-from: /srv/db")
	if got := f.plan().Warnings; !slices.ContainsFunc(got, func(w string) bool { return strings.Contains(w, "already exists, so host path /srv/db is not copied") }) {
		t.Errorf("the warnings are %q", got)
	}
}

// TestRevertedConversionIsHeld checks that a service returns to the outdated host path only after it was stopped.
func TestRevertedConversionIsHeld(t *testing.T) {
	f, mountData := newPathFleet(t)
	const file = "deployments/blog/compose.yaml"
	revert := func() {
		f.edit(file, "data:/d", "/srv/db:/d")
		f.edit(file, "volumes: {data: {x-jaco-from: none}}", "")
	}
	deploy := func() []string {
		before := f.running()
		f.push()
		f.settle()
		return happened(before, f.running())
	}
	mountData("x-jaco-from: none")
	deploy()
	revert()
	if waits := f.plan().DataWaits; len(waits) != 1 || waits[0].Code != verified.WouldUseOldData {
		t.Errorf("the plan has the verdicts %+v", waits)
	}
	if changes := deploy(); len(changes) > 0 {
		t.Errorf("after the revert, replicas changed: %q", changes)
	}

	mountData("x-jaco-from: none")
	f.edit(file, "deploy: {", "deploy: {replicas: 0, ")
	deploy()
	revert()
	f.edit(file, "replicas: 0, ", "")
	deploy()
	for _, content := range []cluster.PathContent{cluster.PathEmpty, cluster.PathFilled} {
		if len(f.running()) > 0 {
			t.Fatalf("these replicas run before the node has found content: %+v", f.running())
		}
		report := cluster.PathReport{Path: "/srv/db", Content: content, Claim: f.verifier.View().Claim}
		f.apply(&cluster.ReportVolumes{Node: "node-2", Paths: []cluster.PathReport{report}})
		f.settle()
	}
	if r, runs := f.running()["blog/db.1"]; !runs || len(f.verifier.View().EngineVolumes(&r)) > 0 {
		t.Errorf("after the remedy, these replicas run: %+v", f.running())
	}
}
