package crash

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestEngineKilledDuringHealthcheck kills dockerd while runc starts the first healthcheck of a new replica.
// containerd then waits 30 s for dockerd to read the output, and the next dockerd does not respond about that
// container meanwhile.
func TestEngineKilledDuringHealthcheck(t *testing.T) {
	stage.Full(t)
	const attempts = 2 // a kill can come too late
	s := newStage(t)
	calm := &calmDeployment{started: calmContainers(s)}
	for round := range attempts {
		pushUntilFirstCheck(t, s, round+1)
		s.Check(s.Node.Engine.Kill(t.Context()))
		s.Check(s.Node.Engine.Start(t.Context()))
		check(t, s, round, calm)
	}
}

// pushUntilFirstCheck pushes a change, and returns as soon as runc is starting a command in a new container.
// It polls without a pause, because runc needs only a few milliseconds.
func pushUntilFirstCheck(t *testing.T, s *stage.Stage, round int) {
	t.Helper()
	old := s.Containers()
	isNewCheck := func(commandLine string) bool {
		inOld := slices.ContainsFunc(old, func(c rig.Container) bool { return strings.Contains(commandLine, c.ID) })
		return !inOld && strings.Contains(commandLine, s.Node.Dir) && strings.Contains(commandLine, "\x00exec\x00")
	}
	processes := func() []string { return rig.Must[[]string](t)(filepath.Glob("/proc/[0-9]*")) }
	known := processes()
	push(s, round)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		for _, process := range processes() {
			if _, isKnown := slices.BinarySearch(known, process); isKnown {
				continue
			}
			commandLine, _ := os.ReadFile(filepath.Join(process, "cmdline")) // the process may have ended
			if isNewCheck(string(commandLine)) {
				return
			}
		}
	}
	t.Fatal("no healthcheck has run in a new container")
}
