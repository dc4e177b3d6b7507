package data

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// leaveDataAdvice matches the line that status suggests for a server that works in another directory.
var leaveDataAdvice = regexp.MustCompile("to leave that data, add `([^`]+)`")

// TestSettingMovesDataDirectory moves the files of two databases with a variable that JACO does not know. The update is
// rolled back. The test then applies both remedies that status prints.
func TestSettingMovesDataDirectory(t *testing.T) {
	f := newFleet(t, map[string]database{
		"shop": {service: "db", image: plainImage, volume: "data", replicas: 1, setting: "init: true"},
		"blog": {service: "db", image: plainImage, hostPath: filepath.Join(t.TempDir(), "db"), replicas: 1},
	})
	f.change("Update", func(d *database) { d.tag = "2" })
	f.settle()

	f.change("Leave the volume", func(d *database) { d.variable = "DATADIR: /elsewhere" })
	for name := range f.databases {
		f.says(name, "was rolled back", "without its data in /data/pgdata", "now works in /elsewhere/pgdata")
	}
	for _, c := range f.clients { // they connect to any container, even if it is not ready
		f.verify(c)
		c.mu.Lock()
		c.strange = ""
		c.mu.Unlock()
	}
	advice := leaveDataAdvice.FindStringSubmatch(f.Any().Jaco("status", "blog"))
	if advice == nil {
		t.Fatalf("the status has no advice:\n%s", f.Any().Jaco("status", "blog"))
	}

	f.change("Undo the change", func(d *database) { d.variable = "" }, "shop")
	f.settle("shop")
	f.change("Start empty", func(d *database) { d.setting = advice[1] }, "blog")
	f.Eventually(settleTime, "blog to serve a new data set", func(st *status.Status) (bool, string) {
		return stage.Whole(stage.Deployment(st, "blog")) && f.of([]string{"blog"})[0].stranger() != "", stage.Summary(st)
	})
}
