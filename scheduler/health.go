package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// DeploymentHealth describes how well a deployment matches its desired state.
type DeploymentHealth struct {
	Deployment string
	State      status.HealthAxis
	// Reason explains State. It is empty if the deployment is healthy.
	Reason   string
	Code     status.Code
	Services []ServiceHealth // sorted by name; includes services that are still being removed
	// Problem is set if the newest revision is rolled back, or held for a host path.
	Problem *status.Problem
}

// ServiceHealth describes how well a service matches its desired state.
type ServiceHealth struct {
	Service string
	State   status.HealthAxis
	Reason  string
	Code    status.Code
	// Desired is the desired number of replicas. A global service has one per eligible node.
	Desired int
	// Running, Healthy and Updated are numbers of slots, not containers.
	//   - Running: slots with a running replica.
	//   - Healthy: slots with a healthy replica.
	//   - Updated: slots with a running replica of the current spec.
	//
	// A slot whose job has completed counts in all three.
	Running, Healthy, Updated int
}

// Health returns the health of every deployment that is in the view or is still being removed,
// sorted by name. It uses the same state and rules as Compute, so the status never contradicts the
// scheduler. It returns nil if the view is nil.
//
// A deployment is:
//
//   - Degraded if its newest revision failed and was rolled back, a rollout is paused, or a replica has
//     failed, keeps crashing, is unhealthy, cannot be placed or is on a node with an outage (cluster.Node.Outage);
//   - Missing if none of its replicas is running or starting;
//   - Suspended if it has no desired replicas and no triggered job, or is a free preview environment;
//   - Progressing while it approaches its desired state without intervention.
func Health(in Input) []DeploymentHealth {
	if in.View == nil {
		return nil
	}
	in.readOnly = true
	p := newPass(in)
	byName := map[string]*DeploymentHealth{}
	for name := range p.accepted.Deployments {
		byName[name] = &DeploymentHealth{Deployment: name}
	}
	for _, s := range p.services.schedulingOrder() {
		if s.spec != nil && !s.runsCommands() {
			p.chooseSlots(s)
		}
	}
	for _, s := range p.services.all {
		if s.runsCommands() {
			continue
		}
		d := byName[s.key.Deployment]
		if d == nil {
			d = &DeploymentHealth{Deployment: s.key.Deployment}
			byName[s.key.Deployment] = d
		}
		d.Services = append(d.Services, p.serviceHealth(s))
	}
	for name, d := range byName {
		d.State, d.Code, d.Reason = combineHealth(d.Services)
		if d.State == status.HealthSuspended && slices.ContainsFunc(p.services.of(name), (*service).triggered) {
			d.State = status.HealthHealthy
		}
		if len(d.Services) == 0 && p.accepted.IsPreview(name) {
			d.State, d.Code, d.Reason = status.HealthSuspended, "", ""
		}
		p.waits.report(d, p.services)
	}
	p.rollbacks.reportRollbacks(byName)
	all := make([]DeploymentHealth, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, *byName[name])
	}
	return all
}

// combineHealth derives a deployment's state and reason from the worst state of its services. If
// only some services are Missing, the deployment is Progressing. It is Degraded instead if a
// Missing service has a persistent fault.
func combineHealth(services []ServiceHealth) (status.HealthAxis, status.Code, string) {
	count := map[status.HealthAxis]int{}
	first := map[status.HealthAxis]*ServiceHealth{} // the first service in each state that has a reason
	var stuck *ServiceHealth
	for i := range services {
		s := &services[i]
		count[s.State]++
		if s.State == status.HealthMissing && IsFault(cluster.ServiceReason(s.Code)) && stuck == nil {
			stuck = s
		}
		if first[s.State] == nil && s.Reason != "" {
			first[s.State] = s
		}
	}
	because := func(state status.HealthAxis, s *ServiceHealth) (status.HealthAxis, status.Code, string) {
		if s == nil {
			return state, "", ""
		}
		return state, s.Code, s.Service + ": " + s.Reason
	}
	switch {
	case len(services) == 0:
		return status.HealthMissing, status.CodeOther, "the deployment has no services"
	case count[status.HealthDegraded] > 0:
		return because(status.HealthDegraded, first[status.HealthDegraded])
	case count[status.HealthMissing] == len(services)-count[status.HealthSuspended] && count[status.HealthMissing] > 0:
		return because(status.HealthMissing, first[status.HealthMissing])
	case stuck != nil:
		return because(status.HealthDegraded, stuck)
	case count[status.HealthProgressing] > 0:
		return because(status.HealthProgressing, first[status.HealthProgressing])
	case count[status.HealthMissing] > 0:
		return because(status.HealthProgressing, first[status.HealthMissing])
	case count[status.HealthSuspended] == len(services):
		return status.HealthSuspended, "", ""
	}
	return status.HealthHealthy, "", ""
}

// noValidRevision is the reason of a service whose deployment has never compiled.
const noValidRevision = "the deployment has no valid revision; fix its files and push again"

func (p *pass) serviceHealth(s *service) ServiceHealth {
	h := ServiceHealth{Service: s.key.Service, Desired: len(s.slots)}
	if s.spec == nil {
		h.State, h.Code, h.Reason = status.HealthProgressing, status.CodeRemoving, "the service is being removed"
		for _, r := range s.replicas {
			if why := p.migrations.migrationWait(r); why != "" {
				h.Reason += ": " + why
				break
			}
		}
		if _, isBlamed := p.rollbacks.blamed[s.key]; isBlamed && !slices.ContainsFunc(s.replicas, p.remains) { // only its log is kept
			h.State, h.Code, h.Reason = status.HealthSuspended, "", ""
		}
		if s.untouchable {
			h.State, h.Code, h.Reason = status.HealthMissing, status.CodeInvalid, noValidRevision
		}
		return h
	}
	if s.triggered() {
		h.Desired, h.State = 0, status.HealthSuspended
		if IsFault(s.rec.Code()) {
			h.State, h.Code, h.Reason = status.HealthDegraded, status.ServiceCode(&s.rec), s.rec.Reason
		}
		return h
	}
	whole := p.countSlots(s, &h)
	silence := s.silenceReason(p.nodes, p.now)
	switch code, trouble := p.degradedReason(s); {
	case trouble != "" && h.Running == 0 && s.lostToOutage():
		h.State, h.Code, h.Reason = status.HealthMissing, code, trouble
	case trouble != "":
		h.State, h.Code, h.Reason = status.HealthDegraded, code, trouble
	case silence != "":
		h.State, h.Code, h.Reason = status.HealthProgressing, status.CodeNodeSilent, silence
	case h.Desired == 0 && whole:
		h.State = status.HealthSuspended
	case whole && s.rec.Rollout.SpecHash == s.spec.SpecHash, s.move != nil && h.Healthy == h.Desired:
		h.State = status.HealthHealthy
	case len(s.replicas) == 0 && s.rec.Reason == "":
		h.State, h.Code, h.Reason = status.HealthMissing, status.CodeInProgress, "no replica has been created yet"
	default:
		code, progress := s.describeProgress(h)
		h.State, h.Code, h.Reason = status.HealthProgressing, code, progress+s.portWaitSuffix()
	}
	return h
}

// countSlots fills in the slot counts of h, and reports whether the service is in its desired state.
func (p *pass) countSlots(s *service, h *ServiceHealth) bool {
	for i := range s.slots {
		sl := &s.slots[i]
		done := s.completed(sl)
		running, healthy := done, done
		for _, r := range sl.replicas {
			if !r.Stop && !p.nodes.hasOutage(r.Node) {
				running = running || r.Phase.Live()
				healthy = healthy || s.healthy(r) && s.closedPort(r) == 0
			}
		}
		if running {
			h.Running++
		}
		if healthy {
			h.Healthy++
		}
		if done || sl.current != nil && sl.current.Phase.Live() && !p.nodes.hasOutage(sl.current.Node) {
			h.Updated++
		}
	}
	return p.inDesiredState(s)
}

// degradedReason returns why the service is degraded, or "" if it is not.
func (p *pass) degradedReason(s *service) (status.Code, string) {
	if ro := &s.rec.Rollout; ro.State == cluster.RolloutPaused && ro.SpecHash == s.spec.SpecHash && ro.Revision == s.revisionOf(s.spec) {
		return status.CodeRolloutPaused, "rollout paused: " + s.rec.Rollout.Reason + p.actions.resumeAdvice(s)
	}
	switch recorded := (reason{code: s.rec.Code(), text: s.rec.Reason}); {
	case recorded.code == cluster.ServiceCrashLoop && s.rec.Rollout.SpecHash != s.spec.SpecHash:
		// The record is about the previous spec, and the next plan clears it.
	case IsFault(recorded.code):
		return status.Code(recorded.code), recorded.text
	case recorded.code == cluster.ServiceVolumeMoving:
		return "", ""
	}
	p.addWaitReasons(s)
	if r := s.topReason(); r.text != "" && r.code != cluster.ServiceAwaitingNode {
		return status.Code(r.code), r.text
	}
	for i := range s.slots {
		sl := &s.slots[i]
		for _, r := range []*cluster.Replica{sl.current, sl.old} {
			if r != nil && r.Phase == cluster.Unhealthy {
				return cmp.Or(status.ReplicaCode(r), status.CodeUnhealthy), fmt.Sprintf("slot %d on node %s is unhealthy%s%s", sl.number, r.Node, causeSuffix(r), p.healer.advice(s, sl, r))
			}
		}
		if r := sl.last; sl.current == nil && r != nil && !r.Stop && r.Phase != cluster.Lost && r.SpecHash == s.spec.SpecHash && !s.completed(sl) {
			return cmp.Or(status.ReplicaCode(r), status.CodeExited), fmt.Sprintf("slot %d on node %s failed%s", sl.number, r.Node, causeSuffix(r))
		}
	}
	return s.outageReason(p.nodes)
}

// lostToOutage reports whether the service lacks replicas because nodes or volumes are unavailable.
// Such a service is Missing if none of its replicas runs.
func (s *service) lostToOutage() bool {
	return awaitsNode(s.rec.Code()) || slices.ContainsFunc(s.slots, func(sl slot) bool {
		return sl.waits || sl.current == nil && sl.old == nil && sl.last != nil && sl.last.Phase == cluster.Lost
	})
}

// describeProgress describes the progress of a service that is Progressing.
func (s *service) describeProgress(h ServiceHealth) (status.Code, string) {
	if s.rec.Reason != "" {
		return status.ServiceCode(&s.rec), s.rec.Reason
	}
	if s.move != nil {
		return status.CodeMoving, s.move.String()
	}
	text := fmt.Sprintf("%d of %d healthy", h.Healthy, h.Desired)
	if s.spec.Job {
		text = fmt.Sprintf("%d of %d complete", s.countCompleted(), h.Desired)
	}
	if s.rec.Rollout.State == cluster.RolloutProgressing {
		switch {
		case s.canary.period > 0 && h.Updated > 0:
			text = fmt.Sprintf("%d of %d updated; %s", h.Updated, h.Desired, s.canary.progress())
		case slices.ContainsFunc(s.slots, func(sl slot) bool { return sl.old != nil }):
			text = fmt.Sprintf("%d of %d updated, %s", h.Updated, h.Desired, text)
		case h.Healthy == h.Desired && monitorPeriod(s.spec, cluster.HasHealthcheck(s.spec)) > 0 && !s.spec.Job:
			text += fmt.Sprintf(", monitoring for %s", s.spec.Update.Monitor)
		}
	}
	for i := range s.slots {
		r := s.slots[i].current
		isStarting := r != nil && (!r.Phase.Live() || r.Phase == cluster.Running)
		if isStarting && r.Reason != "" {
			return status.ReplicaCode(r), fmt.Sprintf("%s; slot %d on node %s is %s: %s", text, r.Slot, r.Node, r.Phase, r.Reason)
		}
	}
	if h.Healthy == h.Desired { // the counts would not show what the service is waiting for
		if i := slices.IndexFunc(s.replicas, func(r *cluster.Replica) bool { return r.Stop && active(r) }); i >= 0 {
			return status.CodeInProgress, fmt.Sprintf("%s; a replica of slot %d on node %s is being stopped", text, s.replicas[i].Slot, s.replicas[i].Node)
		}
	}
	return status.CodeInProgress, text
}

// daemonRestartTimeout is how long the replicas of a node count as healthy after its jacod has
// stopped. A restart takes less time. Afterwards the last reports are too old to rely on.
const daemonRestartTimeout = 20 * time.Second

// outageReason describes a slot whose replica is on a node with an outage, or returns "".
func (s *service) outageReason(nodes *nodeSet) (status.Code, string) {
	for _, r := range s.replicas {
		if r.Phase.Live() && !r.Stop && nodes.hasOutage(r.Node) {
			n := nodes.named(r.Node).record
			return status.OutageCode(n), fmt.Sprintf("slot %d is not known to be running, because %s", r.Slot, n.Outage())
		}
	}
	return "", ""
}

// silenceReason describes a slot whose replica may have stopped unnoticed, because its node has
// stopped reporting. It returns "" if there is no such slot.
func (s *service) silenceReason(nodes *nodeSet, now time.Time) string {
	for _, r := range s.replicas {
		switch n := nodes.named(r.Node); {
		case n == nil || !r.Phase.Live() || r.Stop:
		case n.state == cluster.NodeSuspect:
			return fmt.Sprintf("slot %d gets no traffic, because node %s is %s", r.Slot, n.name, n.state)
		case n.record.Cause == cluster.NodeStopping && now.Sub(n.since) > daemonRestartTimeout:
			return fmt.Sprintf("slot %d is not known to be running, because jacod on node %s is stopped", r.Slot, n.name)
		}
	}
	return ""
}
