package dryrun_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// wantFirstStep checks the first step that status prints for blog.
func (f *fleet) wantFirstStep(text string) {
	f.t.Helper()
	if steps := f.statusOf("blog").Problems[0].Steps; !strings.Contains(steps[0].Text, text) {
		f.t.Errorf("the steps are %+v, want %q first", steps, text)
	}
}

// wantDatabaseOn checks that blog has converged, and that its database has one storage at /pg/data.
func (f *fleet) wantDatabaseOn(location string) {
	f.t.Helper()
	f.wantSynced("blog")
	r := f.running()["blog/db.1"]
	spec, a := f.verifier.View().Spec(r.Deployment, r.Service, r.SpecHash)
	if m := verified.DataMounts(a.Desired, spec)[0]; m.Location() != location || m.Target != "/pg/data" {
		f.t.Errorf("the database mounts %s at %s, want %s", m.Location(), m.Target, location)
	}
}

// TestRevertOfMistypedTarget confirms a typo, so that a new database starts in the VOLUME of the image.
func TestRevertOfMistypedTarget(t *testing.T) {
	mistyped := strings.Replace(onVolume, "/pg/data", "/pg/dtaa", 1)
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	f.deploy(composeFiles{"blog": leaving(mistyped)})
	f.apply(&cluster.ApplyPlan{Volumes: []cluster.Volume{{
		Node: f.running()["blog/db.1"].Node, DockerName: "jaco_blog_db.1_0123abcd", Deployment: "blog", Service: "db",
		Slot: 1, Target: "/pg/data", State: cluster.VolumePresent, HasData: true,
	}}})
	f.deploy(composeFiles{"blog": onVolume})
	waits := f.statusOf("blog").DataWaits
	const advice = "to switch to volume jaco_blog_data, first push the earlier mounts"
	if len(waits) != 2 || !strings.HasPrefix(waits[1].Remedies[0].Purpose, advice) {
		t.Fatalf("the waits are %+v, want the volume with the rows first", waits)
	}
	f.wantFirstStep("To confirm the new path")

	f.deploy(composeFiles{"blog": mistyped})
	f.deploy(composeFiles{"blog": onVolume})
	var paths []string
	for _, v := range f.statusOf("blog").DataWaits {
		paths = append(paths, v.Remedies[0].LeaveData)
	}
	confirm := verified.Remedy{Service: "db", LeaveData: strings.Join(paths, ", ")}
	f.deploy(composeFiles{"blog": withRemedy(onVolume, confirm)})
	f.wantDatabaseOn("jaco_blog_data")
}

// TestRevertOfMistypedSource confirms a typo in the name of a volume or a host path, and later corrects it.
func TestRevertOfMistypedSource(t *testing.T) {
	const otherVolume = "services: {db: {image: pg:1, volumes: ['dtaa:/pg/data']}}\nvolumes: {dtaa: {x-jaco-from: none}}"
	otherPath := strings.Replace(onHostPath, "/srv/a", "/srv/b", 1)
	for name, test := range map[string]struct {
		pushes         []string
		step, location string
	}{
		"a volume":      {[]string{onVolume, otherVolume, onVolume}, "To return to the older data", "jaco_blog_data"},
		"a Docker name": {[]string{onVolume, leaving(named), onVolume}, "To return to the older data", "jaco_blog_data"},
		"a host path": {
			[]string{onHostPath, leaving(otherPath), otherPath, onHostPath}, "To switch to host path /srv/a", "/srv/a",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newWriterFleet(t, nil)
			for i, file := range test.pushes {
				f.isCopied = i > 1 // the service has written to the mistyped path
				f.deploy(composeFiles{"blog": file})
			}
			f.wantFirstStep(test.step)
			first := f.wantHeld("blog", verified.WouldUseOldData, "").Remedies[0]
			f.deploy(composeFiles{"blog": withRemedy(test.pushes[0], first)})
			f.wantDatabaseOn(test.location)
		})
	}
}

// TestRevertOfCopyOffersNewerData returns from a restored volume, so the earlier volume is only outdated.
func TestRevertOfCopyOffersNewerData(t *testing.T) {
	f := newWriterFleet(t, composeFiles{"blog": onVolume})
	f.deploy(withRestore("pg:1", "03:15"))
	f.deploy(composeFiles{"blog": onVolume})
	f.wantFirstStep("To continue with the data in")
}
