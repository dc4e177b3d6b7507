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
