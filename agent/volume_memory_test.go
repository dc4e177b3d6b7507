package agent

import (
	"strings"
	"testing"
	"time"
)

// TestChoiceOfAnonymousVolume gives a slot two containers with their own anonymous volumes, as earlier
// releases did. The running container's volume is preferred, then the newest.
func TestChoiceOfAnonymousVolume(t *testing.T) {
	volumes := map[string]string{"old": strings.Repeat("a", 64), "new": strings.Repeat("b", 64)}
	for name, tt := range map[string]struct {
		old, young Status
		removed    string // the container to remove after the listing
		want       string
	}{
		"both run":              {StatusRunning, StatusRunning, "", "new"},
		"both have ended":       {StatusExited, StatusExited, "", "new"},
		"the new one has ended": {StatusRunning, StatusExited, "", "old"},
		"the new one is gone":   {StatusRunning, StatusRunning, "new", "old"},
		"the old one is gone":   {StatusRunning, StatusRunning, "old", "new"},
		"and the new one ended": {StatusExited, StatusExited, "new", "new"},
	} {
		for range 8 { // map iteration order is random
			l := idleLoop(t)
			container := func(id string, status Status, started time.Time) Container {
				return Container{ID: id, Status: status, StartedAt: started, Labels: labelsOf(testCluster, "web", id),
					Mounts: []Mount{{Volume: volumes[id], Target: "/data", Writable: true}}}
			}
			l.receive(engineListed{at: noon, containers: []Container{
				container("old", tt.old, noon.Add(-time.Hour)), container("new", tt.young, noon.Add(-time.Minute)),
			}})
			l.markRemoved(tt.removed, noon)
			l.trackAnonymousVolumes()
			if got := l.disk.unnamed[slotKey{"shop", "web", 1}]["/data"]; got != volumes[tt.want] {
				t.Errorf("%s: it goes on with %.4s…, want that of the %s one", name, got, tt.want)
				break
			}
		}
	}
}
