package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// reportRollbacks updates the health of each deployment whose newest revision was rolled back. The reason
// has one line for the cause, one for the revision that runs, and one for each exception and remedy.
func (rs *rollbacks) reportRollbacks(byName map[string]*DeploymentHealth) {
	for _, d := range rs.in.Deployments {
		a, h := rs.accepted.Deployments[d.Name], byName[d.Name]
		state := a.State(d)
		if state == verified.Current {
			continue
		}
		back, parts := a.RollbackTarget(d), rs.describeRollback(a, d)
		switch verdict := a.RollbackVerdict(d); {
		case state == verified.Held && a.HasRequestedRollback(d):
			parts = append(parts, fmt.Sprintf("The requested rollback of revision %s stays in force until a later revision starts. "+
				"The withdrawn changes then return, unless you have undone them.", d.RolledBack.Short()))
		case state != verified.Withdrawn, verdict == verified.IsWithdrawn:
		case verdict == verified.AwaitsPerson:
			parts = append(parts, fmt.Sprintf("Revision %s is not deployed, because no person has signed its images or settings since the rollback.", a.Revision.Short()))
		case verdict == verified.PredatesRollback:
			parts = append(parts, fmt.Sprintf("Revision %s is not deployed, because its change was signed before the rollback.", a.Revision.Short()))
		default:
			parts = append(parts, fmt.Sprintf("Revision %s is not deployed, because it would bring the withdrawn change back.", a.Revision.Short()))
		}
		running := "Running now: revision " + back.Revision.Short() + changedImages(a.Desired, back.Desired)
		p := &status.Problem{
			Summary: fmt.Sprintf("revision %s is held", a.Revision.Short()), Details: parts,
			Running: running + ", " + cluster.JoinReasons(string(h.State), h.Reason),
		}
		p.Blocked = state == verified.Held && d.Hold.NeedsCommit == ""
		if state != verified.Held { // otherwise the failure has the remedies
			p.Summary = fmt.Sprintf("revision %s was rolled back to %s", d.RolledBack.Short(), back.Revision.Short())
			p.Steps = append(diagnosis.RevertSteps(rs.accepted, a, d), rs.retryAdvice(a, d)...)
		}
		if state == verified.Failed && hasAllReplicas(h) {
			p.Summary = status.ServingPrefix + p.Summary
		}
		lines := append([]string{p.Summary + ": " + parts[0], p.Running}, parts[1:]...)
		for _, step := range p.Steps {
			lines = append(lines, step.String())
		}
		if h.State == status.HealthHealthy { // the deployment may still be Degraded, for example if its requests fail
			p.Running = cluster.JoinReasons(running, "all services have their replicas", h.Reason)
		}
		h.Reason, h.Problem = strings.Join(lines, "\n"), p
		switch state {
		case verified.Withdrawn:
			h.Code = status.CodeRolledBackOnRequest
		case verified.Held:
			h.State, h.Code = status.HealthDegraded, status.CodeDataHeld
		default:
			h.State, h.Code = status.HealthDegraded, status.CodeRolledBack
		}
	}
}

// hasAllReplicas reports whether each service of a deployment has its healthy replicas. Failed replicas may still be stopping.
func hasAllReplicas(h *DeploymentHealth) bool {
	lacksReplicas := func(s ServiceHealth) bool { return s.Healthy < s.Desired || s.Updated < s.Desired }
	return !slices.ContainsFunc(h.Services, lacksReplicas)
}

// changedImages lists the images of the services that a rollback returns to another image, as a suffix.
func changedImages(from, back *desired.Deployment) string {
	var images []string
	for i := range back.Services {
		s := &back.Services[i]
		if newer := from.Service(s.Name); newer != nil && newer.Container.Image != s.Container.Image {
			images = append(images, s.Name+": "+desired.ShortImage(s.Container.Image))
		}
	}
	if len(images) == 0 {
		return ""
	}
	return " (" + cluster.ListNames(images) + ")"
}

// recordRollbackEvent records an event for the rollback of the given revision. The parameter change
// is empty for the first event. When the event is repeated, it describes the difference from the
// previous event.
func (rs *rollbacks) recordRollbackEvent(a *verified.Accepted, d cluster.DeploymentStatus, change string) {
	message := fmt.Sprintf("revision %s of %s was rolled back to %s: %s",
		a.Revision.Short(), rs.accepted.DisplayName(a.Name), a.LastConverged(d).Revision.Short(), strings.Join(rs.describeRollback(a, d), "; "))
	if change != "" {
		message += "; " + change
	}
	rs.out.event(cluster.EventRolledBack, a, message)
}

// describeRollback describes why the given revision failed, and then lists the changes that the
// rollback does not undo.
func (rs *rollbacks) describeRollback(a *verified.Accepted, d cluster.DeploymentStatus) []string {
	parts := []string{a.StateReason(d)}
	if d.Downgrade.Failure != "" {
		parts = append(parts, "the old image did not start on the present data, so the downgrade was undone: "+
			d.Downgrade.Failure)
	}
	kept := a.RollbackTarget(d).Kept
	for _, name := range slices.Sorted(maps.Keys(kept)) {
		why := "its previous version cannot run together with another service that is not rolled back"
		if i := slices.IndexFunc(d.Kept, func(k cluster.KeptService) bool { return k.Service == name }); i >= 0 {
			why = "it has already run healthy on a new image or volume"
			if !d.Kept[i].Starting.IsZero() {
				why = "it is starting on a new image or volume, and rolls back only if that fails"
			}
		}
		parts = append(parts, fmt.Sprintf("%s is not rolled back and stays at %s: %s", name, kept[name].Short(), why))
	}
	for _, s := range rs.services.of(a.Name) {
		var last *cluster.Replica
		for _, r := range s.replicas {
			if rs.isUnconvergedRun(r) {
				last = laterReplica(last, r)
			}
		}
		switch {
		case last == nil:
		case active(last) && !last.Stop:
			parts = append(parts, waitingForRun(last, true))
		default:
			parts = append(parts, fmt.Sprintf("the migration %s of revision %s has run, and its changes are not undone (see jaco status jobs); "+
				"to undo them, restore the backup from before the update (see jaco status backups)",
				s.key.Service, last.Revision.Short()))
		}
	}
	return parts
}

// keptChange describes how the set of services that are exempt from a rollback has changed, or
// returns "".
func keptChange(before, after *verified.Accepted) string {
	var changes []string
	for _, name := range slices.Sorted(maps.Keys(before.Kept)) {
		if after.RevisionOf(name) != before.Kept[name] {
			changes = append(changes, fmt.Sprintf("%s no longer stays at revision %s", name, before.Kept[name].Short()))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.Kept)) {
		if _, was := before.Kept[name]; !was {
			changes = append(changes, fmt.Sprintf("%s had already started when the rollback began", name))
		}
	}
	return strings.Join(changes, "; ")
}
