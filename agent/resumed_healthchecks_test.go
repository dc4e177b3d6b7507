package agent

import (
	"context"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// versionedEngine is an engine that reports another version.
type versionedEngine struct {
	engine.Engine
	version string
}

func (e versionedEngine) Info(ctx context.Context) (engine.Info, error) {
	info, err := e.Engine.Info(ctx)
	info.Version = e.version
	return info, err
}

func TestOnlyOldEnginesNeedRecheck(t *testing.T) {
	for version, want := range map[string]int{"20.10.24+dfsg1": 1, "dev": 1, "23.0.0": 0, "29.7.2": 0} {
		inWorld(t, "", func(w *world) {
			w.kill()
			w.wrap = func(e engine.Engine) engine.Engine { return versionedEngine{e, version} }
			w.start()
			w.engine.set("containers have a healthcheck", func() { w.engine.unchecked = false })
			w.state.assign(assigned("a")...)
			w.advance(2 * time.Second)
			w.engine.set("engine is restarted", func() { w.engine.cutStreamsLocked() })
			w.advance(time.Minute)
			if got := w.log.count("recheck a-c"); got != want {
				t.Errorf("version %s: %d rechecks, want %d", version, got, want)
			}
		})
	}
}

// An engine that restarted while it was starting a healthcheck does not respond about that container for a while.
func TestRecheckOutlastsAHungContainer(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.engine.set("containers have a healthcheck", func() { w.engine.unchecked = false })
		w.state.assign(assigned("a")...)
		w.advance(2 * time.Second)
		w.engine.set("engine is restarted, and hangs on a", func() {
			w.engine.cutStreamsLocked()
			w.engine.stuck["inspect a-c"] = true
		})
		w.advance(time.Minute)
		w.expect("a=Running")
		w.engine.set("engine responds again", func() { delete(w.engine.stuck, "inspect a-c") })
		w.advance(2 * time.Minute)
		w.expect("a=Healthy")
	})
}
