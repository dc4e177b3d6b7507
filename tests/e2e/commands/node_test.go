package commands

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// waitTimeout limits each wait, with a wide margin for a busy machine.
const waitTimeout = 3 * time.Minute

func (f *fleet) waitUntil(description string, holds func(*status.Status) bool) {
	f.t.Helper()
	f.node.Eventually(waitTimeout, description, func(st *status.Status) (bool, string) { return holds(st), stage.Summary(st) })
}

// settle waits until the node has verified the HEAD of alice's clone, and has finished all rollouts.
func (f *fleet) settle() {
	f.t.Helper()
	head := f.Head()
	rig.Eventually(f.t, waitTimeout, "the node to settle at "+head, func(ctx context.Context) (bool, string) {
		st, err := f.node.TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		// The node accepts an unsigned head only once a signed commit or a tag covers it.
		isVerified := st.Sync.Accepted == head || st.Sync.Head == head && st.Sync.Reason != ""
		return isVerified && !slices.ContainsFunc(st.Deployments, isRollingOut), stage.Summary(st)
	})
}

func isRollingOut(d status.Deployment) bool {
	mayLag := d.RolledBackOnRequest || d.Sync == status.AxisHeld || d.Sync == status.AxisInvalid || d.Sync == status.AxisAwaitingApproval
	if d.Sync == status.AxisOutOfSync || d.Revision != d.Target && !mayLag {
		return true
	}
	return slices.ContainsFunc(d.Services, func(s status.Service) bool {
		return s.Healthy != s.Desired || s.Updated != s.Desired || len(s.Replicas) != s.Desired
	})
}

// settleTags is like settle, but also covers the pushed tags. The node reports nothing about some tags, so an
// empty commit follows them.
func (f *fleet) settleTags() {
	f.t.Helper()
	f.alice.Run("git commit -q -S --allow-empty --only -m 'Follow the tags' && git push -q")
	f.settle()
}

func (f *fleet) deployment(unit string) *status.Deployment {
	f.t.Helper()
	st := f.node.Status()
	d := stage.Deployment(st, unit)
	if d == nil {
		f.t.Fatalf("the node has no deployment %s:\n%s", unit, stage.Summary(st))
	}
	return d
}

// verdict returns the node's verdict on a deployment at the branch head, in the terms of a review.
func (f *fleet) verdict(unit string) review.State {
	st := f.node.Status()
	if st.Sync.PendingOf(unit) != nil {
		return review.Waits
	}
	if d := stage.Deployment(st, unit); d != nil && d.Sync == status.AxisInvalid {
		return review.Refused
	}
	return review.Approved
}

// wantOutcome compares a prediction with the node's verdict.
func (f *fleet) wantOutcome(o review.Outcome, r result) {
	f.t.Helper()
	unit := unitOf(o.Name, "")
	if got := f.verdict(unit); got != o.State {
		f.t.Errorf("%s: predicted %q, but the node's verdict is %q\n%s", o.Name, o.State, got, r)
	}
}

// container holds the fields of Docker's description that the rows compare.
type container struct {
	ID     string
	State  struct{ Pid int }
	Config struct{ Env []string }
	Mounts []struct{ Name, Destination string }

	image string // as in the compose file, according to the node
}

func (c container) variable(name string) string {
	for _, entry := range c.Config.Env {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value
		}
	}
	return ""
}

// path returns the path on this machine of a file in the container.
func (c container) path(name string) string { return fmt.Sprintf("/proc/%d/root%s", c.State.Pid, name) }

// volume returns the Docker volume that is mounted at /data.
func (c container) volume() string {
	for _, m := range c.Mounts {
		if m.Destination == "/data" {
			return m.Name
		}
	}
	return ""
}

func (f *fleet) inspect(id string) (c container) {
	f.Check(f.node.Node.Engine.Do(f.t.Context(), http.MethodGet, "/containers/"+id+"/json", nil, &c))
	return c
}

// containers returns the running containers from the engine, keyed by DEPLOYMENT/SERVICE.
func (f *fleet) containers() map[string]container {
	all, st := map[string]container{}, f.node.Status()
	for _, listed := range f.node.Containers() {
		if listed.State != "running" {
			continue
		}
		unit, service := listed.Labels["sh.jaco.deployment"], listed.Labels["sh.jaco.service"]
		c := f.inspect(listed.ID)
		c.image = cmp.Or(stage.FindService(st, unit, service), &status.Service{}).Image
		all[unit+"/"+service] = c
	}
	return all
}

// variables lists the variables that the compose files set.
var variables = []string{"MESSAGE", "PLACE", "FAULT", "NOTE"}

// effect describes the change of one field of a service.
func effect(unit, service, field, before, after string) string {
	return fmt.Sprintf("%s/%s %s: %s -> %s", unit, service, field, before, after)
}

// effectsSince returns the changes of images and variables between earlier containers and the running containers.
func (f *fleet) effectsSince(before map[string]container) (effects []string) {
	after := f.containers()
	for _, key := range slices.Sorted(maps.Keys(before)) {
		unit, service, _ := strings.Cut(key, "/")
		if old, now := before[key].image, after[key].image; old != now {
			effects = append(effects, effect(unit, service, "image", old, now))
		}
		for _, name := range variables {
			if old, now := before[key].variable(name), after[key].variable(name); old != now {
				effects = append(effects, effect(unit, service, "environment."+name, old, now))
			}
		}
	}
	return effects
}

// wantEffects compares predicted effects with the changes of the containers. It omits idle, which has no container.
func (f *fleet) wantEffects(predicted []string, before map[string]container, r result) {
	f.t.Helper()
	predicted = slices.DeleteFunc(predicted, func(effect string) bool { return strings.Contains(effect, "/idle ") })
	f.wantSame("the effects", predicted, f.effectsSince(before), r)
}

// replacedSince returns the services whose containers were replaced, as DEPLOYMENT/SERVICE.
func (f *fleet) replacedSince(before map[string]container) (services []string) {
	for key, c := range f.containers() {
		if before[key].ID != c.ID {
			services = append(services, key)
		}
	}
	return services
}

// wantSame compares a command's list with the node's list, in any order.
func (f *fleet) wantSame(subject string, command, node []string, output any) {
	f.t.Helper()
	command = slices.Compact(slices.Sorted(slices.Values(command)))
	node = slices.Compact(slices.Sorted(slices.Values(node)))
	if !slices.Equal(command, node) {
		f.t.Errorf("%s differ:\ncommand: %q\nnode:    %q\n%v", subject, command, node, output)
	}
}

func (f *fleet) wantText(r result, parts ...string) {
	f.t.Helper()
	for _, part := range parts {
		if !strings.Contains(r.stdout+r.stderr, part) {
			f.t.Errorf("the output lacks %q:\n%s", part, r)
		}
	}
}
