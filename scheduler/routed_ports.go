package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A replica is healthy only while its routed ports accept connections. The owner of a shared network
// namespace is an exception during rollouts: its port may belong to a service that joins the
// namespace only after the owner is healthy. Its ports still decide whether the deployment is
// Healthy and whether the revision converges.

// A routed port may stay closed for portTimeout before it counts as a failure. If the container
// listens on another address or port, it has probably finished starting, and wrongPortTimeout applies.
const (
	portTimeout      = 5 * time.Minute
	wrongPortTimeout = time.Minute
)

// closedPort returns a routed port on which r refuses connections, or 0.
func (s *service) closedPort(r *cluster.Replica) uint16 { return s.accepted.ClosedPort(r) }

// uncheckedPort returns a routed port on which the node of r has not reported yet, or 0. Only a
// revision that has not converged waits for these reports.
func (s *service) uncheckedPort(r *cluster.Replica) uint16 {
	if s.converged {
		return 0
	}
	for _, port := range s.accepted.RoutedPorts(s.key.Service) {
		if !r.Ports.Open.Has(port) && !r.Ports.Closed.Has(port) {
			return port
		}
	}
	return 0
}

// portsOpen reports whether no routed port of r is closed or awaits its first check.
func (s *service) portsOpen(r *cluster.Replica) bool {
	return s.closedPort(r) == 0 && s.uncheckedPort(r) == 0
}

// portWait describes the routed port for which a running replica is waiting, or returns "".
func (s *service) portWait(r *cluster.Replica) string {
	if port := s.closedPort(r); port != 0 {
		return fmt.Sprintf("slot %d on node %s: %s", r.Slot, r.Node, r.Ports.Describe(port))
	}
	if port := s.uncheckedPort(r); port != 0 {
		return fmt.Sprintf("slot %d on node %s: routed port %d has not been checked yet", r.Slot, r.Node, port)
	}
	return ""
}

// portWaitSuffix describes the first routed port for which s is waiting, as a suffix that starts with
// "; ". It returns "" if there is none.
func (s *service) portWaitSuffix() string {
	for i := range s.slots {
		if r := s.slots[i].current; r != nil && r.Phase.Live() && !s.portsOpen(r) {
			return "; " + s.portWait(r)
		}
	}
	return ""
}

// portFailure returns a failure message if a routed port of r has been closed for too long, or else
// "". The time starts once r and all services that share its network namespace are otherwise healthy.
func (p *pass) portFailure(s *service, r *cluster.Replica) string {
	port := s.closedPort(r)
	if port == 0 || !r.Serving(s.specOf(r)) || !p.nodes.isReady(r.Node) {
		return ""
	}
	// A node that has just become Ready may not have reported the ports that opened in the meantime.
	since, timeout := latest(latest(r.PortsAt, r.HealthyAt), p.nodes.named(r.Node).since), portTimeout
	if r.Ports.Open != "" || r.Ports.Loopback != "" || r.Ports.Other != "" {
		timeout = wrongPortTimeout
	}
	timeout = max(timeout, startAllowance(s.spec), r.StartPeriod)
	for _, user := range p.services.networkUsers(s) {
		if user.triggered() || user.spec.Job || user.spec.Mode != desired.Global && user.spec.Replicas == 0 {
			continue
		}
		i := slices.IndexFunc(user.replicas, func(u *cluster.Replica) bool {
			return u.Node == r.Node && !u.Stop && u.SpecHash == user.spec.SpecHash && user.healthy(u)
		})
		if i < 0 {
			return "" // that service reports its own problem
		}
		since, timeout = latest(since, user.replicas[i].HealthyAt), max(timeout, startAllowance(user.spec), user.replicas[i].StartPeriod)
	}
	if p.out.waitUntil(p.in.deadline(since, timeout)) {
		return ""
	}
	return s.portWait(r)
}

// rolloutPortFailure is like portFailure, but returns "" for the owner of a shared network namespace.
func (p *pass) rolloutPortFailure(s *service, r *cluster.Replica) string {
	if s.sharesNetwork {
		return ""
	}
	return p.portFailure(s, r)
}

// startAllowance returns the time that the compose file gives a container to start.
func startAllowance(spec *desired.Service) time.Duration {
	if check := spec.Container.NodeCheck; check != nil {
		return max(spec.Update.Monitor, check.StartPeriod)
	}
	if check := spec.Container.Healthcheck; check != nil {
		return max(spec.Update.Monitor, check.StartPeriod)
	}
	return spec.Update.Monitor
}

// checkPorts handles the closed ports that do not fail a rollout, because the replica is not part of
// one. It marks the service as degraded, and rolls back a revision that caused the failure without
// replacing the replica.
func (p *pass) checkPorts(s *service) {
	for i := range s.slots {
		r := s.slots[i].current
		if r == nil {
			continue
		}
		why := p.portFailure(s, r)
		if why != "" && s.spec.Update.FailureAction == desired.Rollback && p.revisionClosedPort(s, r) {
			p.rollBack(s, why)
		}
		if port := s.closedPort(r); why == "" && s.converged && port != 0 && r.Ports.Dropped.Has(port) {
			why = s.portWait(r)
		}
		if why != "" {
			s.addReason(reasonPort, reason{code: cluster.ServicePortClosed, text: why})
		}
	}
}

// revisionClosedPort reports whether the changes since the last converged revision explain the closed
// port of r: either the port was not routed then, or a service in the network namespace of r has
// changed or left. An unrelated commit is not rolled back, because it may be the fix.
func (p *pass) revisionClosedPort(s *service, r *cluster.Replica) bool {
	i := slices.IndexFunc(p.in.Deployments, func(d cluster.DeploymentStatus) bool { return d.Name == s.key.Deployment })
	if s.converged || i < 0 {
		return false
	}
	good := p.accepted.Deployments[s.key.Deployment].LastConverged(p.in.Deployments[i])
	if good == nil {
		return false
	}
	if !slices.Contains(good.RoutedPorts(s.key.Service), s.closedPort(r)) {
		return true
	}
	shares := func(spec *desired.Service) bool { return spec.Container.Isolation.Network.Service() == s.key.Service }
	for i := range good.Desired.Services {
		was := &good.Desired.Services[i]
		if now := s.accepted.Desired.Service(was.Name); (shares(was) || s.sharesNetwork && was.Name == s.key.Service) &&
			(now == nil || now.SpecHash != was.SpecHash) {
			return true
		}
	}
	return false
}
