package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// portSim is a simulated cluster whose agents report the state of routed ports.
type portSim struct {
	*sim
	t *testing.T
	// ports holds the state that the replicas of each spec report.
	ports map[string]cluster.PortState
}

// newPortSim returns a cluster in which shop has converged, with a route to port 80 of web.
func newPortSim(t *testing.T, services ...desired.Service) *portSim {
	t.Helper()
	m := &portSim{sim: newSim(t, "n1", "n2"), t: t, ports: map[string]cluster.PortState{"v1-web": {Open: "80"}}}
	m.push(80, services...)
	m.run(time.Minute)
	m.wantHealth(status.HealthHealthy, "")
	return m
}

// push accepts a revision of shop with a route to a port of web.
func (m *portSim) push(port uint16, services ...desired.Service) {
	m.accept("shop", services...)
	m.view.Deployments["shop"].Desired.Routes = []desired.Route{{Domain: "shop.example.com", Service: "web", Port: port}}
}

// run runs the scheduler and the agents once per second.
func (m *portSim) run(d time.Duration) {
	for end := m.now.Add(d); m.now.Before(end); m.now = m.now.Add(time.Second) {
		m.plan()
		for _, id := range m.byAge() {
			r := m.replicas[id]
			if state, known := m.ports[r.SpecHash]; known && (r.Phase == cluster.Starting || r.Phase.Live()) {
				if state.Reported = true; state != r.Ports {
					m.sendReport(r, cluster.ReplicaReport{Ports: state})
				}
			}
			m.advance(m.replicas[id])
		}
	}
}

func (m *portSim) wantHealth(state status.HealthAxis, reason string) {
	m.t.Helper()
	if h := Health(m.input())[0]; h.State != state || !strings.Contains(h.Reason, reason) {
		m.t.Fatalf("shop is %s (%s), want %s (%s)", h.State, h.Reason, state, reason)
	}
}

func (m *portSim) wantRuns(want string) {
	m.t.Helper()
	if got := m.runs(); got != want {
		m.t.Fatalf("running %s, want %s", got, want)
	}
}

func (m *portSim) wantRolledBack(want bool) {
	m.t.Helper()
	if got := m.statuses["shop"].RolledBack == m.view.Deployments["shop"].Revision; got != want {
		m.t.Fatalf("rolled back = %t, want %t: %+v", got, want, m.statuses["shop"])
	}
}

func TestClosedPortFailsRollout(t *testing.T) {
	for _, test := range []struct {
		name    string
		ports   cluster.PortState
		change  func(*desired.Service)
		timeout time.Duration
		reason  string
	}{
		{"loopback", cluster.PortState{Closed: "80", Loopback: "80"}, func(*desired.Service) {}, wrongPortTimeout, "routed port 80 refuses connections: the container listens on it only on loopback"},
		{"other port", cluster.PortState{Closed: "80", Other: "3000"}, noCheck, wrongPortTimeout, "listens on port 3000 instead"},
		{"no port", cluster.PortState{Closed: "80"}, noCheck, portTimeout, "does not listen on any port"},
		{"start period", cluster.PortState{Closed: "80", Other: "3000"}, func(s *desired.Service) { s.Container.Healthcheck.StartPeriod = 3 * time.Minute }, 3 * time.Minute, "port 3000"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newPortSim(t, svc("web", "v1", 2))
			first := m.get(t, "shop", "web", 1).ID
			m.ports["v2-web"] = test.ports
			m.push(80, svc("web", "v2", 2, test.change))
			m.run(test.timeout)
			m.wantHealth(status.HealthProgressing, test.reason)
			m.wantRuns("v1-web:2 v2-web:1")
			m.run(20 * time.Second)
			m.wantRolledBack(true)
			m.wantHealth(status.HealthDegraded, test.reason)
			m.wantRuns("v1-web:2")
			if r := m.replicas[first]; r == nil || r.Stop {
				t.Error("the old replica was stopped")
			}
		})
	}
}

func TestSlowPortDelaysRollout(t *testing.T) {
	m := newPortSim(t, svc("web", "v1", 1))
	m.ports["v2-web"] = cluster.PortState{Closed: "80"}
	m.push(80, svc("web", "v2", 1, noCheck))
	m.run(4 * time.Minute)
	m.wantRuns("v1-web:1 v2-web:1")
	m.ports["v2-web"] = cluster.PortState{Open: "80"}
	m.run(10 * time.Second)
	m.wantRuns("v2-web:1")
	m.wantHealth(status.HealthHealthy, "")
}

// TestExitBeforePortOpens covers a program that outlives update_config.monitor, but never listens.
func TestExitBeforePortOpens(t *testing.T) {
	m := newPortSim(t, svc("web", "v1", 1))
	m.ports["v2-web"] = cluster.PortState{Closed: "80"}
	m.push(80, svc("web", "v2", 1, noCheck))
	for range maxStarts {
		m.run(40 * time.Second)
		m.report(m.get(t, "shop", "web", 1), cluster.Failed, "exited with code 1", 1)
	}
	m.run(10 * time.Second)
	m.wantRolledBack(true)
	m.wantHealth(status.HealthDegraded, "routed port 80")
}

func TestOnlyRoutePortChanges(t *testing.T) {
	m := newPortSim(t, svc("web", "v1", 1))
	first := m.get(t, "shop", "web", 1).ID
	m.push(81, svc("web", "v1", 1))
	m.run(10 * time.Second)
	m.wantHealth(status.HealthProgressing, "routed port 81 has not been checked yet")
	m.ports["v1-web"] = cluster.PortState{Open: "80", Closed: "81"}
	m.run(wrongPortTimeout + 5*time.Second)
	m.wantRolledBack(true)
	m.wantHealth(status.HealthDegraded, "routed port 81 refuses connections: the container listens on port 80 instead")

	m.ports["v1-web"] = cluster.PortState{Open: "80,82"}
	m.push(82, svc("web", "v1", 1))
	m.run(10 * time.Second)
	m.wantHealth(status.HealthHealthy, "")
	if m.get(t, "shop", "web", 1).ID != first || m.statuses["shop"].Converged != m.view.Deployments["shop"].Revision {
		t.Errorf("the replica was replaced, or the revision has not converged: %+v", m.statuses["shop"])
	}
}

func TestPortClosesLater(t *testing.T) {
	m := newPortSim(t, svc("db", "v1", 1), svc("web", "v1", 1))
	m.ports["v1-web"] = cluster.PortState{Closed: "80", Dropped: "80"}
	m.run(2 * time.Second)
	m.wantHealth(status.HealthDegraded, "has stopped listening")
	if !slices.ContainsFunc(m.emitted, func(e cluster.Event) bool { return e.Type == cluster.EventDegraded }) {
		t.Error("no event reports the closed port")
	}
	m.run(portTimeout)
	m.push(80, svc("db", "v2", 1), svc("web", "v1", 1)) // an unrelated commit may be the fix
	m.run(time.Minute)
	m.wantRolledBack(false)
	m.wantRuns("v1-web:1 v2-db:1")
	m.ports["v1-web"] = cluster.PortState{Open: "80"}
	m.run(2 * time.Second)
	m.wantHealth(status.HealthHealthy, "")
}

// TestPortInSharedNetwork routes to web, while app listens on the port in the network of web.
func TestPortInSharedNetwork(t *testing.T) {
	app := func(version string) desired.Service {
		return svc("app", version, 1, needs("web", desired.Healthy), func(s *desired.Service) { s.Container.Isolation.Network = "service:web" })
	}
	m := newPortSim(t, app("v1"), svc("web", "v1", 1))
	m.ports["v2-web"] = cluster.PortState{Closed: "80"}
	m.push(80, app("v2"), svc("web", "v2", 1))
	m.run(time.Minute)
	m.wantRuns("v2-app:1 v2-web:1") // neither waits for the port
	m.wantHealth(status.HealthProgressing, "routed port 80")
	m.ports["v2-web"] = cluster.PortState{Open: "80"}
	m.run(10 * time.Second)
	m.wantHealth(status.HealthHealthy, "")

	m.push(80, app("v3"), svc("web", "v2", 1))
	m.ports["v2-web"] = cluster.PortState{Closed: "80", Dropped: "80", Loopback: "80"}
	m.run(wrongPortTimeout + time.Minute)
	m.wantRolledBack(true)
	m.wantRuns("v2-app:1 v2-web:1")
}

// TestUnreportedPorts covers the replicas of release 0.2, whose records have no state of their ports.
func TestUnreportedPorts(t *testing.T) {
	m := newPortSim(t, svc("web", "v1", 1))
	clear(m.ports)
	m.get(t, "shop", "web", 1).Ports = cluster.PortState{}
	m.run(2 * portTimeout)
	m.wantHealth(status.HealthHealthy, "")
}

func TestHealthDuringNodeOutage(t *testing.T) {
	for _, test := range []struct {
		name   string
		state  cluster.NodeState
		cause  cluster.NodeCause
		after  time.Duration
		health status.HealthAxis
		reason string
	}{
		{"jacod restarts", cluster.NodeNotReady, cluster.NodeStopping, 15 * time.Second, status.HealthHealthy, ""},
		{"jacod stays stopped", cluster.NodeNotReady, cluster.NodeStopping, 25 * time.Second, status.HealthProgressing, "is stopped"},
		{"shutdown", cluster.NodeNotReady, cluster.NodeShutdown, time.Second, status.HealthDegraded, "is shut down"},
		{"engine stopped", cluster.NodeNotReady, cluster.NodeNoEngine, time.Second, status.HealthDegraded, "Docker Engine"},
		{"silent", cluster.NodeSuspect, cluster.NodeSilent, time.Second, status.HealthProgressing, "gets no traffic"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newPortSim(t, svc("web", "v1", 1))
			replica := *m.get(t, "shop", "web", 1)
			node := readyNode(replica.Node)
			node.State, node.Cause = test.state, test.cause
			m.must(&cluster.UpdateNode{Node: node})
			m.run(test.after)
			m.wantHealth(test.health, test.reason)
			if m.get(t, "shop", "web", 1).ID != replica.ID {
				t.Error("the replica was moved")
			}
		})
	}
}

// TestStalePortReportDoesNotRollBack covers a port that opens while jacod is stopped.
func TestStalePortReportDoesNotRollBack(t *testing.T) {
	m := newPortSim(t, svc("web", "v1", 1))
	m.ports["v2-web"] = cluster.PortState{Closed: "80", Other: "9010"}
	m.push(80, svc("web", "v2", 1))
	m.run(30 * time.Second)
	for _, state := range []cluster.NodeState{cluster.NodeNotReady, cluster.NodeReady} {
		for _, name := range []string{"n1", "n2"} {
			node := readyNode(name)
			node.State = state
			m.must(&cluster.UpdateNode{Node: node})
		}
		m.run(40 * time.Second)
	}
	m.wantRolledBack(false)
	m.ports["v2-web"] = cluster.PortState{Open: "80"}
	m.run(10 * time.Second)
	m.wantRuns("v2-web:1")
}

// TestOldReplicaKeepsItsOwnPort covers a commit that follows an unfinished move to another port.
func TestOldReplicaKeepsItsOwnPort(t *testing.T) {
	m := newPortSim(t, svc("web", "v1", 1))
	m.ports["v1-web"] = cluster.PortState{Open: "80", Closed: "81"}
	for _, version := range []string{"v2", "v3"} {
		m.ports[version+"-web"] = cluster.PortState{Closed: "80,81"}
		m.push(81, svc("web", version, 1))
		m.run(20 * time.Second)
		if h := Health(m.input())[0].Services[0]; h.Healthy != 1 {
			t.Errorf("during the rollout of %s, %d replicas are healthy, want the old replica", version, h.Healthy)
		}
	}
}
