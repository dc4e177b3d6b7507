package outcomes

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/scheduler/receipt"
)

func TestStatus(t *testing.T) {
	Run(t, func(t *testing.T, w *World, want Want) {
		for name, st := range map[string]*status.Status{"whole": w.Status(), "part": scheduler.StatusOf(w.Input(), []string{Deployment})} {
			d := &st.Deployments[0]
			if d.Outcome.State != want.Outcome || d.Health != want.Health {
				t.Errorf("%s status: %s and %s (%s), want %s and %s", name, d.Outcome.State, d.Health, d.Reason, want.Outcome, want.Health)
			}
			if strings.Contains(d.Outcome.Reason, "approval") || strings.Contains(d.Outcome.Reason, "typo") {
				t.Errorf("%s status: the outcome has the reason of a later commit: %s", name, d.Outcome.Reason)
			}
			problems := len(d.Explain())
			if want.HasLaterCommit {
				problems--
			}
			if d.IsFailing() && problems != 1 {
				t.Errorf("%s status: %d problems explain the fault: %+v", name, problems, d.Explain())
			}
		}
	})
}

func TestReceipt(t *testing.T) {
	Run(t, func(t *testing.T, w *World, want Want) {
		if _, err := receipt.Draft(w.Input(), Deployment); (err == nil) != want.Receipt {
			t.Errorf("error = %v, want a receipt: %t", err, want.Receipt)
		}
	})
}

func TestRouteWithoutCertificateIsNotReady(t *testing.T) {
	w := newWorld(t)
	awaitCertificate(0)(w)
	if r := w.Status().Routes[0]; r.Ready || r.Code != status.CodeNoCertificate {
		t.Errorf("route = %+v", r)
	}
}

func TestAbsentIngressIsNamed(t *testing.T) {
	w := newWorld(t)
	stopNode(w)
	want := []status.Warning{{
		Code: status.CodeNodeDown,
		Message: "ingress node n2 is not live, so it may fail requests or serve an old release. " +
			"If clients can still reach it, take it out of DNS or the load balancer.",
	}}
	if got := w.Status().Deployments[0].Warnings; !slices.Equal(got, want) {
		t.Errorf("warnings = %v, want %v", got, want)
	}
}

func TestNearlyFullDiskWarns(t *testing.T) {
	w, low := newWorld(t), node("n2", cluster.NodeReady)
	low.Cause, low.Reason = cluster.NodeDiskLow, "the disk is more than 90% full"
	w.apply(&cluster.UpdateNode{Node: low})
	message := "node n2: " + low.Reason + ". " + status.FullDiskStep().String()
	want := status.Warning{Code: status.CodeDiskLow, Message: message}
	if got := w.Status().Cluster.WarningDetails; !slices.Contains(got, want) {
		t.Errorf("warnings = %v", got)
	}
}

// The heartbeats of all nodes are evidence that a recorded fault has ended.
func TestRecordedFaultEndsOnEvidence(t *testing.T) {
	w := newWorld(t)
	recordFault("")(w)
	loseHeartbeat(w)
	if d := w.Status().Deployments[0]; d.Health != status.HealthDegraded {
		t.Errorf("without a heartbeat of n2, the deployment is %s", d.Health)
	}
	w.adjust = func(*diagnosis.Soft) {}
	if d := w.Status().Deployments[0]; d.Health != status.HealthHealthy {
		t.Errorf("with all heartbeats, the deployment is %s: %s", d.Health, d.Reason)
	}
}

func TestRollbackHidesNoFault(t *testing.T) {
	w := newWorld(t)
	failTwice(w)
	d := w.Status().Deployments[0]
	for _, text := range []string{d.Outcome.Reason, d.Problems[0].Summary + strings.Join(d.Problems[0].Details, "\n")} {
		if strings.Contains(text, "is serving") || !strings.Contains(text, "600 of 600 requests failed") {
			t.Errorf("status says: %s", text)
		}
	}
}

func TestFailedNewServiceIsNotBeingRemoved(t *testing.T) {
	w := newWorld(t)
	w.push("  db:", "  migrate: {image: \"app:crash\"}\n  db:")
	d := w.Status().Deployments[0]
	if text := d.Reason + d.Services[1].Reason; d.Outcome.State != status.OutcomeFailed || strings.Contains(text, "being removed") {
		t.Errorf("the outcome is %s: %s", d.Outcome.State, text)
	}
}

func TestRouteToAJobIsAFault(t *testing.T) {
	w := newWorld(t)
	const job = "jobs: {report: {image: 'report:1', triggers: {schedule: ['0 3 * * *']}}}\n"
	w.accept("volumes: {data", job+"volumes: {data", "service: web", "service: report")
	w.runFor(time.Hour)
	d := w.Status().Deployments[0]
	if len(d.Faults) != 1 || d.Faults[0].Code != status.CodeNoEndpoint {
		t.Errorf("the deployment is %s, with the faults %+v", d.Health, d.Faults)
	}
}

func TestDeliberateAbsenceIsNoOutage(t *testing.T) {
	for name, reach := range map[string]func(*World){
		"scaled to 0": scaleToZero,
		"scaled up again": func(w *World) {
			scaleToZero(w)
			w.accept()
		},
		"a new route": func(w *World) { w.accept("service: web, port: 80", "service: db, port: 81") },
	} {
		w := newWorld(t)
		reach(w)
		if missing := diagnosis.AssessRoutes(w.Input()).Missing; len(missing) > 0 {
			t.Errorf("%s: %+v", name, missing)
		}
	}
}

// The first certificate of a domain is ordered during the rollout that adds the domain.
func TestNewDomainIsNoFault(t *testing.T) {
	w := newWorld(t)
	w.now = w.now.Add(time.Hour)
	w.accept(`tls: "off"`, "tls: auto", "db:1", "db:2")
	if faults := w.Status().Deployments[0].Faults; len(faults) > 0 {
		t.Errorf("faults = %+v", faults)
	}
}

func TestStoppedDaemonIsNotAFirewall(t *testing.T) {
	w := newWorld(t)
	w.apply(&cluster.UpdateNode{Node: node("n2", cluster.NodeDown)})
	w.now = w.now.Add(time.Hour)
	w.adjust = func(s *diagnosis.Soft) {
		last := s.FromLeader.Nodes["n2"]
		last.Stopping = true
		s.FromLeader.Nodes["n2"] = last
		mesh := s.FromLeader.Nodes["n1"].Mesh
		mesh.PeersAt = w.now.Unix()
		mesh.Peers = []edgestate.PeerStatus{{Node: "n2", MTU: 1420}}
	}
	st := w.Status()
	n := &st.Nodes[1]
	if p := st.NodeProblem(n); !n.Stopped || strings.Contains(n.Reason, "firewall") ||
		p.Steps[0].Command != "systemctl start jacod" {
		t.Errorf("the reason is %q, and the problem %+v", n.Reason, p)
	}
}
