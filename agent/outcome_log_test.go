package agent

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestSuccessfulRunIsLoggedAsCompleted(t *testing.T) {
	for code, want := range []string{`phase=Completed reason="exited with code 0"`, `phase=Failed reason="exited with code 1"`} {
		var log strings.Builder
		inWorld(t, "", func(w *world) {
			w.kill()
			w.configure = func(deps *Deps) { deps.Log = slog.New(slog.NewTextHandler(&log, nil)) }
			w.start()
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.engine.set("a exits", func() { w.engine.dieLocked(w.engine.containers["a-c"], code) })
			w.advance(time.Second)
		})
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, &log)
		}
	}
}
