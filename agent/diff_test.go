package agent

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// scene is the input of one diff test. Initially shop/web is accepted with one replica, and there
// are no assignments or containers.
type scene struct {
	input
	others []cluster.Replica // assignments on other nodes
}

func newScene() *scene {
	return &scene{input: input{
		cluster: testCluster, now: noon, rejectAfter: 30 * time.Second,
		view:       accepted(rev1, shop("1", 1), nil),
		containers: map[string]engine.Container{},
		volumes:    map[string]engine.Volume{},
		memory:     map[string]memory{},

		inventoryComplete: true,
	}}
}

func (s *scene) assign(r cluster.Replica)        { s.assigned = append(s.assigned, r) }
func (s *scene) runs(c engine.Container)         { s.containers[c.ID] = c }
func (s *scene) remember(key string, m memory)   { s.memory[key] = m }
func (s *scene) stop(id string, p cluster.Phase) { r := replica(id, p); r.Stop = true; s.assign(r) }

// diffCase is an input of diff with its expected plan.
type diffCase struct {
	name  string
	setup func(*scene)
	want  string
}

func checkPlans(t *testing.T, tests []diffCase) {
	t.Helper()
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene()
			tt.setup(s)
			checkPlan(t, s, tt.want)
		})
	}
}

// recorded returns the record of a running replica.
func recorded() cluster.Replica {
	r := replica("a", cluster.Running)
	r.ContainerID, r.ImageDigest, r.Address, r.Addresses = "c-a", "sha256:image", "10.0.0.2", "jaco_shop_default=10.0.0.2"
	r.StartedAt = noon.Add(-time.Minute)
	return r
}

func altered(f func(*engine.Container)) engine.Container {
	c := containerOf(recorded())
	f(&c)
	return c
}

func TestDiffStart(t *testing.T) {
	running := recorded()
	checkPlans(t, []diffCase{
		{"nothing assigned", func(s *scene) {}, ``},
		{"new assignment starts", func(s *scene) {
			s.assign(replica("a", cluster.Assigned))
		}, `
			start a`},
		{"start in progress is left alone", func(s *scene) {
			s.assign(replica("a", cluster.Assigned))
			s.remember("a", memory{busy: actStart, reached: progress{phase: cluster.Starting, container: "c-a"}})
		}, `
			report a Starting container=c-a`},
		{"unchanged running replica is not reported", func(s *scene) {
			s.assign(running)
			s.runs(containerOf(running))
		}, ``},
		{"found running after a restart", func(s *scene) {
			s.assign(replica("a", cluster.Assigned))
			s.runs(containerOf(running))
		}, `
			report a Running container=c-a address=10.0.0.2 addresses="jaco_shop_default=10.0.0.2" image=sha256:image`},
		{"becomes healthy", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Health = engine.HealthHealthy }))
		}, `
			report a Healthy container=c-a address=10.0.0.2 addresses="jaco_shop_default=10.0.0.2"`},
		{"becomes unhealthy with healthcheck output", func(s *scene) {
			r := running
			r.Phase = cluster.Healthy
			s.assign(r)
			s.runs(altered(func(c *engine.Container) { c.Health, c.HealthOutput = engine.HealthUnhealthy, "no\x1b[31m route\n" }))
		}, `
			report a Unhealthy container=c-a address=10.0.0.2 addresses="jaco_shop_default=10.0.0.2" "healthcheck failed; see jaco status logs shop/web"`},
		{"restarted healthcheck does not lower the phase", func(s *scene) {
			r := running
			r.Phase = cluster.Healthy
			s.assign(r)
			s.runs(altered(func(c *engine.Container) { c.Health = engine.HealthStarting }))
		}, ``},
		{"container left by a killed start is adopted", func(s *scene) {
			s.assign(replica("a", cluster.Starting))
			s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusCreated }))
		}, `
			start a container=c-a`},
		{"result of the start is not inspected yet", func(s *scene) {
			s.assign(replica("a", cluster.Starting))
			s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusCreated }))
			s.remember("a", memory{uninspected: "c-a"})
		}, ``},
	})
}

func TestDiffEnd(t *testing.T) {
	running := recorded()
	checkPlans(t, []diffCase{
		{"exited", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status, c.ExitCode = engine.StatusExited, 1 }))
		}, `
			save-exit-logs a container=c-a`},
		{"exited, die event pending", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status, c.EndedAt = engine.StatusExited, noon.Add(-time.Second) }))
		}, `
			wake 12:00:01.000`},
		{"exited, die event received", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status, c.EndedAt = engine.StatusExited, noon.Add(-time.Second) }))
			s.remember("a", memory{events: eventSummary{dieReceived: true}})
		}, `
			save-exit-logs a container=c-a`},
		{"exited while the agent was down", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status, c.EndedAt = engine.StatusExited, noon.Add(-eventDelay) }))
		}, `
			save-exit-logs a container=c-a`},
		{"exit time is in the future", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status, c.EndedAt = engine.StatusExited, noon.Add(time.Hour) }))
		}, `
			save-exit-logs a container=c-a`},
		{"exit not yet in the state", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusExited }))
			s.remember("a", memory{outcome: &outcome{phase: cluster.Failed, reason: "exited with code 1", exitCode: 1}})
		}, `
			report a Failed container=c-a exit=1 "exited with code 1"`},
		{"exit recorded: container is removed", func(s *scene) {
			s.assign(replica("a", cluster.Failed))
			s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusExited }))
		}, `
			remove a container=c-a (ended as Failed)`},
		{"lost replica is stopped when its node returns", func(s *scene) {
			s.assign(replica("a", cluster.Lost))
			s.runs(containerOf(running))
		}, `
			remove a container=c-a (ended as Lost)`},
		{"stop requested", func(s *scene) {
			s.stop("a", cluster.Running)
			s.runs(containerOf(running))
		}, `
			remove a container=c-a (stop requested)
			report a Stopping`},
		{"stop requested before the container exists", func(s *scene) {
			s.stop("a", cluster.Assigned)
		}, `
			outcome a Stopped "" event=
			report a Stopped`},
		{"stop requested during a start", func(s *scene) {
			s.stop("a", cluster.Preparing)
			s.remember("a", memory{busy: actStart})
		}, `
			cancel a`},
		{"failed start does not delay a stop", func(s *scene) {
			s.stop("a", cluster.Starting)
			s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusCreated }))
			s.remember("a", memory{failed: actStart, tries: 3, retryAt: noon.Add(time.Minute)})
		}, `
			remove a container=c-a (stop requested)
			report a Stopping`},
		{"stopped, with the exit code from an event", func(s *scene) {
			s.stop("a", cluster.Stopping)
			s.remember("a", memory{events: eventSummary{exitCode: 143}})
		}, `
			outcome a Stopped "" event=
			report a Stopped exit=143`},
		{"start failure is reported and retried later", func(s *scene) {
			s.assign(replica("a", cluster.Preparing))
			s.remember("a", memory{failed: actStart, tries: 1, retryAt: noon.Add(time.Second), lastError: "pull web:1: no route"})
		}, `
			report a Preparing "pull web:1: no route"
			wake 12:00:01.000`},
		{"reason that differs only in digits is not reported", func(s *scene) {
			r := replica("a", cluster.Preparing)
			r.Reason = "dial 10.0.0.1:4711: refused"
			s.assign(r)
			s.remember("a", memory{failed: actStart, retryAt: noon.Add(time.Second), lastError: "dial 10.0.0.1:4712: refused"})
		}, `
			wake 12:00:01.000`},
	})
}

func TestDiffDrift(t *testing.T) {
	running := recorded()
	checkPlans(t, []diffCase{
		{"removed manually", func(s *scene) {
			s.assign(running)
		}, `
			outcome a Failed "the container was removed manually" event=drift-corrected
			report a Failed exit=137 "the container was removed manually"`},
		{"removed manually before it was reported running", func(s *scene) {
			s.assign(replica("a", cluster.Starting))
			s.remember("a", memory{events: eventSummary{diedAt: noon}})
		}, `
			outcome a Failed "the container was removed manually" event=drift-corrected
			report a Failed exit=137 "the container was removed manually"`},
		{"found paused", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusPaused }))
		}, `
			recheck a container=c-a (found paused)`},
		{"paused manually", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusPaused }))
			s.remember("a", memory{events: eventSummary{drift: "the container was paused manually"}})
		}, `
			outcome a Failed "the container was paused manually" event=drift-corrected
			report a Failed container=c-a exit=137 "the container was paused manually"`},
		{"renamed manually", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Name = "mine" }))
		}, `
			outcome a Failed "the container was renamed manually to mine" event=drift-corrected
			report a Failed container=c-a exit=137 "the container was renamed manually to mine"`},
		{"disconnected manually", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Networks = nil }))
		}, `
			outcome a Failed "the container was manually disconnected from network jaco_shop_default" event=drift-corrected
			report a Failed container=c-a exit=137 "the container was manually disconnected from network jaco_shop_default"`},
		{"connected manually", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) {
				c.Networks = map[string]netip.Addr{"jaco_shop_default": {}, "jaco_bank_default": {}}
			}))
		}, `
			outcome a Failed "the container was manually connected to network jaco_bank_default" event=drift-corrected
			report a Failed container=c-a exit=137 "the container was manually connected to network jaco_bank_default"`},
		{"restarted manually", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.StartedAt = noon }))
			s.remember("a", memory{events: eventSummary{diedAt: noon.Add(-time.Second)}})
		}, `
			outcome a Failed "the container was restarted manually" event=drift-corrected
			report a Failed container=c-a exit=137 "the container was restarted manually"`},
		{"waits while the engine removes the container", func(s *scene) {
			s.assign(running)
			s.runs(altered(func(c *engine.Container) { c.Status = engine.StatusRemoving }))
		}, ``},
	})
}

// TestStartsShareVolumeRecords checks that all starts of a pass share one map of volume records,
// because there may be thousands of both.
func TestStartsShareVolumeRecords(t *testing.T) {
	s := newScene()
	s.view = accepted(rev1, shop("1", 2), nil)
	b := replica("b", cluster.Assigned)
	b.Slot = 2
	s.assign(replica("a", cluster.Assigned))
	s.assign(b)
	starts := diff(&s.input).actions
	starts[0].records["seen"] = nil
	if _, seen := starts[1].records["seen"]; !seen {
		t.Error("the starts do not share their volume records")
	}
}

// checkPlan compares the plan for s with want, ignoring indentation.
func checkPlan(t *testing.T, s *scene, want string) {
	t.Helper()
	var lines []string
	for line := range strings.Lines(want) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line+"\n")
		}
	}
	s.peers = slices.Concat(s.assigned, s.others)
	if diff := cmp.Diff(strings.Join(lines, ""), diff(&s.input).String()); diff != "" {
		t.Errorf("plan differs (-want +got):\n%s", diff)
	}
}

func TestDiffStrays(t *testing.T) {
	stray := func(id string, f func(*engine.Container)) engine.Container {
		c := containerOf(replica(id, cluster.Running))
		if f != nil {
			f(&c)
		}
		return c
	}
	checkPlans(t, []diffCase{
		{"no assignment", func(s *scene) { s.runs(stray("gone", nil)) }, `
			remove gone container=c-gone (no assignment)`},
		{"no replica label", func(s *scene) {
			s.runs(stray("x", func(c *engine.Container) { delete(c.Labels, engine.LabelReplica) }))
		}, `
			remove container:c-x container=c-x (no assignment)`},
		{"replica label with another spec", func(s *scene) {
			s.assign(replica("a", cluster.Assigned))
			s.runs(stray("a", func(c *engine.Container) { c.ID, c.Labels[engine.LabelSpec] = "c-evil", "other" }))
		}, `
			start a`},
		{"of two containers of a replica, the correctly named one stays", func(s *scene) {
			r := replica("a", cluster.Running)
			r.ContainerID, r.ImageDigest, r.Address, r.StartedAt = "c-a", "sha256:image", "10.0.0.2", noon.Add(-time.Minute)
			r.Addresses = "jaco_shop_default=10.0.0.2"
			s.assign(r)
			s.runs(stray("a", nil))
			s.runs(stray("a", func(c *engine.Container) { c.ID, c.Name = "a-copy", "copy" }))
		}, `
			remove a container=a-copy (no assignment)`},
		{"obsolete start is cancelled, then its container is removed", func(s *scene) {
			s.runs(stray("a", nil))
			s.remember("a", memory{busy: actStart})
		}, `
			cancel a`},
	})
}

// TestDiffVolumes checks that a volume is removed only if a signed commit gave it up.
func TestDiffVolumes(t *testing.T) {
	given := func(s *scene, deployment, volume string) {
		s.view.Prune = append(s.view.Prune, verified.PrunedVolume{Deployment: deployment, Volume: volume, DockerName: "jaco_" + deployment + "_" + volume, Revision: rev2})
	}
	present := func(s *scene, name, deployment, volume string) {
		s.volumes[name] = engine.Volume{Name: name, Labels: map[string]string{engine.LabelCluster: testCluster, engine.LabelDeployment: deployment, engine.LabelVolume: volume}}
		s.records = []cluster.Volume{{DockerName: name, Deployment: deployment, Name: volume, State: cluster.VolumePresent}}
	}
	checkPlans(t, []diffCase{
		{"given up", func(s *scene) {
			present(s, "jaco_old_data", "old", "data")
			given(s, "old", "data")
		}, `
			remove-volume volume:jaco_old_data (given up, with x-jaco-prune: true)`},
		{"a retired deployment's volume stays", func(s *scene) { present(s, "jaco_old_data", "old", "data") }, ``},
		{"volume is not on this node", func(s *scene) { given(s, "old", "data") }, ``},
		{"foreign volume with the same name", func(s *scene) {
			present(s, "jaco_old_data", "other", "data")
			given(s, "old", "data")
		}, ``},
		{"declared again", func(s *scene) {
			present(s, "jaco_shop_data", "shop", "data")
			given(s, "shop", "data")
		}, ``},
		{"previous revision still declares the volume", func(s *scene) {
			without := shop("2", 1)
			without.Volumes = nil
			s.view = accepted(rev2, without, accepted(rev1, shop("1", 1), nil).Deployments["shop"])
			present(s, "jaco_shop_data", "shop", "data")
			given(s, "shop", "data")
		}, ``},
		{"neither of the last two revisions declares the volume", func(s *scene) {
			without := shop("2", 1)
			without.Volumes = nil
			s.view = accepted(rev2, without, accepted(rev1, without, nil).Deployments["shop"])
			present(s, "jaco_shop_data", "shop", "data")
			given(s, "shop", "data")
			s.deployments = []cluster.DeploymentStatus{{Name: "shop", Converged: rev2}}
		}, `
			remove-volume volume:jaco_shop_data (given up, with x-jaco-prune: true)`},
		{"the revision that runs is older than those of the view", func(s *scene) {
			without := shop("2", 1)
			without.Volumes = nil
			s.view = accepted(rev2, without, nil)
			present(s, "jaco_shop_data", "shop", "data")
			given(s, "shop", "data")
			s.deployments = []cluster.DeploymentStatus{{Name: "shop", Converged: rev1}}
		}, ``},
		{"volume in use is retried later", func(s *scene) {
			present(s, "jaco_old_data", "old", "data")
			given(s, "old", "data")
			s.remember("volume:jaco_old_data", memory{failed: actRemoveVolume, tries: 1, retryAt: noon.Add(time.Second)})
		}, `
			wake 12:00:01.000`},
		{"no view", func(s *scene) {
			s.view = nil
			present(s, "jaco_old_data", "old", "data")
		}, ``},
		{"host network is not drift", func(s *scene) {
			s.view.Deployments["shop"].Desired.Services[0].Container.Isolation.Network = desired.HostNetwork
			s.view.Deployments["shop"].Desired.Services[0].Container.Networks = nil
			r := recorded()
			r.Address, r.Addresses = "", ""
			s.assign(r)
			s.runs(altered(func(c *engine.Container) { c.Networks = map[string]netip.Addr{"host": {}} }))
		}, ``},
	})
}

func TestInterruptedReplicaDoesNotSucceed(t *testing.T) {
	for name, setup := range map[string]func(*scene){
		"removed":      func(*scene) {},
		"lost network": func(s *scene) { s.runs(altered(func(c *engine.Container) { c.Labels[engine.LabelJoins] = "gone" })) },
		"changed": func(s *scene) {
			s.runs(altered(func(*engine.Container) {}))
			s.remember("a", memory{events: eventSummary{drift: "the container was updated manually"}})
		},
	} {
		s, r := newScene(), recorded()
		r.StartedAt = noon
		s.assign(r)
		s.peers = s.assigned
		setup(s)
		reports := diff(&s.input).reports
		if len(reports) != 1 {
			t.Fatalf("%s: reports = %+v, want one", name, reports)
		}
		if r = cluster.WithReport(r, reports[0], noon); r.Phase != cluster.Failed || r.Succeeded() {
			t.Errorf("%s: the replica is %s with exit code %d, want a failure", name, r.Phase, r.ExitCode)
		}
	}
}
