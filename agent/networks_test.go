package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// twoNetworks returns a view of shop with a second service on its own network.
func twoNetworks() *verified.View {
	d := shop("1", 3)
	d.Networks = append(d.Networks, desired.Network{Name: "back"})
	db := d.Services[0]
	db.Name, db.SpecHash = "db", "hash-db"
	db.Container.Networks = []desired.Attachment{{Network: "back"}}
	d.Services = append(d.Services, db)
	return accepted(rev1, d, nil)
}

func dbReplica(id string) cluster.Replica {
	r := replica(id, cluster.Assigned)
	r.Service, r.SpecHash = "db", "hash-db"
	return r
}

// TestLoopGate checks guarantee G6. While a network is not ready, its replicas create no containers
// and report why. Other networks, running containers and stops are unaffected.
func TestLoopGate(t *testing.T) {
	shut := func(w *world, why string) {
		w.gate.set("closed: "+why, func() { w.gate.closed["jaco_shop_default"] = why })
	}
	open := func(w *world) { w.gate.set("open", func() { clear(w.gate.closed) }) }
	none := func(w *world, what string) {
		w.t.Helper()
		if n := w.log.count("engine  " + what); n > 0 {
			w.t.Errorf("%s: %d times while the gate was closed", what, n)
		}
	}
	play(t, []scenario{
		{"gate-opens", func(w *world) {
			shut(w, "the firewall cannot be loaded")
			w.state.assign(assigned("a")...)
			w.advance(17 * time.Second)
			none(w, "create")
			w.expect("a=Preparing")
			if r := w.state.get("a"); !strings.Contains(r.Reason, "the firewall cannot be loaded") {
				w.t.Errorf("reason %q", r.Reason)
			}
			if n := w.log.count(`cannot be loaded"`); n != 1 {
				w.t.Errorf("%d reports of one reason, want 1", n)
			}
			open(w)
			w.advance(300 * time.Millisecond)
			w.expect("a=Running")
		}},
		{"gate-closed-for-one-network", func(w *world) {
			w.engine.set("the mesh makes a network", func() { w.engine.networks["jaco_shop_back"] = true })
			w.state.accept(twoNetworks())
			shut(w, "not isolated yet")
			w.state.assign(assigned("a", "b", "c", "d", "e", "f")...)
			w.state.assign(dbReplica("z"))
			w.advance(300 * time.Millisecond)
			if r := w.state.get("z"); r.Phase != cluster.Running {
				w.t.Errorf("the replica on the open network is %s", r.Phase)
			}
			if n := w.log.count("engine  create"); n != 1 {
				w.t.Errorf("%d containers created, want only the one on the open network", n)
			}
		}},
		{"gate-closes-under-what-runs", func(w *world) {
			w.state.assign(assigned("a", "b")...)
			w.advance(time.Second)
			shut(w, "the edge does not answer")
			w.advance(10 * time.Second)
			w.state.stop("b")
			w.advance(time.Second)
			w.expect("a=Running b=Stopped")
		}},
		{"told-to-stop-before-the-gate", func(w *world) {
			shut(w, "not made yet")
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.state.stop("a")
			w.advance(50 * time.Millisecond)
			w.expect("a=Stopped")
			none(w, "create")
		}},
		{"gate-closes-between-create-and-start", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(10 * time.Millisecond)
			shut(w, "somebody removed the rules")
			w.advance(6 * time.Second)
			none(w, "start")
			if r := w.state.get("a"); !strings.Contains(r.Reason, "somebody removed the rules") {
				w.t.Errorf("reason %q", r.Reason)
			}
			open(w)
			w.advance(time.Second)
			w.expect("a=Running")
		}},
	})
}

// TestNoGateWithoutMeshNetwork checks that a replica without a mesh network does not wait for the
// mesh.
func TestNoGateWithoutMeshNetwork(t *testing.T) {
	for name, change := range map[string]func(*desired.Deployment){
		"the node's network": func(d *desired.Deployment) {
			d.Services[0].Container.Networks = nil
			d.Services[0].Container.Isolation.Network = desired.HostNetwork
		},
		"no network": func(d *desired.Deployment) {
			d.Services[0].Container.Networks = nil
			d.Services[0].Container.Isolation.Network = desired.NoNetwork
		},
		"an external network": func(d *desired.Deployment) {
			d.Networks[0] = desired.Network{Name: "default", Engine: "lan", External: true}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				w.engine.set("a network of the node", func() { w.engine.networks["lan"] = true })
				d := shop("1", 1)
				change(d)
				w.state.accept(accepted(rev1, d, nil))
				w.gate.set("closed", func() { w.gate.closed["lan"], w.gate.closed["jaco_shop_default"] = "no", "no" })
				w.state.assign(assigned("a")...)
				w.advance(time.Second)
				w.expect("a=Running")
				if w.gate.asked > 0 {
					w.t.Errorf("the mesh was asked %d times", w.gate.asked)
				}
				if spec := w.engine.created[engine.ContainerName(assigned("a")[0])]; len(spec.DNS) > 0 {
					w.t.Errorf("resolvers %v", spec.DNS)
				}
			})
		})
	}
}

// TestExternalMissing checks that a replica waits for a missing external network.
func TestExternalMissing(t *testing.T) {
	inWorld(t, "", func(w *world) {
		d := shop("1", 1)
		d.Networks[0] = desired.Network{Name: "default", Engine: "lan", External: true}
		w.state.accept(accepted(rev1, d, nil))
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		w.expect("a=Preparing")
		if r := w.state.get("a"); !strings.Contains(r.Reason, "external network lan") {
			w.t.Errorf("reason %q", r.Reason)
		}
		w.engine.set("somebody makes it", func() { w.engine.networks["lan"] = true })
		w.advance(2 * time.Second)
		w.expect("a=Running")
	})
}

// TestBridgesFill checks that a container gets the first bridge with a free address, and waits if
// all are full.
func TestBridgesFill(t *testing.T) {
	inWorld(t, "", func(w *world) {
		second := cluster.SliceNetwork("jaco_shop_default", 2)
		w.engine.set("two bridges of one network", func() { w.engine.networks[second] = true })
		w.gate.set("two bridges", func() {
			w.gate.bridges["jaco_shop_default"] = []Bridge{
				{Network: "jaco_shop_default", Gateway: netip.MustParseAddr("10.64.0.17"), Capacity: 2},
				{Network: second, Gateway: netip.MustParseAddr("10.64.0.33"), Capacity: 1},
			}
		})
		w.state.accept(accepted(rev1, shop("1", 8), nil))
		w.state.assign(assigned("a", "b", "c", "d")...)
		w.advance(2 * time.Second)
		running, on := 0, map[string]int{}
		for _, id := range []string{"a", "b", "c", "d"} {
			switch r := w.state.get(id); r.Phase {
			case cluster.Running:
				running++
				if r.Addresses.All()["jaco_shop_default"] != netip.MustParseAddr(r.Address) {
					t.Errorf("%s has addresses %q, but its address is %s", id, r.Addresses, r.Address)
				}
			default:
				if !strings.Contains(r.Reason, errNetworkFull.Error()) {
					t.Errorf("%s is %s: %q", id, r.Phase, r.Reason)
				}
			}
		}
		w.engine.mu.Lock()
		for _, spec := range w.engine.created {
			name := spec.Networks[0].Network
			on[name]++
			if want := map[string]string{"jaco_shop_default": "[10.64.0.17]", second: "[10.64.0.33]"}[name]; fmt.Sprint(spec.DNS) != want {
				t.Errorf("on %s the resolvers are %v", name, spec.DNS)
			}
			if len(spec.Networks[0].Aliases) > 0 {
				t.Errorf("aliases %v were passed to the engine", spec.Networks[0].Aliases)
			}
		}
		w.engine.mu.Unlock()
		if running != 3 || on["jaco_shop_default"] != 2 || on[second] != 1 {
			t.Fatalf("%d replicas run, by bridge: %v", running, on)
		}
		w.engine.manually("docker stop", "a", func(c *fakeContainer) { w.engine.stopLocked(c.ID) })
		w.engine.manually("docker stop", "b", func(c *fakeContainer) { w.engine.stopLocked(c.ID) })
		w.advance(5 * time.Second)
		if !strings.Contains(w.phases(), "d=Running") {
			t.Errorf("phases after an address became free: %s", w.phases())
		}
	})
}

// TestInternalPublishesNothing checks that ports are published only if the container has a network
// that is not internal.
func TestInternalPublishesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		back bool // the second network is internal
		want int
	}{"internal alone": {true, 0}, "another one too": {false, 1}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				w.engine.set("the mesh makes networks", func() { w.engine.networks["jaco_shop_back"] = true })
				d := shop("1", 1)
				d.Networks = []desired.Network{{Name: "back", Internal: c.back}, {Name: "default", Internal: true}}
				web := &d.Services[0].Container
				web.Networks = []desired.Attachment{{Network: "back"}, {Network: "default"}}
				web.Ports = []desired.Port{{Container: 80, Host: 8080, Protocol: "tcp"}}
				w.state.accept(accepted(rev1, d, nil))
				w.state.assign(assigned("a")...)
				w.advance(time.Second)
				w.expect("a=Running")
				if ports := w.engine.created[engine.ContainerName(assigned("a")[0])].Container.Ports; len(ports) != c.want {
					t.Errorf("published: %v", ports)
				}
				if len(web.Ports) != 1 {
					t.Error("the accepted spec was modified")
				}
			})
		})
	}
}

// TestAttachments checks which networks count as mesh networks.
func TestAttachments(t *testing.T) {
	owner := &desired.Deployment{Name: "owner", Networks: []desired.Network{{Name: "shared", Engine: "common"}, {Name: "lan", Engine: "lan", External: true}}}
	d := &desired.Deployment{Name: "shop", Networks: []desired.Network{
		{Name: "default"}, {Name: "named", Engine: "mine"}, {Name: "theirs", Engine: "common", External: true},
		{Name: "outside", Engine: "lan", External: true},
	}}
	s := &desired.Service{Container: desired.Container{}}
	for _, n := range d.Networks {
		s.Container.Networks = append(s.Container.Networks, desired.Attachment{Network: n.Name, Aliases: []string{"x"}})
	}
	view := accepted(rev1, d, nil)
	owner.Services = []desired.Service{{Name: "web", Container: desired.Container{Networks: []desired.Attachment{{Network: "shared"}, {Network: "lan"}}}}}
	view.Deployments["owner"] = &verified.Accepted{Name: "owner", Desired: owner}
	view.Deployments["broken"] = &verified.Accepted{Name: "broken"}
	want := []attachment{
		{network: "jaco_shop_default", managed: true}, {network: "mine", managed: true},
		{network: "common", managed: true}, {network: "lan", aliases: []string{"x"}},
	}
	if diff := cmp.Diff(want, attachmentsOf(view.Networks(), d, s), cmp.AllowUnexported(attachment{})); diff != "" {
		t.Errorf("attachments (-want +got):\n%s", diff)
	}
	got := addresses(want, map[string]netip.Addr{
		"jaco_shop_default.jaco-3": netip.MustParseAddr("10.64.0.50"), "mine": {}, "common": netip.MustParseAddr("10.64.0.18"),
		"lan": netip.MustParseAddr("192.168.0.9"),
	})
	if got != "common=10.64.0.18 jaco_shop_default=10.64.0.50" {
		t.Errorf("addresses %q", got)
	}
}

// TestDiffSlices checks that a container may use any single bridge of its network, and that any
// other attachment is drift.
func TestDiffSlices(t *testing.T) {
	at := func(names ...string) func(*engine.Container) {
		return func(c *engine.Container) {
			c.Networks = map[string]netip.Addr{}
			for i, n := range names {
				c.Networks[n] = netip.AddrFrom4([4]byte{10, 0, 0, byte(2 + i)})
			}
		}
	}
	drifted := func(what string) string {
		return fmt.Sprintf(`
			outcome a Failed %[1]q event=drift-corrected
			report a Failed container=c-a exit=137 %[1]q`, what)
	}
	checkPlans(t, []diffCase{
		{"the second bridge", func(s *scene) {
			s.assign(recorded())
			s.runs(altered(at("jaco_shop_default.jaco-2")))
		}, ``},
		{"two bridges", func(s *scene) {
			s.assign(recorded())
			s.runs(altered(at("jaco_shop_default", "jaco_shop_default.jaco-2")))
		}, drifted("the container was manually connected to network jaco_shop_default.jaco-2")},
		{"a bridge of another network", func(s *scene) {
			s.assign(recorded())
			s.runs(altered(at("jaco_shop_other.jaco-2")))
		}, drifted("the container was manually disconnected from network jaco_shop_default")},
		{"an external network has no bridges", func(s *scene) {
			s.view.Deployments["shop"].Desired.Networks[0] = desired.Network{Name: "default", Engine: "lan", External: true}
			s.assign(recorded())
			s.runs(altered(at("lan.jaco-2")))
		}, drifted("the container was manually disconnected from network lan")},
		{"changed address is reported", func(s *scene) {
			r := recorded()
			r.Addresses = "jaco_shop_default=10.0.0.9"
			s.assign(r)
			s.runs(altered(func(*engine.Container) {}))
		}, `
			report a Running container=c-a address=10.0.0.2 addresses="jaco_shop_default=10.0.0.2"`},
	})
}

// TestWaitingDoesNotIncreaseBackoff checks that waiting for the mesh does not increase the backoff
// of later failures.
func TestWaitingDoesNotIncreaseBackoff(t *testing.T) {
	l := idleLoop(t)
	start := action{kind: actStart, key: "a"}
	for range 9 {
		l.receive(actionResult{action: start, err: &retry.AfterError{At: noon, Err: &retry.BlockedError{Err: errors.New("not made yet")}}, retryAt: noon})
	}
	if m := l.memory["a"]; m.tries != 0 || m.lastError != "not made yet" || !m.retryAt.Equal(noon) {
		t.Errorf("after waits: %d tries, %q, next at %v", m.tries, m.lastError, m.retryAt)
	}
	l.receive(actionResult{action: start, err: errors.New("no such image")})
	if m := l.memory["a"]; m.tries != 1 {
		t.Errorf("after a failure: %d tries", m.tries)
	}
}

// TestBridgeAllocator checks that a reservation lasts until its start ends, that a container counts
// until it exits, and that a replica never blocks itself.
func TestBridgeAllocator(t *testing.T) {
	r := newBridgeAllocator()
	at := []attachment{{network: "n", managed: true}}
	one := map[string][]Bridge{"n": {{Network: "n", Capacity: 1}}}
	if _, err := r.reserve("a", at, one); err != nil {
		t.Fatal(err)
	}
	if _, err := r.reserve("a", at, one); err != nil {
		t.Errorf("reserving again for the same replica: %v", err)
	}
	if _, err := r.reserve("b", at, one); !errors.Is(err, errNetworkFull) {
		t.Errorf("second replica: %v, want errNetworkFull", err)
	}
	c := engine.Container{Status: engine.StatusRunning, Labels: map[string]string{engine.LabelReplica: "a"}, Networks: map[string]netip.Addr{"n": {}}}
	r.update([]*observation{{Container: c}}, func(string) bool { return false })
	if _, err := r.reserve("b", at, one); !errors.Is(err, errNetworkFull) {
		t.Errorf("with a container on the bridge: %v, want errNetworkFull", err)
	}
	if _, err := r.reserve("a", at, one); err != nil {
		t.Errorf("reserving for the container's own replica: %v", err)
	}
	c.Status = engine.StatusExited
	r.update([]*observation{{Container: c}}, func(string) bool { return false })
	if _, err := r.reserve("b", at, one); err != nil {
		t.Errorf("after the container exited: %v", err)
	}
	r.update(nil, func(replica string) bool { return replica == "b" })
	if _, err := r.reserve("c", at, one); !errors.Is(err, errNetworkFull) {
		t.Errorf("with another start in progress: %v, want errNetworkFull", err)
	}
}
