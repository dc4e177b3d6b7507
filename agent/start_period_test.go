package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

func TestStartPeriodIsReported(t *testing.T) {
	for format, want := range map[uint32]time.Duration{cluster.FormatRelease2: 0, cluster.FormatRelease3: fakeInterval} {
		inWorld(t, "", func(w *world) {
			w.engine.set("containers have a healthcheck", func() { w.engine.unchecked = false })
			w.changeState(func(s *fakeState) { s.format = format })
			w.state.accept(accepted(rev1, shop("1", 1), nil))
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			if got := w.state.get("a").StartPeriod; got != want {
				t.Errorf("format %d: start period %s, want %s", format, got, want)
			}
		})
	}
}
