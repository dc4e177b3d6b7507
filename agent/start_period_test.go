package agent

import (
	"testing"
	"time"
)

func TestStartPeriodIsReported(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.engine.set("containers have a healthcheck", func() { w.engine.unchecked = false })
		w.state.accept(accepted(rev1, shop("1", 1), nil))
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		if got := w.state.get("a").StartPeriod; got != fakeInterval {
			t.Errorf("start period %s, want %s", got, fakeInterval)
		}
	})
}
