package agent

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// settledScene is a loop whose deployments each run two replicas of their current spec. The loop does
// not run, and its plans are not executed.
type settledScene struct {
	*loop
	snapshot fakeSnapshot
	view     *verified.View
	now      time.Time
}

func (s *settledScene) Read() Snapshot           { return s.snapshot }
func (s *settledScene) View() *verified.View     { return s.view }
func (s *settledScene) Changed() <-chan struct{} { return nil }

func newSettledScene(t *testing.T, names ...string) *settledScene {
	t.Helper()
	s := &settledScene{loop: idleLoop(t), view: &verified.View{Deployments: map[string]*verified.Accepted{}}, now: noon}
	s.State = s
	s.Views = s
	s.snapshot.told = true
	listed := engineListed{at: noon}
	for _, name := range names {
		s.accept(name, "1", 0)
		for _, slot := range []string{"1", "2"} {
			r := recorded()
			r.ID, r.Deployment, r.ContainerID = name+slot, name, "c-"+name+slot
			s.snapshot.replicas = append(s.snapshot.replicas, r)
			listed.containers = append(listed.containers, containerOf(r))
		}
	}
	s.receive(listed)
	return s
}

// accept replaces the view with one in which a deployment has a new revision. The revision has a route if
// the port is not 0.
func (s *settledScene) accept(name, tag string, port uint16) {
	d := shop(tag, 2)
	d.Name, d.Networks[0].Engine = name, "jaco_shop_default"
	if port != 0 {
		d.Routes = []desired.Route{{Domain: name + ".example.com", Service: "web", Port: port}}
	}
	s.view = &verified.View{Deployments: maps.Clone(s.view.Deployments)}
	s.view.Deployments[name] = &verified.Accepted{Name: name, Revision: rev1, Desired: d, Previous: s.view.Deployments[name]}
}

// pass plans like the loop. It also returns the plan of a pass that leaves nothing out.
func (s *settledScene) pass() (in *input, got, want *plan) {
	in, snapshot := s.gatherInput(s.now)
	got = diff(in)
	s.settled.add(snapshot, in, got)
	settled := s.settled
	defer func() { s.settled = settled }()
	s.settled = settledSet{}
	whole, _ := s.gatherInput(s.now)
	return in, got, diff(whole)
}

// change makes one random change that concerns the replica r.
func (s *settledScene) change(t *rapid.T, r cluster.Replica) {
	s.snapshot.replicas = slices.Clone(s.snapshot.replicas)
	at := slices.IndexFunc(s.snapshot.replicas, func(o cluster.Replica) bool { return o.ID == r.ID })
	edit := func(f func(*cluster.Replica)) {
		if at >= 0 {
			f(&s.snapshot.replicas[at])
		}
	}
	inspect := func(f func(*engine.Container)) {
		c := containerOf(r)
		f(&c)
		s.receive(inspected{id: c.ID, at: s.now, container: &c})
	}
	event := func(a engine.EventAction) {
		s.receive(engineEvent{engine.Event{Action: a, Container: r.ContainerID, Replica: r.ID, Time: s.now}})
	}
	changes := map[string]func(){
		"time": func() { s.now = s.now.Add(time.Hour) },
		"stop": func() { edit(func(r *cluster.Replica) { r.Stop = true }) },
		"lose": func() { edit(func(r *cluster.Replica) { r.Phase = cluster.Lost }) },
		"unassign": func() {
			s.snapshot.replicas = slices.DeleteFunc(s.snapshot.replicas, func(o cluster.Replica) bool { return o.ID == r.ID })
		},
		"assign": func() {
			next := replica(r.ID+"x", cluster.Assigned)
			if next.Deployment = r.Deployment; at >= 0 && !slices.Contains(s.snapshot.replicas, next) {
				s.snapshot.replicas = slices.Insert(s.snapshot.replicas, at+1, next)
			}
		},
		"begin":    func() { s.update(r.ID+"x", func(m *memory) { m.busy = actStart }) },
		"progress": func() { s.receive(startProgress{key: r.ID + "x", progress: progress{phase: cluster.Preparing}}) },
		"fail": func() {
			s.receive(actionResult{action: action{kind: actStart, key: r.ID + "x"}, err: engine.ErrUnavailable, retryAt: s.now})
		},
		"update":   func() { s.accept(r.Deployment, "2", 0) },
		"route":    func() { s.accept(r.Deployment, "1", 8080) },
		"converge": func() { s.snapshot.statuses = []cluster.DeploymentStatus{{Name: r.Deployment, Converged: rev1}} },
		"ports": func() {
			edit(func(r *cluster.Replica) { r.Ports = cluster.PortState{Reported: true, Open: cluster.NewPortSet(8080)} })
		},
		"port closes": func() {
			s.receive(portsChecked{map[string]checkResult{r.ContainerID: {ports: cluster.PortState{Closed: cluster.NewPortSet(8080)}}}})
		},
		"exit":      func() { inspect(func(c *engine.Container) { c.Status = engine.StatusExited }) },
		"unhealthy": func() { inspect(func(c *engine.Container) { c.Health = engine.HealthUnhealthy }) },
		"recover":   func() { inspect(func(*engine.Container) {}) },
		"stray": func() {
			inspect(func(c *engine.Container) { c.ID, c.Name, c.Labels[engine.LabelDeployment] = "stray", "stray", "other" })
		},
		"same name": func() {
			inspect(func(c *engine.Container) {
				c.ID, c.Labels = "twin", map[string]string{engine.LabelCluster: testCluster}
			})
		},
		"destroy": func() { event(engine.ActionDestroy) },
		"drift":   func() { event(engine.ActionUpdate) },
		"list":    func() { s.receive(engineListed{at: s.now}) },
	}
	s.now = s.now.Add(time.Second)
	changes[rapid.SampledFrom(slices.Sorted(maps.Keys(changes))).Draw(t, "change")]()
}

// TestSettledDeploymentsDoNotChangeThePlan compares each plan with the plan of a pass over all deployments.
func TestSettledDeploymentsDoNotChangeThePlan(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		for range 20 { // most histories soon unsettle everything, so many short ones are needed
			s := newSettledScene(t, "blog", "shop")
			replicas := s.snapshot.replicas
			s.pass()
			for range 6 {
				s.change(rt, rapid.SampledFrom(replicas).Draw(rt, "replica"))
				if _, got, want := s.pass(); got.String() != want.String() {
					rt.Fatalf("plan:\n%s\nwant the plan for all deployments:\n%s", got, want)
				}
			}
		}
	})
}

// TestPassCoversOnlyTheChange checks that a pass leaves out the deployments that have not changed.
func TestPassCoversOnlyTheChange(t *testing.T) {
	s := newSettledScene(t, "blog", "docs", "shop")
	check := func(when, want string) {
		t.Helper()
		in, _, _ := s.pass()
		var ids []string
		for _, r := range in.assigned {
			ids = append(ids, r.ID)
		}
		if got := strings.Join(ids, " "); got != want || len(in.containers) != len(ids) {
			t.Errorf("%s, the pass covers the replicas %q and %d containers, want %q", when, got, len(in.containers), want)
		}
	}
	check("at first", "blog1 blog2 docs1 docs2 shop1 shop2")
	check("without a change", "")
	s.accept("docs", "1", 0)
	check("after a commit", "docs1 docs2")
	s.receive(engineEvent{engine.Event{Action: engine.ActionUpdate, Container: "c-shop1", Replica: "shop1", Time: noon}})
	check("after drift", "shop1 shop2")
	check("while the drift lasts", "shop1 shop2")
}

// TestSettledDeploymentsStillCount covers the two decisions that depend on other deployments.
func TestSettledDeploymentsStillCount(t *testing.T) {
	s := newSettledScene(t, "shop")
	s.view.Deployments["shop"].Desired.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
	s.pass()
	s.snapshot.volumes = []cluster.Volume{{Node: "node-1", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", State: cluster.VolumePlanned}}
	s.volumes["jaco_shop_data"] = engine.Volume{Name: "jaco_shop_data", Mark: engine.CopyMark{Restoring: true}}
	in, got, _ := s.pass()
	if len(in.assigned) > 0 || len(got.actions) > 0 {
		t.Errorf("a pass over %d replicas plans this for a volume that a settled replica uses:\n%s", len(in.assigned), got)
	}
	d, _ := newDiffer(in)
	if due := d.retryTime(memory{writer: "c-shop1", retryAt: noon}); !due.Equal(noon) {
		t.Errorf("a start that waits for a running writer is due at %v, want %v", due, noon)
	}
}
