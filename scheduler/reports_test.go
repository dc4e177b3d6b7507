package scheduler

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

func TestOnlyRelevantReportsTriggerAPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, v := newFakeLog(t), &fakeViews{changed: make(chan struct{})}
		var passes, silence atomic.Int64
		var calm atomic.Bool
		config, changed := DefaultConfig(), make(chan struct{})
		config.ReportsChanged = changed
		config.Images = func() map[string]*liveness.PrefetchStatus {
			passes.Add(1)
			return map[string]*liveness.PrefetchStatus{}
		}
		config.Pressure = func() map[string]liveness.Pressure { return map[string]liveness.Pressure{"n1": {Calm: calm.Load()}} }
		config.Silences = func() map[string]liveness.Silence {
			return map[string]liveness.Silence{"n2": {For: time.Duration(silence.Load())}}
		}
		startWith(t, l, v, config)
		report := func(what string, want int64, change func()) {
			t.Helper()
			change()
			<-time.After(time.Second)
			before := passes.Load()
			changed <- struct{}{}
			synctest.Wait()
			if got := passes.Load() - before; got != want {
				t.Errorf("%s: %d passes, want %d", what, got, want)
			}
		}
		m := newSim(t)
		m.accept("shop", svc("web", "v1", 1))
		report("no update", 0, func() { v.set(m.view) })
		report("new pressure", 1, func() { calm.Store(true) })
		report("longer silence", 1, func() { silence.Add(1) })
		report("running replica", 0, func() { l.report(t, cluster.Running) })
		next := newSim(t)
		next.accept("shop", svc("web", "v1", 1))
		next.accept("shop", svc("web", "v2", 1, stopFirst))
		report("an update waits for the image", 1, func() { v.set(next.view) })
	})
}
