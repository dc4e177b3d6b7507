package observer

import (
	"context"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// deploymentLabel is the container label that holds the deployment's name.
const deploymentLabel = "sh.jaco.deployment"

// writer is one start of a container of the store.
type writer struct{ machine, container, startedAt string }

func (w writer) String() string { return fmt.Sprintf("container %.12s on %s", w.container, w.machine) }

// lifetime is an interval in which a writer was certainly running. It is empty after the first sighting.
type lifetime struct {
	from, to time.Time
	reported bool
}

// writerCheck finds writers that ran at the same time. It compares lifetimes, because several engines
// cannot be inspected at one instant.
type writerCheck map[writer]*lifetime

// update records that a writer was running at some time between a request and its response. It returns the
// new violations.
func (c writerCheck) update(w writer, sent, received time.Time) (violations []string) {
	own := c[w]
	if own == nil {
		own = &lifetime{from: received}
		c[w] = own
	}
	own.to = sent
	for other, l := range c {
		// Each of the two was seen running after the other had started.
		if other != w && own.to.After(l.from) && l.to.After(own.from) && (!own.reported || !l.reported) {
			own.reported, l.reported = true, true
			violations = append(violations, fmt.Sprintf("two writers: the store ran as %s and as %s at the same time", other, w))
		}
	}
	return violations
}

// Containers lists a deployment's containers on a machine, running or not.
func Containers(ctx context.Context, m Machine, deployment string) ([]rig.Container, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return m.Engine.Containers(ctx, deploymentLabel+"="+deployment)
}

// pollEngine records the running containers of the store. It ignores errors, because faults stop engines.
func (o *Observer) pollEngine(ctx context.Context, m Machine) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	containers, _ := Containers(ctx, m, Store)
	for _, c := range containers {
		sent := time.Now()
		details, err := m.Engine.Inspect(ctx, c.ID)
		if err != nil || !details.State.Running {
			continue
		}
		received, w := time.Now(), writer{m.Name, c.ID, details.State.StartedAt}
		o.mu.Lock()
		o.logChange("writer on "+m.Name, w.String()+", started at "+w.startedAt)
		o.report(o.writers.update(w, sent, received)...)
		o.mu.Unlock()
	}
}
