package verified

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// PathHold describes an accepted revision that must not roll out, because a service would leave a host path with content
// and start on an empty path. The hold ends when the node reports content in the new path. Like a BackupHold, it is not
// stored: each reader computes it from its own View and the replicated state.
type PathHold struct {
	Revision signing.Hash
	// Running is the earlier revision that the deployment runs meanwhile. It is nil if no earlier revision may start.
	Running *Accepted
	// Empty and Unchecked list the switches whose new path has no content, or awaits its node's check.
	Empty, Unchecked []PathSwitch
}

// PathState is the part of the shared state that PathHolds reads.
type PathState struct {
	Format    uint32
	Era       cluster.Era
	Statuses  []cluster.DeploymentStatus
	Services  []cluster.Service
	HostPaths []cluster.HostPath
}

// PathHolds returns the deployments whose revision waits for content in a host path. Call it on a result of InForce.
func (v *View) PathHolds(s PathState) map[string]*PathHold {
	finder, holds := newSwitchFinder(v, s.Statuses, s.HostPaths), map[string]*PathHold{}
	for _, name := range finder.open {
		a := v.Deployments[name]
		hold := &PathHold{Revision: a.Revision}
		for _, change := range finder.switchesOf(a) {
			h := finder.record(change.Node, change.Path)
			// Nodes that cannot read FormatRelease5 report a path that is in use elsewhere only if its content changes.
			checked := h.Checked(s.Era) && (h.Claim >= change.Claim || s.Format < cluster.FormatRelease5 && change.Path == change.From.Path)
			switch {
			case s.predatesRecovery(a, change): // the scheduler makes the service wait, because the old path may be outdated
			case !checked && change.Node != "":
				hold.Unchecked = append(hold.Unchecked, change)
			case !h.Content.HasContent():
				hold.Empty = append(hold.Empty, change)
			}
		}
		if len(hold.Empty)+len(hold.Unchecked) > 0 {
			hold.Running, holds[name] = s.runningRevision(a, finder), hold
		}
	}
	return holds
}

// runningRevision returns the revision that runs in place of the held revision a, or nil. It skips the revisions that
// have a switch themselves, because a change of placement does not show in the services' spec hashes.
func (s *PathState) runningRevision(a *Accepted, finder *switchFinder) *Accepted {
	state, deployed := HoldState{Statuses: s.Statuses}, deployedSpecs(s.Services)
	running := state.runningRevision(a, deployed)
	for running != nil && len(finder.switchesOf(running)) > 0 {
		running = state.runningRevision(running, deployed)
	}
	if running == nil || running.NoReturn != "" {
		running = a.RollsBackTo
	}
	for later := a; later != nil && running != nil && later.Revision != running.Revision; later = later.Previous {
		if later.Desired != nil && slices.ContainsFunc(finder.switchesOf(later), func(c PathSwitch) bool { return s.predatesRecovery(later, c) }) {
			return nil
		}
	}
	return running
}

// predatesRecovery reports whether a switch of revision a may have happened in the part of the log that a recovery lost.
func (s *PathState) predatesRecovery(a *Accepted, change PathSwitch) bool {
	return s.Era.Recovered && a.PathDates.Before(change.Path, NamedNode(a.Desired, a.Desired.Service(change.Service)), s.Era.Since)
}

// WithoutPathHolds returns a view in which each held revision is replaced by the revision that runs meanwhile, if any.
func (v *View) WithoutPathHolds(holds map[string]*PathHold) *View {
	if len(holds) == 0 {
		return v
	}
	out := *v
	out.Deployments = maps.Clone(v.Deployments)
	for name, hold := range holds {
		if hold.Running != nil {
			out.Deployments[name] = hold.Running
		}
	}
	return &out
}

// MayHold reports whether ScheduledView depends on more of the state than the deployments' statuses.
func (v *View) MayHold(s *cluster.Snapshot) bool {
	for name, a := range v.Deployments {
		if status, _ := s.DeploymentStatus(name); a.Desired == nil || status.Converged == a.Revision || a.RolledBack(status) {
			continue
		}
		for i := range a.Desired.Services {
			if len(a.Desired.HostPaths(&a.Desired.Services[i], &v.Cluster)) > 0 {
				return true
			}
		}
	}
	return v.BacksUpBeforeUpdate()
}

// Holds reports whether a service is the cause of the hold.
func (h *PathHold) Holds(service string) bool {
	return slices.ContainsFunc(slices.Concat(h.Empty, h.Unchecked), func(s PathSwitch) bool { return s.Service == service })
}

// Verdict explains the hold, and lists its remedies.
func (h *PathHold) Verdict() Verdict {
	s := slices.Concat(h.Empty, h.Unchecked)[0]
	data := fmt.Sprintf("its data is in %s on node %s", s.From.Path, s.From.Node)
	undo := Remedy{Purpose: "to keep the data where it is, undo the change of the service's path or node"}
	switch {
	case len(h.Empty) == 0:
		return Verdict{
			Code: WouldStartEmpty, Problem: fmt.Sprintf("service %s waits for node %s to check host path %s", s.Service, s.Node, s.Path),
			Remedies: []Remedy{{Purpose: "if that node is down, bring it back or name another node"}},
		}
	case s.Node == "":
		return Verdict{
			Code: WouldStartEmpty, Problem: fmt.Sprintf("service %s could start on an empty host path %s, but %s, which its placement excludes", s.Service, s.Path, data),
			Remedies: []Remedy{undo, {Purpose: "to move the service, name its new node with `node.hostname == NODE` in deploy.placement.constraints"}},
		}
	}
	return Verdict{
		Code: WouldStartEmpty, Problem: fmt.Sprintf("service %s would start on the empty host path %s on node %s, but %s", s.Service, s.Path, s.Node, data),
		Remedies: []Remedy{
			undo,
			{Purpose: "to move the data, stop the service with `replicas: 0`, " + cluster.CopyAdvice(s.Path, s.Node) + ", and restore replicas"},
			{Purpose: fmt.Sprintf("to start empty, create any file in %s on node %s", s.Path, s.Node), HidesWrites: true},
		},
	}
}
