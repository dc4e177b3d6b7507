package nomad

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// timeline collects the engine's events and the client's observations, in the format of jacod's log.
type timeline struct {
	mu    sync.Mutex // guards the field below
	lines []string
}

// recordTimeline returns a timeline that is merged with jacod's log and written to path when the benchmark ends. It
// returns nil if path is empty.
func recordTimeline(b *testing.B, daemon *rig.Daemon, path string) *timeline {
	if path == "" {
		return nil
	}
	t := &timeline{}
	done := make(chan error, 1)
	go func() {
		done <- daemon.Node.Engine.Events(b.Context(), func() {}, func(event rig.Event) {
			t.add(event.At(), "engine", event.Action+" "+event.Actor.Attributes["name"])
		})
	}()
	b.Cleanup(func() {
		check(b, <-done)
		log := rig.Must[[]byte](b)(os.ReadFile(daemon.Proc().Log))
		lines := slices.AppendSeq(t.lines, strings.Lines(string(log)))
		// The ingress logs three lines for each request.
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "logger=http.handlers") })
		slices.SortStableFunc(lines, func(x, y string) int { return strings.Compare(timestamp(x), timestamp(y)) })
		check(b, os.WriteFile(path, []byte(strings.Join(lines, "")), 0o600))
	})
	return t
}

func timestamp(line string) string {
	first, _, _ := strings.Cut(line, " ")
	return first
}

// mark records an observation of the client. It does nothing if t is nil.
func (t *timeline) mark(message string) {
	if t != nil {
		t.add(time.Now(), "client", message)
	}
}

func (t *timeline) add(at time.Time, source, message string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines = append(t.lines, fmt.Sprintf("time=%s source=%s msg=%q\n", at.Format("2006-01-02T15:04:05.000Z07:00"), source, message))
}
