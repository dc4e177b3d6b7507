package agent

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

var errSick = errors.New("GET /healthz: 503")

type probeAnswer struct {
	err   error
	takes time.Duration
}

// fakeProbes answers the probes of all containers.
type fakeProbes struct {
	mu      sync.Mutex    // guards the fields below
	answers []probeAnswer // the last answer repeats
	count   int
}

// set replaces the answers, and returns the number of probes since the last call.
func (f *fakeProbes) set(answers ...probeAnswer) (count int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answers, count, f.count = answers, f.count, 0
	return count
}

func (h *fakeHandle) Probe(ctx context.Context, _ engine.ProbeTarget, _ *desired.NodeCheck) error {
	f := &h.probes
	f.mu.Lock()
	answer := f.answers[min(f.count, len(f.answers)-1)]
	f.count++
	f.mu.Unlock()
	wait.Sleep(ctx, answer.takes)
	return answer.err
}

// withNodeCheck runs a scenario one second after replica a was assigned. Its check has failed so far, and has an interval of 5 s.
func withNodeCheck(t *testing.T, retries int, startPeriod time.Duration, scenario func(*world, *fakeProbes)) {
	t.Helper()
	inWorld(t, "", func(w *world) {
		d := shop("1", 2)
		d.Services[0].Container.NodeCheck = &desired.NodeCheck{
			Port: 80, Interval: 5 * time.Second, Timeout: time.Minute, Retries: retries, StartPeriod: startPeriod,
		}
		w.kill()
		w.engine.probes.set(probeAnswer{err: errSick})
		w.state.accept(accepted(rev1, d, nil))
		w.start()
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		scenario(w, &w.engine.probes)
	})
}

func (w *world) expectReason(phase cluster.Phase, reason string) {
	w.t.Helper()
	if r := w.state.get("a"); r.Phase != phase || r.Reason != reason {
		w.t.Errorf("the replica is %s (%s), want %s (%s)", r.Phase, r.Reason, phase, reason)
	}
}

func TestNodeCheckOfStartingReplica(t *testing.T) {
	withNodeCheck(t, 3, time.Minute, func(w *world, _ *fakeProbes) {
		w.advance(73 * time.Second)
		w.expectReason(cluster.Running, "healthcheck has not passed yet: GET /healthz: 503")
		w.advance(5 * time.Second)
		w.expectReason(cluster.Unhealthy, "healthcheck failed: GET /healthz: 503")
		w.advance(time.Hour) // a replica that was never healthy is not replaced
		w.expectReason(cluster.Unhealthy, "healthcheck failed: GET /healthz: 503")
	})
}

func TestNodeCheckFailsAndRecovers(t *testing.T) {
	withNodeCheck(t, 3, time.Hour, func(w *world, probes *fakeProbes) {
		probes.set(probeAnswer{})
		w.advance(100 * time.Millisecond)
		w.expectReason(cluster.Healthy, "")
		w.advance(time.Second)
		probes.set(probeAnswer{err: errSick})
		w.advance(10 * time.Second)
		w.expectReason(cluster.Healthy, "")
		w.advance(5 * time.Second)
		w.expectReason(cluster.Unhealthy, "healthcheck failed: GET /healthz: 503")

		reports := w.log.count("report a")
		w.kill()
		w.start()
		w.advance(20 * time.Second)
		if w.log.count("report a") != reports {
			t.Errorf("a restart or an unchanged failure caused a report:\n%s", w.log)
		}
		w.advance(15 * time.Second)
		w.expectReason(cluster.Unhealthy, "healthcheck keeps failing: GET /healthz: 503")
		probes.set(probeAnswer{})
		w.advance(6 * time.Second)
		w.expectReason(cluster.Healthy, "")
	})
}

func TestNodeCheckIgnoresFaultsOfTheNode(t *testing.T) {
	stalled := probeAnswer{err: errSick, takes: 2 * time.Minute}
	for name, answers := range map[string][]probeAnswer{
		"nothing":        {{}},
		"slow answer":    {{takes: 50 * time.Second}},
		"short stall":    {{err: errSick}, {}},
		"several stalls": {stalled, stalled, stalled, {}},
		"no sockets":     {{err: engine.ErrNotProbed}},
	} {
		withNodeCheck(t, 1, 0, func(w *world, probes *fakeProbes) {
			probes.set(probeAnswer{})
			w.advance(time.Second)
			w.expect("a=Healthy")
			reports := w.log.count("report a")
			w.kill()
			probes.set(answers...)
			w.start()
			w.advance(10 * time.Minute)
			if w.log.count("report a") != reports {
				t.Errorf("a restart and %s caused a report:\n%s", name, w.log)
			}
		})
	}
}

func TestHangingNodeCheckDelaysNoOther(t *testing.T) {
	withNodeCheck(t, 3, 0, func(w *world, probes *fakeProbes) {
		probes.set(probeAnswer{err: errSick, takes: time.Minute}, probeAnswer{})
		w.advance(time.Second)
		w.state.assign(assigned("a", "b")[1])
		w.advance(time.Second)
		w.expect("a=Running b=Healthy")
		w.advance(10 * time.Second)
		probes.set(probeAnswer{})
		w.advance(40 * time.Second)
		if count := probes.set(probeAnswer{}); count != 8 {
			t.Errorf("replica b got %d checks in 8 intervals", count)
		}
	})
}

func TestNodeCheckRestsDuringBackupPause(t *testing.T) {
	withNodeCheck(t, 1, 0, func(w *world, probes *fakeProbes) {
		probes.set(probeAnswer{})
		w.advance(time.Second)
		w.agent.in.put(frozenChanged{replica: "a", frozen: true})
		probes.set(probeAnswer{err: errSick, takes: time.Minute})
		w.advance(time.Hour)
		w.expect("a=Healthy")
		w.agent.in.put(frozenChanged{replica: "a"})
		w.advance(3 * time.Minute)
		w.expect("a=Unhealthy")
	})
}

func TestDumpNeedsPassingNodeCheck(t *testing.T) {
	for _, err := range []error{nil, errSick} {
		inWorld(t, "", func(w *world) {
			view := keepOne(commands)
			view.Deployments["shop"].Desired.Services[0].Container.NodeCheck = &desired.NodeCheck{Port: 80, Interval: time.Minute, Retries: 3}
			w.kill()
			w.archive = newFakeArchive()
			w.archive.write("jaco_shop_data", "3 orders")
			w.engine.probes.set(probeAnswer{err: err})
			w.state.accept(view)
			w.start()
			w.state.assign(assigned("a")...)
			w.advance(70 * time.Minute)
			if err == nil {
				w.expectStored("3 orders:checked")
			} else {
				w.expectStored()
			}
		})
	}
}
