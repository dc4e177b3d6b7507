package data

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// movedVolumeAdvice matches the target and the line that status suggests for an image that has moved its VOLUME.
var movedVolumeAdvice = regexp.MustCompile("change the mount's target to (\\S+), and add `([^`]+)`")

// dataDirectoryAdvice matches the variable that status suggests after a change of PGDATA.
var dataDirectoryAdvice = regexp.MustCompile("to keep using them, set `([^`]+)`")

// TestImageMovesItsVolume changes only the PGDATA of three databases, and later only their image. It applies the
// remedies that status prints.
func TestImageMovesItsVolume(t *testing.T) {
	f := newFleet(t, map[string]database{
		"shop": {service: "db", image: volumeImage, volume: "data", replicas: 1},
		"blog": {service: "db", image: volumeImage, hostPath: filepath.Join(t.TempDir(), "db"), replicas: 1},
		"wiki": {service: "db", image: volumeImage, volume: "data", replicas: 1},
	})
	started := f.started()
	f.change("Set PGDATA", func(d *database) { d.variable = "PGDATA: /data/16" })
	for name := range f.databases {
		f.says(name, "was rolled back", "PGDATA would no longer be /data", "x-jaco-leave-data: [/data]")
	}
	if now := f.started(); now != started {
		t.Fatalf("containers:\n%s\nwant them unchanged:\n%s\n%s", now, started, f.Tail(40))
	}
	variable := dataDirectoryAdvice.FindStringSubmatch(f.Any().Jaco("status", "shop"))
	if variable == nil {
		t.Fatalf("the status has no advice:\n%s", f.Any().Jaco("status", "shop"))
	}
	f.change("Keep the directory", func(d *database) { d.variable = variable[1] }, "shop")
	f.change("Revert the others", func(d *database) { d.variable = "" }, "blog", "wiki")
	f.settle("shop", "blog", "wiki")
	f.change("Use the image's directory", func(d *database) { d.variable = "" }, "shop")
	f.settle("shop")

	started = f.started()
	f.change("Change the image", func(d *database) { d.tag = movedTag })
	for name := range f.databases {
		f.says(name, "was rolled back", "would get an empty volume at /moved", "add only that line")
	}
	if now := f.started(); now != started {
		t.Fatalf("containers:\n%s\nwant them unchanged:\n%s\n%s", now, started, f.Tail(40))
	}
	f.unharmed()
	text := f.Any().Jaco("status", "shop")
	advice := movedVolumeAdvice.FindStringSubmatch(text)
	if advice == nil {
		t.Fatalf("the status has no advice:\n%s", text)
	}

	f.change("Move the mounts", func(d *database) { d.target, d.setting = advice[1], advice[2] }, "shop", "blog")
	f.settle("shop", "blog")

	f.change("Start empty", func(d *database) { d.setting = advice[2] }, "wiki")
	f.Eventually(settleTime, "wiki to serve a new data set", func(st *status.Status) (bool, string) {
		return stage.Whole(stage.Deployment(st, "wiki")) && f.of([]string{"wiki"})[0].stranger() != "", stage.Summary(st)
	})
}
