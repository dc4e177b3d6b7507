package status

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
)

// IsHealthy reports whether the deployment serves its clients, or is not meant to run.
func (d *Deployment) IsHealthy() bool {
	return d.Health == HealthHealthy || d.Health == HealthSuspended
}

// IsFailing reports whether the deployment has a problem that is not expected to end without help.
func (d *Deployment) IsFailing() bool {
	hasRun := d.Target != "" && d.Revision == d.Target
	return d.Outcome.IsStuck() || d.Health == HealthDegraded || d.Health == HealthMissing && hasRun
}

// IsRolledOut reports whether the deployment's replicas and every live ingress node are in their desired state. Failing
// requests do not count, because any client can cause them (guarantee G3), and a certificate may wait for DNS on purpose.
func (d *Deployment) IsRolledOut() bool {
	return (d.IsHealthy() || d.FailingRequests) && len(d.Outcome.LaggingNodes) == 0
}

// EarnsReceipt reports whether the deployment is healthy enough for a receipt. Failing requests count only if none
// succeeds, so one good request overrules the clients that cause errors.
func (d *Deployment) EarnsReceipt() bool {
	return d.Health == HealthHealthy || d.FailingRequests && !d.Unserved
}

// setHealth is the only function that lowers the scheduler's assessment, which covers only the replicas. It adds the
// first fault between those replicas and their clients, and then the failing requests.
func setHealth(in Input, status *Status, faults routeFaults) {
	unserved, scaledToZero := missingEndpoints(in, status.Routes)
	requests := requestSummaries(in)
	for i := range status.Deployments {
		d := &status.Deployments[i]
		fault, hasFault := faults.failed[d.Name]
		switch {
		case d.Health == HealthDegraded && (in.Health[d.Name].Problem != nil || pausedRollout(d) != nil):
			d.addFallbackFault(fault.Message, requests[d.Name])
		case d.Health != HealthHealthy:
		case hasFault && fault.Code != CodeNoCertificate:
			d.degrade(fault.Code, fault.Message)
		case unserved[d.Name] != "":
			d.degrade(CodeNoEndpoint, unserved[d.Name])
		case in.Soft.Unchecked:
			d.degrade(CodeNoLeader, uncheckedReason(in))
		case hasFault:
			d.failRequests(fault.Code, certificateProblem(fault.Message), fault.Message, true)
		case faults.awaitedCertificates[d.Name] != "":
			d.Health = HealthProgressing
			d.addCause(CodeNoCertificate, faults.awaitedCertificates[d.Name])
		}
		d.addRequests(requests[d.Name], advisesHold(in))
		if d.Health == HealthHealthy {
			d.addCause(CodeNoEndpoint, scaledToZero[d.Name])
			d.addCause(CodeNoCertificate, faults.uncertainCertificates[d.Name])
		}
		d.Outcome.LaggingNodes = faults.lagging[d.Name]
	}
}

// addFallbackFault adds the faults of the revision that serves in place of a failed or held revision. The fault of its routes
// may be "".
func (d *Deployment) addFallbackFault(routes string, requests []traffic.Summary) {
	d.FallbackFault = routes
	for _, s := range requests {
		if s.Fault() != "" {
			d.FallbackFault = cluster.JoinReasons(d.FallbackFault, s.Service+": "+s.Fault())
		}
	}
	if d.FallbackFault != "" {
		d.Reason = joinLines("clients get errors: "+d.FallbackFault, strings.TrimPrefix(d.Reason, ServingPrefix))
	}
}

// uncheckedReason explains why the answering node cannot confirm its own replicas; see Soft.Unchecked.
func uncheckedReason(in Input) string {
	return fmt.Sprintf("node %s has had no leader since jacod started, and has not checked its containers", in.Soft.Node)
}

func (d *Deployment) degrade(code Code, reason string) {
	d.Health = HealthDegraded
	d.addCause(code, reason)
}

// failRequests degrades a deployment whose replicas and ingress nodes are in their desired state.
func (d *Deployment) failRequests(code Code, p Problem, reason string, isUnserved bool) {
	d.Health, d.FailingRequests = HealthDegraded, true
	d.Unserved = d.Unserved || isUnserved
	d.Problems = append(d.Problems, p)
	d.Code = cmp.Or(d.Code, code)
	lines := []string{d.Reason, reason}
	for _, step := range p.Steps {
		lines = append(lines, step.String())
	}
	d.Reason = joinLines(lines...)
}
