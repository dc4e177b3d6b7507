package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

func TestReportsWhetherUnhealthyReplicaResponds(t *testing.T) {
	withNodeCheck(t, 3, 0, func(w *world, probes *fakeProbes) {
		expect := func(when string, responds bool) {
			t.Helper()
			if r := w.state.get("a"); r.Phase != cluster.Unhealthy || r.Check.Responds != responds {
				t.Errorf("%s: the replica is %s, with %+v", when, r.Phase, r.Check)
			}
		}
		responds := probeAnswer{err: engine.ResponseError("GET /healthz: 503")}
		hangs := probeAnswer{err: errSick}
		w.kill()
		probes.set(probeAnswer{})
		w.start()
		w.advance(time.Second)

		probes.set(responds)
		w.advance(time.Minute)
		expect("after errors", true)

		reports := w.log.count("report a")
		probes.set(hangs, hangs, responds)
		w.advance(time.Minute)
		if w.log.count("report a") != reports {
			t.Errorf("two timeouts among errors caused a report:\n%s", w.log)
		}
		w.kill()
		probes.set(probeAnswer{err: responds.err, takes: 10 * time.Second})
		w.start()
		w.advance(5 * time.Second)
		expect("after a restart", true)

		probes.set(hangs)
		w.advance(time.Minute)
		expect("after a hang", false)
	})
}
