package receipt

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// soak runs the scheduler against the real state machine, and reports in place of the nodes.
type soak struct {
	t     testing.TB
	state *cluster.State
	view  *verified.View
	now   time.Time
}

var soakStart = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// apply applies a command one second after the previous command.
func (s *soak) apply(c cluster.Command) {
	s.t.Helper()
	s.now = s.now.Add(time.Second)
	data, err := cluster.Encode(cluster.Entry{Time: s.now, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "node-1"}, Command: c})
	if err == nil {
		err = s.state.Apply(s.state.Read().Index()+1, data).Err
	}
	if err != nil {
		s.t.Fatalf("apply %s: %v", c.Kind(), err)
	}
}

func soakNode(name string) cluster.Node {
	return cluster.Node{Name: name, Address: name + ":7000", CertificateKey: [32]byte{1}, State: cluster.NodeReady, Version: "v1"}
}

// svc returns the spec of a replicated service with a healthcheck.
func svc(name, version string, replicas int, change ...func(*desired.Service)) desired.Service {
	s := desired.Service{
		Name: name, Mode: desired.Replicated, Replicas: replicas, SpecHash: version + "-" + name,
		Placement: desired.Placement{Strategy: desired.Spread},
		Container: desired.Container{
			Image:       name + ":" + version,
			Networks:    []desired.Attachment{{Network: "default"}},
			Healthcheck: &desired.Healthcheck{Test: []string{"CMD", "true"}},
		},
		Update:  desired.Update{Order: desired.StartFirst, Parallelism: 1, Monitor: 5 * time.Second, FailureAction: desired.Rollback},
		Restart: desired.Restart{Condition: desired.RestartAny},
	}
	for _, f := range change {
		f(&s)
	}
	return s
}

// newSoak returns a cluster on which shop has converged. The services must be sorted by name.
func newSoak(t *testing.T, services ...desired.Service) *soak {
	view := &verified.View{Claim: 1, Cluster: desired.Cluster{NoRebalance: true}, Deployments: map[string]*verified.Accepted{
		"shop": {Name: "shop", Revision: signing.Hash{1}, Claim: 1, Desired: &desired.Deployment{Name: "shop", Services: services}},
	}}
	view.Rules = signing.RulesNewest
	view.Deployments["shop"].Rules = view.Rules
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	s := &soak{t: t, state: state, view: view, now: soakStart}
	s.apply(&cluster.InitCluster{Node: soakNode("node-1"), Meta: cluster.Meta{
		ID: "0123456789abcdef", Name: "test", CA: []byte("certificate"), Anchor: signing.Hash{1},
		Repo: cluster.Repo{URL: "/srv/fleet.git", Branch: "main", Owner: "node-1"},
	}})
	s.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	s.setNode("node-2", cluster.NodeReady, "")
	for i, node := range []string{"node-1", "node-2"} {
		s.apply(&cluster.ReportMesh{Node: node, PublicKey: [32]byte{1, byte(i)}, Port: 51820, Mode: "kernel"})
		s.apply(&cluster.ReportVolumes{Node: node, Complete: true})
	}
	s.settle()
	if len(state.Read().Replicas()) == 0 {
		t.Fatalf("no replica was created: %+v", scheduler.Health(scheduler.InputOf(state.Read(), s.view, s.now)))
	}
	return s
}

// settle applies plans and starts the replicas that they create, until nothing is left to do.
func (s *soak) settle() {
	for range 100 {
		result := scheduler.Compute(scheduler.InputOf(s.state.Read(), s.view, s.now))
		switch {
		case result.Plan != nil:
			s.apply(result.Plan)
		case result.Wake.IsZero():
			return
		default:
			s.now = result.Wake
		}
		for _, r := range s.state.Read().Replicas() {
			if r.Phase == cluster.Assigned {
				s.report(r, cluster.ReplicaReport{Phase: cluster.Healthy, ImageDigest: "web@sha256:one", StartedAt: s.now})
			}
		}
	}
	s.t.Fatal("the scheduler does not settle")
}

func (s *soak) report(r cluster.Replica, report cluster.ReplicaReport) {
	report.ID = r.ID
	s.apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{report}})
}

// setNode records a change of a node that is otherwise Ready.
func (s *soak) setNode(name string, state cluster.NodeState, cause cluster.NodeCause) {
	node := soakNode(name)
	node.State, node.Cause = state, cause
	s.apply(&cluster.UpdateNode{Node: node})
}

// failClients records a fault, and after a period its end.
func (s *soak) failClients(unserved bool, period time.Duration) {
	faults := []cluster.ServingFault{{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "web"}, Unserved: unserved}}
	s.apply(&cluster.RecordServing{Begun: faults})
	s.now = s.now.Add(period)
	s.apply(&cluster.RecordServing{Ended: faults})
}

func (s *soak) draft() (*signing.Receipt, error) {
	return Draft(diagnosis.Input{Snapshot: s.state.Read(), View: s.view, Now: s.now}, "shop")
}

func TestReceiptPeriod(t *testing.T) {
	const outage = 10 * time.Minute
	for name, c := range map[string]struct {
		disturb  func(s *soak, r cluster.Replica)
		restarts bool
	}{
		"nothing": {func(*soak, cluster.Replica) {}, false},
		"restart of jacod": {func(s *soak, r cluster.Replica) {
			s.setNode(r.Node, cluster.NodeNotReady, cluster.NodeStopping)
			s.setNode(r.Node, cluster.NodeReady, "")
			s.report(r, cluster.ReplicaReport{Phase: cluster.Healthy, Ports: cluster.PortState{Reported: true}})
		}, false},
		"outage of another node": {func(s *soak, r cluster.Replica) {
			other := map[string]string{"node-1": "node-2", "node-2": "node-1"}[r.Node]
			s.setNode(other, cluster.NodeDown, "")
			s.setNode(other, cluster.NodeReady, "")
		}, false},
		"crash": {func(s *soak, r cluster.Replica) {
			s.report(r, cluster.ReplicaReport{Phase: cluster.Failed, ExitCode: 1})
			s.now = s.now.Add(outage)
			s.settle()
		}, true},
		"failed healthcheck": {func(s *soak, r cluster.Replica) {
			s.report(r, cluster.ReplicaReport{Phase: cluster.Unhealthy})
			s.now = s.now.Add(outage)
			s.report(r, cluster.ReplicaReport{Phase: cluster.Healthy})
		}, true},
		"closed port around a short failure": {func(s *soak, r cluster.Replica) {
			s.report(r, cluster.ReplicaReport{Ports: cluster.PortState{Reported: true, Closed: "80"}})
			s.report(r, cluster.ReplicaReport{Phase: cluster.Unhealthy})
			s.report(r, cluster.ReplicaReport{Phase: cluster.Healthy})
			s.now = s.now.Add(outage)
			s.report(r, cluster.ReplicaReport{Ports: cluster.PortState{Reported: true, Open: "80"}})
		}, true},
		"engine outage": {func(s *soak, r cluster.Replica) {
			s.setNode(r.Node, cluster.NodeNotReady, cluster.NodeNoEngine)
			s.now = s.now.Add(outage)
			s.setNode(r.Node, cluster.NodeReady, "")
		}, true},
		"fault of the service": {func(s *soak, _ cluster.Replica) {
			healthy := s.state.Read().Services()[0]
			faulty := healthy
			faulty.Reason, faulty.ReasonCode = "no node", cluster.ServiceNoNode
			s.apply(&cluster.ApplyPlan{Services: []cluster.Service{faulty}})
			s.now = s.now.Add(outage)
			s.apply(&cluster.ApplyPlan{Services: []cluster.Service{healthy}})
		}, true},
		"unserved clients":       {func(s *soak, _ cluster.Replica) { s.failClients(true, outage) }, true},
		"errors of some clients": {func(s *soak, _ cluster.Replica) { s.failClients(false, outage) }, false},
		"crash of a replica that is gone": {func(s *soak, _ cluster.Replica) {
			s.now = s.now.Add(outage)
			s.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventReplicaCrashed, Deployment: "shop", Service: "web"}}})
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSoak(t, svc("web", "v1", 1))
			s.now = s.now.Add(time.Hour)
			began := s.now
			c.disturb(s, s.state.Read().Replicas()[0])
			ended := s.now
			s.now = s.now.Add(time.Hour)
			got, err := s.draft()
			if err != nil {
				t.Fatal(err)
			}
			first, last := soakStart, began.Add(-time.Hour)
			if c.restarts {
				first, last = began.Add(outage), ended
			}
			if got.From.Before(first) || got.From.After(last) || !got.Until.Equal(s.now.Truncate(time.Second)) {
				t.Errorf("healthy from %s until %s, want a start between %s and %s", got.From, got.Until, first, last)
			}
		})
	}
}

func TestReceiptImages(t *testing.T) {
	pinned := func(s *desired.Service) { s.Container.Image += "@sha256:pinned" }
	s := newSoak(t, svc("api", "v1", 1, pinned), svc("off", "v1", 0, pinned), svc("unpinned", "v1", 0), svc("web", "v1", 2))
	got, err := s.draft()
	want := []signing.ServiceImage{
		{Service: "api", Digest: "sha256:pinned"}, {Service: "off", Digest: "sha256:pinned", Idle: true}, {Service: "web", Digest: "sha256:one"},
	}
	if err != nil || !reflect.DeepEqual(got.Images, want) {
		t.Fatalf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestNoReceipt(t *testing.T) {
	for want, disturb := range map[string]func(s *soak){
		"is Degraded": func(s *soak) { s.report(s.state.Read().Replicas()[0], cluster.ReplicaReport{Phase: cluster.Unhealthy}) },
		"do not all run the same image": func(s *soak) {
			s.report(s.state.Read().Replicas()[0], cluster.ReplicaReport{ImageDigest: "web@sha256:two"})
		},
		"has not finished rolling out": func(s *soak) { s.view.Deployments["shop"].Revision = signing.Hash{9} },
		"accepted no valid revision":   func(s *soak) { delete(s.view.Deployments, "shop") },
		// The state shows healthy replicas of a spec that this node has not accepted.
		"a receipt needs Healthy": func(s *soak) { s.view.Deployments["shop"].Desired.Services[0].SpecHash = "other" },
	} {
		s := newSoak(t, svc("web", "v1", 2))
		disturb(s)
		if _, err := s.draft(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// TestReceiptOfABusyLog checks that a receipt claims no more than the entries that were read prove.
func TestReceiptOfABusyLog(t *testing.T) {
	s := newSoak(t, svc("web", "v1", 1))
	converged, r := s.now, s.state.Read().Replicas()[0]
	s.report(r, cluster.ReplicaReport{Phase: cluster.Unhealthy})
	var days []time.Time
	for day := range 40 {
		s.now = s.now.Add(24 * time.Hour)
		s.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventDriftCorrected, Deployment: "shop"}}})
		if day == 20 {
			s.report(r, cluster.ReplicaReport{Phase: cluster.Healthy})
		}
		days = append(days, s.now)
	}
	for name, c := range map[string]struct {
		maxEntries int
		watched    bool
		want       time.Time
	}{
		"whole log": {100, false, converged}, "limited": {5, false, days[9]}, "interruption before the limit": {5, true, days[20]},
	} {
		p := newHealthyPeriod("shop", converged)
		p.maxEntries, p.replicas[r.ID] = c.maxEntries, c.watched
		if err := p.readLog(s.state.Read()); err != nil || !p.start.Equal(c.want) {
			t.Errorf("%s: the period starts at %s, want %s: %v", name, p.start, c.want, err)
		}
	}
}
