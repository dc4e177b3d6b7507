// Package outcomes holds the one table that lists each state of a release, and the answer that each reader of the status
// must give in that state. The package of each reader checks its column with Run.
package outcomes

import (
	"net/netip"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Result is the result of a command that waits for, or checks, a release.
type Result string

// The values of Result.
const (
	Succeeds Result = "succeeds"
	Waits    Result = "waits"
	Fails    Result = "fails"
)

// Want holds the answers of the readers.
type Want struct {
	Outcome status.OutcomeState
	Health  status.HealthAxis
	// Wait is the result of --wait --revision for the accepted revision.
	Wait    Result
	Receipt bool
	// Forge is the state of the revision's commit status, and Notice the kind of notification about the deployment. Each is
	// "" if the last report stays.
	Forge, Notice string

	// The fields below also depend on a later commit.

	// WaitHead is the result of --wait, and ExitCode that of --exit-code.
	WaitHead, ExitCode Result
	HasLaterCommit     bool
}

// HasFailed reports whether the restore command must treat the revision as a failed release.
func (w *Want) HasFailed() bool {
	return w.Outcome == status.OutcomeFailed || w.Outcome == status.OutcomePaused || w.Outcome == status.OutcomeWithdrawn
}

const (
	healthy     = status.HealthHealthy
	progressing = status.HealthProgressing
	degraded    = status.HealthDegraded
	deployed    = status.OutcomeDeployed
	rollingOut  = status.OutcomeRollingOut
)

var table = []struct {
	name          string
	reach         func(*World)
	outcome       status.OutcomeState
	health        status.HealthAxis
	wait, exit    Result
	receipt       bool
	forge, notice string
}{
	{"healthy", func(w *World) { w.push("web:1", "web:2") }, deployed, healthy, Succeeds, Succeeds, true, "success", "converged"},
	{"scaled to 0", scaleToZero, deployed, status.HealthSuspended, Succeeds, Succeeds, false, "success", "converged"},
	{"rolling out", func(w *World) { w.accept("web:1", "web:2") }, rollingOut, progressing, Waits, Fails, false, "pending", ""},
	{"an ingress node lags", lagBehind, rollingOut, healthy, Waits, Fails, false, "", ""},
	{"a new leader lacks a heartbeat", loseHeartbeat, rollingOut, healthy, Waits, Fails, false, "", ""},
	{"an ingress node is down", stopNode, deployed, healthy, Succeeds, Succeeds, true, "success", "converged"},
	{"some requests fail", failRequests(false), deployed, degraded, Succeeds, Fails, true, "failure", "degraded"},
	{"all requests fail", failRequests(true), deployed, degraded, Succeeds, Fails, false, "failure", "degraded"},
	{"all requests failed, and there is no leader", recordFault("web"), deployed, degraded, Succeeds, Fails, false, "failure", "degraded"},
	{"the node has had no leader for a while", loseLeader, deployed, degraded, Waits, Fails, false, "failure", ""},
	{"the ingress lacks its port", losePort, deployed, degraded, Waits, Fails, false, "failure", "degraded"},
	{"the ingress failed, and there is no leader", recordFault(""), deployed, degraded, Waits, Fails, false, "failure", "degraded"},
	{"the mesh is broken", breakMesh, deployed, degraded, Waits, Fails, false, "failure", "degraded"},
	{"the certificate is being ordered", awaitCertificate(0), deployed, progressing, Waits, Fails, false, "", ""},
	{"the certificate does not arrive", awaitCertificate(time.Hour), deployed, degraded, Succeeds, Fails, false, "failure", "degraded"},
	{"a proxy may terminate TLS", addProxy, deployed, healthy, Succeeds, Succeeds, true, "success", "converged"},
	{"failed", func(w *World) { w.push("web:1", "web:crash") }, status.OutcomeFailed, degraded, Fails, Fails, false, "failure", "degraded"},
	{"failed, and requests fail too", failTwice, status.OutcomeFailed, degraded, Fails, Fails, false, "failure", "degraded"},
	{"paused", pause, status.OutcomePaused, degraded, Fails, Fails, false, "failure", "degraded"},
	{"held for data", func(w *World) { w.push("data:", "files:") }, status.OutcomeHeld, degraded, Fails, Fails, false, "failure", "degraded"},
	{"withdrawn", (*World).withdraw, status.OutcomeWithdrawn, healthy, Fails, Fails, false, "failure", "degraded"},
}

func scaleToZero(w *World) { w.push("replicas: 1", "replicas: 0") }

func failTwice(w *World) {
	w.push("web:1", "web:crash")
	failRequests(true)(w)
}

func pause(w *World) {
	w.push(`web:1", deploy: {`, `web:crash", deploy: {update_config: {failure_action: pause}, `)
}

func lagBehind(w *World) {
	w.push("shop.example.com", "new.example.com")
	earlier := w.view.Claim - 1
	w.adjust = func(s *diagnosis.Soft) { s.FromLeader.Nodes["n2"].Traffic.Claim = earlier }
}

func loseHeartbeat(w *World) {
	w.adjust = func(s *diagnosis.Soft) { delete(s.FromLeader.Nodes, "n2") }
}

func stopNode(w *World) {
	w.apply(&cluster.UpdateNode{Node: node("n2", cluster.NodeDown)})
	loseHeartbeat(w)
}

func failRequests(all bool) func(*World) {
	return func(w *World) {
		fault := cluster.ServingFault{Code: traffic.CodeFailing, Reason: "600 of 600 requests failed", Unserved: all}
		summary := traffic.Summary{Deployment: Deployment, Service: "web", Outage: traffic.OutageOf(fault)}
		w.adjust = func(s *diagnosis.Soft) { s.FromLeader.Traffic = []traffic.Summary{summary} }
	}
}

// recordFault records a fault of a service's requests, or of the routes if the service is "". The leader then fails.
func recordFault(service string) func(*World) {
	return func(w *World) {
		fault := cluster.ServingFault{
			ServiceKey: cluster.ServiceKey{Deployment: Deployment, Service: service},
			Code:       status.CodeIngressNotReady, Reason: "clients get errors", Unserved: true, Revision: w.record().Converged,
		}
		w.apply(&cluster.RecordServing{Begun: []cluster.ServingFault{fault}})
		w.adjust = func(s *diagnosis.Soft) { s.Leader, s.FromLeader = "", nil }
	}
}

func loseLeader(w *World) {
	w.adjust = func(s *diagnosis.Soft) { *s = diagnosis.Soft{Node: s.Node, Leaderless: true} }
}

func losePort(w *World) {
	w.adjust = func(s *diagnosis.Soft) {
		s.FromLeader.Nodes["n2"].Mesh.Ingress = &edgestate.IngressStatus{Reason: "port 80 is in use"}
	}
}

func breakMesh(w *World) {
	w.now = w.now.Add(time.Hour) // the probes of a node that has just joined do not count
	w.adjust = func(s *diagnosis.Soft) {
		mesh := s.FromLeader.Nodes["n2"].Mesh
		mesh.PeersAt, mesh.Peers = w.now.Unix(), []edgestate.PeerStatus{{Node: "n1", Unreachable: true, Reason: edgestate.NoPackets}}
	}
}

func awaitCertificate(elapsed time.Duration) func(*World) {
	return func(w *World) {
		w.push(`tls: "off"`, "tls: auto")
		w.now = w.now.Add(elapsed)
	}
}

func addProxy(w *World) {
	awaitCertificate(time.Hour)(w)
	w.view.Cluster.Ingress = &desired.Ingress{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
}

// laterCommits lists what can follow the accepted revision, with the result of --wait for the branch head.
var laterCommits = []struct {
	name string
	push func(*World)
	wait Result
}{
	{name: "alone"},
	{"before an unapproved commit", func(w *World) {
		w.view.Pending = []signing.Pending{{Unit: Deployment, Revision: w.commit(), Need: 1, Eligible: []string{"alice"}, Reason: "0 of 1 approvals"}}
	}, Waits},
	{"before an invalid commit", func(w *World) {
		w.view.Deployments[Deployment].Invalid = &verified.Invalid{Revision: w.commit(), Reason: "compose.yaml:1: typo"}
	}, Fails},
}

// Run calls check for each state, alone and with a later commit that awaits approval or is invalid.
func Run(t *testing.T, check func(t *testing.T, w *World, want Want)) {
	t.Helper()
	for _, row := range table {
		for _, later := range laterCommits {
			t.Run(row.name+"/"+later.name, func(t *testing.T) {
				w := newWorld(t)
				row.reach(w)
				want := Want{
					Outcome: row.outcome, Health: row.health, Wait: row.wait, Receipt: row.receipt, Forge: row.forge, Notice: row.notice,
					WaitHead: row.wait, ExitCode: row.exit,
				}
				if row.outcome == status.OutcomeWithdrawn { // the rollback is what the branch and its tags ask for
					want.WaitHead = Succeeds
				}
				if later.push != nil {
					later.push(w)
					want.WaitHead, want.ExitCode, want.HasLaterCommit = later.wait, Fails, true
				}
				check(t, w, want)
			})
		}
	}
}
