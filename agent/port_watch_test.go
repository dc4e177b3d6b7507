package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// fakePorts holds the sockets of all containers.
type fakePorts struct {
	mu      sync.Mutex // guards the fields below
	sockets engine.PortCheck
	err     error
	checks  int
}

func (f *fakePorts) CheckPorts(_ context.Context, _ engine.Container, _ netip.Addr, ports []uint16) (engine.PortCheck, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.checks++
	check := f.sockets
	check.Open = slices.DeleteFunc(slices.Clone(check.Open), func(port uint16) bool { return !slices.Contains(ports, port) })
	return check, f.err
}

// set replaces the sockets, and returns the number of checks since the last call.
func (f *fakePorts) set(sockets engine.PortCheck, err error) (checks int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sockets, f.err, checks, f.checks = sockets, err, f.checks, 0
	return checks
}

// routedShop returns shop with a route to a port of web.
func routedShop(port uint16) *desired.Deployment {
	d := shop("1", 1)
	d.Routes = []desired.Route{{Domain: "shop.example.com", Service: "web", Port: port}}
	return d
}

// withRoutedReplica runs a scenario after replica a has started with a route to port 80.
func withRoutedReplica(t *testing.T, sockets engine.PortCheck, scenario func(*world, *fakePorts)) {
	t.Helper()
	inWorld(t, "", func(w *world) {
		ports := &fakePorts{sockets: sockets}
		w.kill()
		w.wrap = func(e engine.Engine) engine.Engine {
			return struct {
				engine.Engine
				engine.PortChecker
			}{e, ports}
		}
		w.state.accept(accepted(rev1, routedShop(80), nil))
		w.start()
		w.state.assign(replica("a", cluster.Assigned))
		w.advance(10 * time.Second)
		scenario(w, ports)
	})
}

func (w *world) expectPorts(when string, want cluster.PortState) {
	w.t.Helper()
	want.Reported = true
	if got := w.state.get("a").Ports; got != want {
		w.t.Errorf("%s: ports = %+v, want %+v", when, got, want)
	}
}

func TestPortOpensAndCloses(t *testing.T) {
	listening := engine.PortCheck{Open: []uint16{80}}
	withRoutedReplica(t, engine.PortCheck{}, func(w *world, ports *fakePorts) {
		w.expectPorts("while starting", cluster.PortState{Closed: "80"})
		ports.set(listening, nil)
		w.advance(time.Second)
		w.expectPorts("after a slow start", cluster.PortState{Open: "80"})

		ports.set(listening, nil)
		reports := w.log.count("report a")
		w.advance(10 * portInterval)
		if checks := ports.set(listening, nil); checks != 10 || w.log.count("report a") != reports {
			t.Errorf("an idle replica caused %d checks and %d reports, want 10 and 0", checks, w.log.count("report a")-reports)
		}

		w.kill()
		ports.set(engine.PortCheck{}, nil)
		w.start()
		w.advance(portCloseDelay / 2)
		ports.set(engine.PortCheck{}, errors.New("no access"))
		w.advance(time.Minute)
		if w.log.count("report a") != reports {
			t.Errorf("a restart, a brief gap or a failed check caused a report:\n%s", w.log)
		}

		ports.set(engine.PortCheck{}, nil)
		w.advance(portInterval + 2*portCloseDelay)
		w.expectPorts("after the port closed", cluster.PortState{Closed: "80", Dropped: "80"})
	})
}

func TestPortOnLoopback(t *testing.T) {
	withRoutedReplica(t, engine.PortCheck{Loopback: []uint16{80}, Other: []uint16{4000}}, func(w *world, ports *fakePorts) {
		want := cluster.PortState{Closed: "80", Loopback: "80", Other: "4000"}
		w.expectPorts("at first", want)
		ports.set(engine.PortCheck{Loopback: []uint16{80}, Other: []uint16{4001}}, nil)
		w.advance(time.Minute)
		w.expectPorts("after an unrelated port changed", want)
	})
}

func TestRoutePortChanges(t *testing.T) {
	withRoutedReplica(t, engine.PortCheck{Open: []uint16{80, 82}}, func(w *world, _ *fakePorts) {
		w.state.converge(rev1)
		first := w.state.View().Deployments["shop"]
		w.state.accept(accepted(rev2, routedShop(81), first))
		w.advance(2 * portCloseDelay)
		w.expectPorts("with a wrong port", cluster.PortState{Open: "80", Closed: "81"})
		w.state.accept(accepted(rev2, routedShop(82), first))
		w.advance(time.Second)
		w.expectPorts("with a good port", cluster.PortState{Open: "80,82"})
		w.state.accept(accepted(rev2, shop("1", 1), first))
		w.state.converge(rev2)
		w.advance(time.Second)
		w.expectPorts("without a route", cluster.PortState{})
	})
}
