package scheduler

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func TestPublishedAddressSelectsItsNode(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2", "n3")
	change := func(name string, state cluster.NodeState, addresses cluster.HostAddresses) {
		n := *m.nodes[name]
		n.State = state
		n.HostAddresses = addresses
		m.must(&cluster.UpdateNode{Node: n, Expect: n.ModifyIndex})
		m.run()
		m.now = m.now.Add(time.Hour)
		m.run()
	}
	wantOn := func(when, want string) {
		t.Helper()
		got := ""
		for _, r := range m.replicas {
			if !r.Phase.Final() && !r.Stop && m.nodes[r.Node].State == cluster.NodeReady {
				got += r.Node
			}
		}
		if got != want {
			t.Errorf("%s, the service runs on %q, want %q", when, got, want)
		}
	}
	change("n1", cluster.NodeReady, "10.0.0.1")
	change("n2", cluster.NodeReady, "10.0.0.2 192.168.1.5")
	change("n3", cluster.NodeReady, "10.0.0.3")
	m.commit("", svc("web", "v1", 1, func(s *desired.Service) {
		s.Container.Ports = []desired.Port{{HostIP: "192.168.1.5", Host: 8081, Container: 80, Protocol: "tcp"}}
	}))
	m.run()
	wantOn("at first", "n2")
	change("n2", cluster.NodeDown, "10.0.0.2 192.168.1.5")
	wantOn("while its node is down", "")
	change("n2", cluster.NodeReady, "10.0.0.2 192.168.1.5")
	wantOn("after the reboot", "n2")
	change("n2", cluster.NodeDown, "10.0.0.2 192.168.1.5")
	change("n3", cluster.NodeReady, "10.0.0.3 192.168.1.5")
	wantOn("after another node has taken over the address", "n3")
}
