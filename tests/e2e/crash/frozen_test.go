package crash

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestFrozenContainersAreReplaced pauses containers while dockerd is down, as happens if dockerd ends during a recheck
// or a backup. The next dockerd reports them as running, and refuses to unpause them.
func TestFrozenContainersAreReplaced(t *testing.T) {
	s := stage.New(t, stage.Config{})
	s.Deploy(map[string]string{stage.Path("shop"): `services:
  web:
    image: ` + stage.Image + `:1
    pull_policy: never
    stop_grace_period: 1s
    healthcheck: {test: [CMD, /web, -probe, "http://127.0.0.1:8080/healthz"], interval: 5s}
  db:
    image: ` + stage.Image + `:1
    pull_policy: never
    stop_grace_period: 1s
    volumes: ["data:/data"]
volumes:
  data:
`})
	frozen := map[string]bool{}
	containers := s.Containers()
	s.Check(s.Node.Engine.Kill(t.Context()))
	socket := filepath.Join(s.Node.Dir, "containerd.sock")
	for _, c := range containers {
		_, err := s.Node.Run(t.Context(), "ctr", "--address", socket, "--namespace", "moby", "task", "pause", c.ID)
		s.Check(err)
		frozen[c.ID] = true
	}
	s.Check(s.Node.Engine.Start(t.Context()))

	s.Eventually(2*time.Minute, "the frozen containers to be replaced", func(st *status.Status) (bool, string) {
		replacements := 0
		for _, c := range s.Containers() {
			if frozen[c.ID] {
				return false, stage.Summary(st)
			}
			replacements++
		}
		return replacements == len(frozen) && stage.Whole(stage.Deployment(st, "shop")), stage.Summary(st)
	})
	if events := s.Jaco("status", "events"); !strings.Contains(events, "stayed frozen") {
		t.Errorf("the events do not name the cause:\n%s", events)
	}
}
