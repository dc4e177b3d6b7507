package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TestStartsComeBeforeChecks: a check waits for the start of another container, a second at
// most, and never for a pull.
func TestStartsComeBeforeChecks(t *testing.T) {
	for _, c := range []struct {
		name    string
		age     time.Duration // of the container that is to be checked
		other   memory
		checked bool
	}{
		{"another one starts", 100 * time.Millisecond, memory{busy: actStart, reached: progress{phase: cluster.Starting}}, false},
		{"it has waited long enough", startsFirstFor, memory{busy: actStart, reached: progress{phase: cluster.Starting}}, true},
		{"another one is pulled", 100 * time.Millisecond, memory{busy: actStart, reached: progress{phase: cluster.Preparing}}, true},
		{"the other start is over", 100 * time.Millisecond, memory{reached: progress{phase: cluster.Starting}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScene()
			s.view = accepted(rev1, shop("1", 2), nil)
			other := replica("b", cluster.Assigned)
			other.Slot = 2
			s.assign(recorded())
			s.assign(other)
			s.peers = s.assigned
			s.remember("b", c.other)
			started := noon.Add(-c.age)
			s.runs(altered(func(c *Container) {
				c.Health, c.StartedAt, c.HealthDue = HealthStarting, started, started.Add(30*time.Second)
			}))
			p := diff(&s.input)
			if checked := slices.ContainsFunc(p.actions, func(a action) bool { return a.kind == actCheck }); checked != c.checked {
				t.Errorf("checked is %v:\n%s", checked, p)
			}
			if want := started.Add(startsFirstFor); !c.checked && !p.wake.Equal(want) {
				t.Errorf("it looks again at %s, want %s", p.wake, want)
			}
		})
	}
}
