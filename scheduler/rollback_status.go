package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// heldReasons returns the status text of each deployment whose newest revision was rolled back.
func (rs *rollbacks) heldReasons() map[string]string {
	reasons := map[string]string{}
	for _, d := range rs.in.Deployments {
		if a := rs.accepted.Deployments[d.Name]; a.RolledBack(d) {
			reasons[d.Name] = fmt.Sprintf("revision %s was rolled back to %s: %s; %s",
				a.Revision.Short(), a.LastConverged(d).Revision.Short(), rs.describeRollback(a, d), rs.retryAdvice(a, d))
		}
	}
	return reasons
}

// recordRollbackEvent records an event for the rollback of the given revision. The parameter change
// is empty for the first event. When the event is repeated, it describes the difference from the
// previous event.
func (rs *rollbacks) recordRollbackEvent(a *verified.Accepted, d cluster.DeploymentStatus, change string) {
	message := fmt.Sprintf("revision %s of %s was rolled back to %s: %s",
		a.Revision.Short(), a.Name, a.LastConverged(d).Revision.Short(), rs.describeRollback(a, d))
	if change != "" {
		message += "; " + change
	}
	rs.out.event(cluster.EventRolledBack, a, message)
}

// describeRollback describes why the given revision failed, and then lists the changes that the
// rollback does not undo.
func (rs *rollbacks) describeRollback(a *verified.Accepted, d cluster.DeploymentStatus) string {
	parts := []string{d.Failure}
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
			parts = append(parts, fmt.Sprintf("the migration %s of revision %s has run, and its changes are not undone (see jaco status jobs)",
				s.key.Service, last.Revision.Short()))
		}
	}
	return strings.Join(parts, "; ")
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
