package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// joins makes a service use another service's network namespace, as package desired compiles it.
func joins(owner string) func(*desired.Service) {
	return func(s *desired.Service) {
		s.Container.Networks, s.Container.Isolation.Network = nil, desired.NetworkMode("service:"+owner)
		s.Update.Order = desired.StopFirst
		needs(owner, desired.Started)(s)
	}
}

// together checks that both services of shop run on one node, and returns that node.
func together(t *testing.T, m *sim) string {
	t.Helper()
	app, vpn := m.get(t, "shop", "app", 1), m.get(t, "shop", "vpn", 1)
	if app.Node != vpn.Node {
		t.Fatalf("app runs on %s, but vpn, whose network it shares, runs on %s", app.Node, vpn.Node)
	}
	return app.Node
}

// TestSharedNetwork checks that a service stays on the node of the owner of its network namespace.
func TestSharedNetwork(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	app := func(version string, change ...func(*desired.Service)) desired.Service {
		return svc("app", version, 1, append(change, joins("vpn"))...)
	}
	m.accept("shop", app("v1"), svc("vpn", "v1", 1), svc("web", "v1", 4))
	m.settled(t)
	first := together(t, m)
	if app, vpn := m.get(t, "shop", "app", 1), m.get(t, "shop", "vpn", 1); !app.CreatedAt.After(vpn.CreatedAt) {
		t.Error("app did not wait for vpn")
	}
	m.powerOff(first)
	m.settled(t)
	if second := together(t, m); second == first {
		t.Errorf("both are still on %s, which is down", second)
	}
	m.reboot(first)
	m.accept("shop", app("v2"), svc("vpn", "v2", 1), svc("web", "v1", 4))
	m.settled(t)
	together(t, m)
}

// TestNetworkOwnerFollowsData checks that the owner of a network namespace is placed on the node
// that has the other service's data.
func TestNetworkOwnerFollowsData(t *testing.T) {
	m := newSim(t, "n1", "n2", "n3")
	m.accept("shop", svc("app", "v1", 1, volume("data"), constraint("node.hostname", true, "n3")), svc("vpn", "v1", 1))
	m.settled(t)
	if got := m.get(t, "shop", "vpn", 1).Node; got == "n3" {
		t.Fatal("vpn is already on n3")
	}
	m.accept("shop", svc("app", "v2", 1, volume("data"), joins("vpn")), svc("vpn", "v1", 1))
	m.settled(t)
	if got := together(t, m); got != "n3" {
		t.Errorf("both run on %s, but the data is on n3", got)
	}
	m.node("n3", cluster.NodeDown)
	m.settled(t)
	if got := m.services["shop/app"].Reason; !strings.Contains(got, "is on node n3, which is down") {
		t.Errorf("without its node: %q", got)
	}
	m.node("n3", cluster.NodeReady)
	m.settled(t)
	together(t, m)
}

// drawJoined draws two services that share a network namespace. Each may have a volume.
func (w *world) drawJoined(t *rapid.T) []desired.Service {
	draw := func(name string, change ...func(*desired.Service)) desired.Service {
		s := svc(name, fmt.Sprintf("v%d", rapid.IntRange(0, w.version).Draw(t, name)), 1, change...)
		if rapid.Bool().Draw(t, "data of "+name) {
			volume(name)(&s)
			s.SpecHash += "-data"
		}
		return s
	}
	return []desired.Service{draw("owner"), draw("joined", joins("owner"))}
}

// checkJoined checks that services that share a network namespace run on the same node, or have a
// reason.
func (w *world) checkJoined(t *rapid.T) {
	at := map[string]string{}
	for _, r := range w.replicas {
		if !r.Phase.Final() {
			at[r.Deployment+"/"+r.Service] = r.Node
		}
	}
	for name := range w.view.Deployments {
		joined, owner := at[name+"/joined"], at[name+"/owner"]
		if rec := w.services[name+"/joined"]; joined != "" && joined != owner && (rec == nil || rec.Reason == "") {
			t.Fatalf("%s/joined runs on %s, and the owner of its network on %q, without a reason:\n%s", name, joined, owner, tail(w.log.String()))
		}
	}
}
