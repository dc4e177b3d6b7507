package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// TestChoiceOfAnonymousVolume gives a slot two containers with their own anonymous volumes, as
// earlier releases did. The running container's volume is preferred, then the newest.
func TestChoiceOfAnonymousVolume(t *testing.T) {
	volumes := map[string]string{"old": strings.Repeat("a", 64), "new": strings.Repeat("b", 64)}
	for name, tt := range map[string]struct {
		old, young engine.Status
		removed    string // the container to remove after the listing
		want       string
	}{
		"both running":                       {engine.StatusRunning, engine.StatusRunning, "", "new"},
		"both exited":                        {engine.StatusExited, engine.StatusExited, "", "new"},
		"new container exited":               {engine.StatusRunning, engine.StatusExited, "", "old"},
		"new container removed":              {engine.StatusRunning, engine.StatusRunning, "new", "old"},
		"old container removed":              {engine.StatusRunning, engine.StatusRunning, "old", "new"},
		"both exited, new container removed": {engine.StatusExited, engine.StatusExited, "new", "new"},
	} {
		for range 8 { // map iteration order is random
			l := idleLoop(t)
			container := func(id string, status engine.Status, started time.Time) engine.Container {
				return engine.Container{ID: id, Status: status, StartedAt: started, Labels: labelsOf(testCluster, "web", id),
					Mounts: []engine.Mount{{Volume: volumes[id], Target: "/data", Writable: true}}}
			}
			l.receive(engineListed{at: noon, containers: []engine.Container{
				container("old", tt.old, noon.Add(-time.Hour)), container("new", tt.young, noon.Add(-time.Minute)),
			}})
			l.markRemoved(tt.removed, noon)
			remaining := map[string]engine.Container{}
			for id, o := range l.containers {
				remaining[id] = o.Container
			}
			l.trackAnonymousVolumes(remaining)
			if got := l.disk.unnamed[slotKey{"shop", "web", 1}]["/data"]; got != volumes[tt.want] {
				t.Errorf("%s: the slot uses volume %.4s…, want the volume of the %s container", name, got, tt.want)
				break
			}
		}
	}
}
