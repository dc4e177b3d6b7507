package agent

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// memoryCommands implements StartedCommands.
type memoryCommands struct{ list []StartedCommand }

func (m *memoryCommands) Load() ([]StartedCommand, error) { return slices.Clone(m.list), nil }
func (m *memoryCommands) Save(list []StartedCommand) error {
	m.list = slices.Clone(list)
	return nil
}

// allowCommands restarts the agent with a verifier that accepts alice's tags. The signed command is
// always "signed", with a limit of 10 minutes.
func (w *world) allowCommands() {
	store := &memoryCommands{}
	w.configure = func(d *Deps) {
		d.StartedCommands = store
		d.VerifyCommand = func(q *cluster.TagRequest, approvals []cluster.TagRequest) (signing.Command, []cluster.RunID, error) {
			if q.Signer != "alice" {
				return signing.Command{}, nil, errors.New("unknown signer")
			}
			tags := []cluster.RunID{q.ID}
			for _, a := range approvals {
				tags = append(tags, a.ID)
			}
			return signing.Command{Args: []string{"signed"}, Timeout: 10 * time.Minute}, tags, nil
		}
	}
	w.kill()
	w.start()
}

// recordTag records a tag for shop/web, with a command and a time limit that nobody signed.
func (w *world) recordTag(id byte, name, signer string, change ...func(*cluster.TagRequest)) {
	q := cluster.TagRequest{ID: cluster.RunID{id}, Tag: name, Deployment: "shop", Signer: signer, SignedAt: time.Now()}
	q.Service, q.Revision, q.Command, q.Timeout = "web", rev1, "forged", 20*time.Hour
	for _, f := range change {
		f(&q)
	}
	w.changeState(func(s *fakeState) {
		s.demanded.tags = append(slices.DeleteFunc(slices.Clone(s.demanded.tags), func(o cluster.TagRequest) bool { return o.ID == q.ID }), q)
	})
}

// commandOf returns an assignment that runs a request's command in a service.
func commandOf(service, id string, request byte) cluster.Replica {
	r := assignmentOf(cluster.ExecService(service), id, 1)
	r.Request, r.Due = cluster.RunID{request}, time.Now()
	return r
}

// createdSpec returns the spec with which the engine created a replica's container.
func (w *world) createdSpec(id string) (spec engine.ContainerSpec) {
	name := engine.ContainerName(w.state.get(id))
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	return w.engine.created[name]
}

func TestCommandRunsBesideItsService(t *testing.T) {
	inWorld(t, "", func(w *world) {
		d := onData("web")
		c := &d.Services[0].Container
		c.Command, c.Ports = []string{"serve"}, []desired.Port{{Host: 80, Container: 80, Protocol: "tcp"}}
		c.Mounts = append(c.Mounts, desired.Mount{Kind: desired.VolumeMount, Target: "/unnamed"})
		w.state.accept(accepted(rev1, d, nil))
		w.allowCommands()
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Minute)
		w.recordTag(1, "exec/shop/web/1", "alice")
		w.state.assign(commandOf("web", "x", 1))
		w.advance(5 * time.Minute)
		w.expect("a=Running x=Running")
		w.expectSingleWriter()
		spec := w.createdSpec("x")
		if !slices.Equal(spec.Container.Command, []string{"signed"}) || len(spec.Container.Ports) > 0 || len(spec.Container.Mounts) != 2 {
			t.Errorf("the command's container is %+v", spec.Container)
		}
		for i, m := range spec.Container.Mounts {
			if own := w.createdSpec("a").Container.Mounts[i]; !m.ReadOnly || m.Volume != own.Volume {
				t.Errorf("the command mounts %+v, and the service %+v", m, own)
			}
		}
		w.kill() // the signed limit survives a restart of jacod
		w.start()
		w.advance(6 * time.Minute)
		w.expect("a=Running x=Failed")
		if reason := w.reason("x"); !strings.Contains(reason, "time limit of 10m") {
			t.Errorf("reason: %s", reason)
		}
	})
}

// TestCommandIsTheOnlyWriter runs a command in a service that a commit has scaled to zero, while the
// service's replica still runs.
func TestCommandIsTheOnlyWriter(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.allowCommands()
		w.recordTag(1, "exec/shop/web/1", "alice")
		w.state.assign(commandOf("web", "early", 1))
		w.advance(time.Minute)
		if reason := w.reason("early"); !strings.Contains(reason, "does not have the live copy of volume jaco_shop_data") {
			t.Errorf("a command without its volume has the reason %q", reason)
		}
		w.state.drop("early")
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Minute)
		idle := onData("web")
		idle.Services[0].Replicas = 0
		w.state.accept(accepted(rev2, idle, w.state.View().Deployments["shop"]))
		w.recordTag(2, "exec/shop/web/2", "alice", func(q *cluster.TagRequest) { q.Revision = rev2 })
		x := commandOf("web", "x", 2)
		x.Revision = rev2
		w.state.assign(x)
		w.advance(time.Minute)
		if reason := w.reason("x"); !strings.Contains(reason, "volume jaco_shop_data is in use") {
			t.Errorf("the command has the reason %q", reason)
		}
		w.state.stop("a")
		w.advance(time.Minute)
		w.state.assign(assignmentOf("web", "b", 1))
		w.advance(time.Minute)
		if x, b := w.state.get("x"), w.state.get("b"); x.Phase != cluster.Running || b.Phase.Live() || w.createdSpec("x").Container.Mounts[0].ReadOnly {
			t.Errorf("phases: %s; the command mounts %+v", w.phases(), w.createdSpec("x").Container.Mounts)
		}
		w.expectSingleWriter()
	})
}

// TestLyingLeaderCannotRunCommands checks guarantee G1 for one-off commands. The request 1 has run
// with the approval 2, and the request 3 is valid and has not run.
func TestLyingLeaderCannotRunCommands(t *testing.T) {
	approves := func(id byte) func(*cluster.TagRequest) {
		return func(q *cluster.TagRequest) { q.Approves = cluster.RunID{id} }
	}
	for what, tt := range map[string]struct {
		lie  func(w *world) cluster.Replica
		want string
	}{
		"no tag":          {func(*world) cluster.Replica { return commandOf("web", "y", 0) }, "no tag requests this command"},
		"another service": {func(*world) cluster.Replica { return commandOf("db", "y", 3) }, "no tag requests this command"},
		"another revision": {func(*world) cluster.Replica {
			r := commandOf("web", "y", 3)
			r.Revision, r.SpecHash = rev2, "hash-2"
			return r
		}, "no tag requests this command"},
		"another revision's spec": {func(*world) cluster.Replica {
			r := commandOf("web", "y", 3)
			r.SpecHash = "hash-2"
			return r
		}, "the assigned spec is not that of revision"},
		"a forged tag": {func(w *world) cluster.Replica {
			w.recordTag(4, "exec/shop/web/4", "mallory")
			return commandOf("web", "y", 4)
		}, "unknown signer"},
		"a repetition":           {func(*world) cluster.Replica { return commandOf("web", "y", 1) }, alreadyStarted},
		"the same replica again": {func(*world) cluster.Replica { return commandOf("web", "x", 1) }, alreadyStarted},
		"a used approval": {func(w *world) cluster.Replica {
			w.recordTag(2, "exec/shop/web/1+2", "bob", approves(3))
			return commandOf("web", "y", 3)
		}, alreadyStarted},
		"an exec tag for a restart": {func(*world) cluster.Replica {
			r := assignmentOf("web", "y", 1)
			r.Request = cluster.RunID{3}
			return r
		}, "no tag requests a restart or retry"},
		"a forged restart": {func(w *world) cluster.Replica {
			w.recordTag(4, "restart/shop/web/1", "mallory")
			r := assignmentOf("web", "y", 1)
			r.Request = cluster.RunID{4}
			return r
		}, "does not accept the tag restart/shop/web/1"},
	} {
		t.Run(what, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				first := shop("1", 1)
				first.Services = append(first.Services, first.Services[0])
				first.Services[0].Name = "db"
				w.state.accept(accepted(rev2, shop("2", 1), accepted(rev1, first, nil).Deployments["shop"]))
				w.allowCommands()
				w.recordTag(1, "exec/shop/web/1", "alice")
				w.recordTag(2, "exec/shop/web/1+2", "bob", approves(1))
				w.recordTag(3, "exec/shop/web/3", "alice")
				w.state.assign(commandOf("web", "x", 1))
				w.advance(time.Minute)
				w.expect("x=Running")
				w.state.drop("x")
				w.advance(time.Minute)
				w.kill()
				w.start()
				r := tt.lie(w)
				w.state.assign(r)
				w.advance(time.Minute)
				if got := w.state.get(r.ID); got.Phase != cluster.Rejected || !strings.Contains(got.Reason, tt.want) {
					t.Errorf("the replica is %s with the reason %q, want %q", got.Phase, got.Reason, tt.want)
				}
			})
		})
	}
}

// TestReusedReplicaIDIsChecked has the leader give the ID of a running replica to a job that no tag
// requests.
func TestReusedReplicaIDIsChecked(t *testing.T) {
	inWorld(t, "", func(w *world) {
		d := shop("1", 1)
		d.Services = append(d.Services, d.Services[0])
		d.Services[0].Name, d.Services[0].Job, d.Services[0].OnDemand = "report", true, true
		w.state.accept(accepted(rev1, d, nil))
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Minute)
		w.state.assign(assignmentOf("report", "a", 1))
		w.advance(time.Minute)
		if spec := w.createdSpec("a"); spec.Name != "" {
			t.Errorf("the node created container %s", spec.Name)
		}
		w.expect("a=Rejected")
	})
}

func TestRestartKeepsTheImage(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.requested = func(*cluster.TagRequest) error { return nil }
		r := newMovingRegistry(w)
		r.release(1)
		r.expect("before", 1, 1)
		w.state.converge(signing.Hash{1})
		r.set(func() { r.latest = 2 })
		r.restartAgent()
		w.recordTag(1, "restart/shop/web/1", "alice")
		restarted := replica("restarted", cluster.Assigned)
		restarted.Revision, restarted.Request = signing.Hash{1}, cluster.RunID{1}
		w.state.assign(restarted)
		w.advance(time.Minute)
		if got := w.state.get("restarted"); got.ImageDigest != build(1).Digest {
			t.Errorf("the restarted replica is %s with image %s: %s", got.Phase, got.ImageDigest, got.Reason)
		}
		w.state.drop("restarted")
		r.expect("scaled", 1, 1)
	})
}
