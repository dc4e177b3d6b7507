package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// limited returns a deployment whose only service is a job with a time limit.
func limited(tag string, limit time.Duration) *desired.Deployment {
	d := shop(tag, 1)
	d.Services[0].Job, d.Services[0].Restart.Condition, d.Services[0].Timeout = true, desired.RestartNone, limit
	return d
}

func TestTimeout(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, limited("1", 10*time.Minute), nil))
		w.state.assign(assigned("a")...)
		w.advance(5 * time.Minute)
		w.kill() // a restart of jacod does not extend the limit
		w.start()
		w.advance(5*time.Minute - time.Second)
		w.expect("a=Running")
		w.advance(time.Minute)
		w.expect("a=Failed")
		if r := w.state.get("a"); r.Succeeded() || r.Drift || !strings.Contains(r.Reason, "time limit of 10m0s (x-jaco-timeout)") {
			t.Errorf("recorded %+v", r)
		}
	})
}

// TestTimeoutWithFailedRemoval checks that a run fails if it exits with status 0 on the stop signal
// and its container remains.
func TestTimeoutWithFailedRemoval(t *testing.T) {
	s := newScene()
	s.view = accepted(rev1, limited("1", time.Second), nil)
	s.assign(recorded())
	s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusExited }))
	s.remember("a", memory{failed: actRemove})
	if o := diff(&s.input).outcomes["a"]; o.exitCode == 0 || !strings.Contains(o.reason, "time limit of 1s") {
		t.Errorf("outcome %+v", o)
	}
}

func TestTimeoutAfterCommit(t *testing.T) {
	server := shop("1", 1)
	server.Services[0].Restart.Condition = desired.RestartAny
	for name, tt := range map[string]struct {
		own, next  *desired.Deployment
		rolledBack bool
		want       time.Duration
	}{
		"changed limit":               {limited("1", time.Hour), limited("1", time.Minute), false, time.Minute},
		"removed limit":               {limited("1", time.Hour), limited("1", 0), false, 0},
		"new spec with another limit": {limited("1", time.Hour), limited("2", time.Minute), false, time.Hour},
		"new spec with a first limit": {limited("1", 0), limited("2", time.Minute), false, time.Minute},
		"rolled back limit":           {limited("1", time.Hour), limited("1", time.Minute), true, time.Hour},
		"rolled back first limit":     {limited("1", 0), limited("2", time.Minute), true, 0},
		"a server becomes a job":      {server, limited("2", time.Minute), false, 0},
	} {
		s := newScene()
		s.view = accepted(rev2, tt.next, accepted(rev1, tt.own, nil).Deployments["shop"])
		if tt.rolledBack {
			s.deployments = []cluster.DeploymentStatus{{Name: "shop", Converged: rev1, RolledBack: rev2}}
		}
		if got := (&differ{input: &s.input}).timeoutOf(recorded()); got != tt.want {
			t.Errorf("%s: the limit is %s, want %s", name, got, tt.want)
		}
	}
}

// TestTimeoutOutlivesRollback checks the limit of a run whose revision was rolled back and then
// replaced by a revision without a limit.
func TestTimeoutOutlivesRollback(t *testing.T) {
	s, good, next := newScene(), signing.Hash{0xa}, signing.Hash{0xb}
	failed := accepted(rev1, limited("1", time.Hour), accepted(good, limited("0", 0), nil).Deployments["shop"])
	s.view = accepted(next, limited("2", 0), failed.Deployments["shop"])
	s.deployments = []cluster.DeploymentStatus{{Name: "shop", Converged: good, RolledBack: rev1}}
	if got := (&differ{input: &s.input}).timeoutOf(recorded()); got != time.Hour {
		t.Errorf("the limit is %s, want 1h", got)
	}
}
