package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

func TestStaysUnhealthy(t *testing.T) {
	for name, tt := range map[string]struct {
		attempt    int
		healthyFor time.Duration
		want       time.Duration // 0 means never
	}{
		"first time":    {0, time.Minute, 30 * time.Second},
		"backoff":       {2, time.Minute, 2 * time.Minute},
		"longest":       {20, time.Minute, maxUnhealthyBackoff},
		"backoff reset": {2, time.Hour, 30 * time.Second},
		"slow start":    {1, 0, 0},
	} {
		r := replica("a", cluster.Running)
		r.Attempt = tt.attempt
		c := containerOf(r)
		in := &input{now: noon, view: accepted(rev1, shop("1", 1), nil), health: healthHistory{}}
		// untilStays keeps the container in one state, and returns how long the report takes, or 0.
		untilStays := func(health engine.Health, limit time.Duration) time.Duration {
			c.Health = health
			in.containers = map[string]engine.Container{c.ID: c}
			for start := in.now; in.now.Sub(start) < limit; in.now = in.now.Add(10 * time.Second) {
				in.health.observe(in)
				if d, _ := newDiffer(in); d.runningReport(r, &c).ReasonCode == cluster.ReplicaStaysUnhealthy {
					return in.now.Sub(start)
				}
			}
			return 0
		}
		untilStays(engine.HealthUnhealthy, 20*time.Second) // an earlier failure must not count
		untilStays(engine.HealthHealthy, tt.healthyFor)
		if got := untilStays(engine.HealthUnhealthy, time.Hour); got != tt.want {
			t.Errorf("%s: reported after %s, want %s", name, got, tt.want)
		}
	}
}
