package diagnosis

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// outage describes a service whose clients are not served.
type outage struct {
	fault      status.Fault
	problem    status.Problem
	isUnserved bool // no request succeeds
}

// outageFinder describes the outages that the leader has found.
type outageFinder struct {
	snapshot  *cluster.Snapshot
	view      *verified.View // may be nil
	routes    []status.Route
	summaries map[string][]traffic.Summary // by deployment
	now       time.Time
	hold      bool // an advised rollback has --hold
}

// find returns the outages of a deployment, which needs its services and rollbacks.
func (f *outageFinder) find(d *status.Deployment) (outages []outage) {
	for _, s := range f.summaries[d.Name] {
		if s.Outage == nil || s.Outage.Code == traffic.CodeNoEndpoint && !f.lacksEndpoint(d.Name, s.Service) {
			continue // the leader notices the return of a replica a few seconds later
		}
		outages = append(outages, f.describe(d, s.Service, s.Outage))
	}
	return outages
}

func (f *outageFinder) lacksEndpoint(deployment, service string) bool {
	return slices.ContainsFunc(f.routes, func(r status.Route) bool {
		return r.Deployment == deployment && r.Service == service && r.Endpoints == 0
	})
}

func (f *outageFinder) describe(d *status.Deployment, service string, o *traffic.Outage) outage {
	fault := status.Fault{
		FaultID: status.FaultID{Kind: status.FaultOutage, Object: service},
		Code:    status.CodeFailingRequests,
		Reason:  o.Reason,
		Partial: o.IsPartial(),
		Step: status.Step{Text: "To read the logs",
			Command: "jaco status logs " + d.DisplayName() + "/" + service + " --since 10m"},
	}
	if o.Code == traffic.CodeNoEndpoint {
		fault.Code = status.CodeNoEndpoint
	}
	node := f.failedNode(d)
	if node != "" {
		fault.Step = nodeStep(node)
	}
	steps := []status.Step{fault.Step}
	if o.Hangs && node == "" {
		fault.Step = status.Step{Text: "To restart the service",
			Command: verified.ReviewCommand(d.DisplayName()+"/"+service, signing.ActionRestart)}
		steps = append(steps, fault.Step)
	}
	release := f.releaseBefore(d.Name, o.Began, o.ServedAt)
	isStarting := o.Code == traffic.CodeNoEndpoint && f.isStarting(d, service)
	if node != "" || isStarting && d.Revision == d.Target { // the release has served, and something else has stopped it
		release = nil
	}
	if release != nil && f.isRolledBack(d.Name) && !runsReplicaOf(d, release) {
		release = nil
	}
	if database := failedDatabase(d, service, release); database != "" {
		fault.Reason += "; service " + database + " has no healthy replica"
		release = nil
	}
	if full := f.nodeWithFullDisk(d); full != "" {
		fault.Reason += "; the disk of node " + full + " is full, or nearly full"
	}
	if release != nil {
		fault.Reason += "; this began after release " + release.Revision.Short()
		fault.Release = release.Revision.String()
	}
	switch failed := findFailedReturn(f.snapshot, f.view, d); {
	case failed != nil && slices.Contains(failed.services, service):
		fault.Reason += "; neither the new nor the old image runs"
		steps = append(steps, failed.step)
	case isStarting && node == "":
		fault.Reason += "; a new replica is still starting"
	case slices.Contains(d.KeptServices, service):
		steps = append(steps, f.downgradeOfKept(d, service))
	case release != nil && !f.isRolledBack(d.Name):
		steps = append(steps, rollbackFrom(d, service, release, f.hold))
	}
	if last := steps[len(steps)-1]; last.Command != "" {
		fault.Step = last
	} else {
		fault.Step.Text = last.Text + "\n" + fault.Step.Text
	}
	problem := status.Problem{Summary: "requests to " + service + " are failing", Details: []string{fault.Reason},
		Steps: steps}
	fault.Reason = service + ": " + fault.Reason
	return outage{fault: fault, problem: problem, isUnserved: o.Unserved}
}

// runsReplicaOf reports whether a replica of a release has not ended yet.
func runsReplicaOf(d *status.Deployment, release *verified.Accepted) bool {
	runs := func(r status.Replica) bool { return r.Revision == release.Revision.String() && !r.Phase.Final() }
	return slices.ContainsFunc(d.Services, func(s status.Service) bool { return slices.ContainsFunc(s.Replicas, runs) })
}

// failedNode returns a node that has failed with a replica of the deployment, or "".
func (f *outageFinder) failedNode(d *status.Deployment) string {
	return f.findNode(d, func(n cluster.Node) bool { return !n.TakesTraffic() })
}

// nodeWithFullDisk returns a node that has a replica of the deployment, and little or no disk space. It returns "" if
// there is no such node.
func (f *outageFinder) nodeWithFullDisk(d *status.Deployment) string {
	return f.findNode(d, func(n cluster.Node) bool {
		return n.Cause == cluster.NodeDiskFull || n.Cause == cluster.NodeDiskLow
	})
}

func (f *outageFinder) findNode(d *status.Deployment, matches func(cluster.Node) bool) string {
	for i := range d.Services {
		for _, r := range d.Services[i].Replicas {
			if n, known := f.snapshot.Node(r.Node); known && matches(n) {
				return r.Node
			}
		}
	}
	return ""
}

// failedDatabase returns another service with data that has no healthy replica although the release has not changed
// it, or "". A rollback would not repair it. The release may be nil.
func failedDatabase(d *status.Deployment, service string, release *verified.Accepted) string {
	if release == nil {
		return ""
	}
	for _, s := range d.Services {
		was := release.Previous.Desired.Service(s.Name)
		is := release.Desired.Service(s.Name)
		isUnchanged := was != nil && is != nil && was.SpecHash == is.SpecHash
		if !isUnchanged || s.Name == service || is.Job {
			continue
		}
		hasData := len(verified.DataMounts(release.Desired, is)) > 0
		if hasData && s.Healthy == 0 && s.Desired > 0 {
			return s.Name
		}
	}
	return ""
}

// startTime is how long after its creation a replica that has not failed counts as starting.
const startTime = 5 * time.Minute

// isStarting reports whether a service has a new replica that may yet become ready. A rollback would then only
// interrupt it.
func (f *outageFinder) isStarting(d *status.Deployment, service string) bool {
	record, _ := f.snapshot.Service(d.Name, service)
	isNew := func(r cluster.Replica) bool {
		mayServe := !r.Phase.Final() && !r.Stop && r.Phase != cluster.Unhealthy
		return r.Service == service && mayServe && f.now.Sub(r.CreatedAt) < startTime
	}
	return record.Code() != cluster.ServiceCrashLoop && slices.ContainsFunc(f.snapshot.ReplicasOf(d.Name), isNew)
}

func (f *outageFinder) isRolledBack(deployment string) bool {
	recorded, _ := f.snapshot.DeploymentStatus(deployment)
	return f.view.Deployments[deployment].RunsEarlierRevision(recorded)
}

// releaseBefore returns the release shortly after which a fault began, or nil. The last requests before the fault
// arrived at servedAt. A revision that runs the same as its predecessor is no release, and neither is a held revision,
// or the first. No release is returned after a repair, because the advice would undo that repair.
func (f *outageFinder) releaseBefore(deployment string, began, servedAt time.Time) *verified.Accepted {
	if f.view == nil {
		return nil
	}
	recorded, _ := f.snapshot.DeploymentStatus(deployment)
	for a := f.view.Deployments[deployment]; a != nil && a.Previous != nil; a = a.Previous {
		claim, _ := f.snapshot.Claim(a.Claim)
		isCompiled := a.Desired != nil && a.Previous.Desired != nil
		if isCompiled && isRepair(a, recorded) {
			return nil
		}
		hasStarted := !claim.Time.After(began) && a.State(recorded) != verified.Held
		if !isCompiled || !hasStarted || verified.RunsTheSame(a.Previous.Desired, a.Desired) {
			continue
		}
		releasedAt := claim.Time
		if a.Revision == recorded.Converged {
			releasedAt = recorded.ConvergedAt
		}
		if servedAt.Sub(releasedAt) > traffic.ReleasePeriod { // on a quiet site, the first request can come much later
			return nil
		}
		return a
	}
	return nil
}

// isRepair reports whether revision a restores a volume, or reverts a revision that has failed or was withdrawn.
func isRepair(a *verified.Accepted, recorded cluster.DeploymentStatus) bool {
	if len(verified.RestoredVolumes(a.Previous.Desired, a.Desired)) > 0 {
		return true
	}
	if a.Previous.Revision == recorded.Converged || slices.Contains(recorded.Releases, a.Previous.Revision) {
		return false
	}
	for earlier := a.Previous; earlier != nil && earlier.Desired != nil; earlier = earlier.Previous {
		if verified.RunsTheSame(earlier.Desired, a.Desired) {
			return earlier != a.Previous
		}
	}
	return false
}

// downgradeOfKept returns the step for a failing service that the rollback in force has left on its new image.
func (f *outageFinder) downgradeOfKept(d *status.Deployment, service string) status.Step {
	recorded, _ := f.snapshot.DeploymentStatus(d.Name)
	if recorded.Downgrade.Failure != "" {
		return status.Step{Text: "The old image of " + service + " cannot use the present data. " +
			"Deploy a fixed image, or restore a backup."}
	}
	if step, found := rollbackStep(d, service, recorded.Converged, f.hold); found {
		return step
	}
	return revertStep(service)
}

// rollbackFrom returns the step that undoes a release for a service.
func rollbackFrom(d *status.Deployment, service string, bad *verified.Accepted, hold bool) status.Step {
	previous := bad.Previous.Revision
	isNewest := bad.Revision.String() == d.Revision || bad.Revision.String() == d.Target
	widest := d.Rollback.WithDowngrade(service)
	if _, found := widest.Release(previous.String()); !found && isNewest && widest.HasRevision() {
		previous, _ = signing.ParseHash(widest.Revision) // it comes from the view
	}
	if step, found := rollbackStep(d, service, previous, hold); found {
		return step
	}
	if _, found := widest.Release(previous.String()); found {
		return revertStep(service)
	}
	return status.Step{Text: "A rollback cannot return to " + previous.Short() + "; " + verified.RevertAdvice}
}

// rollbackStep returns the step that returns a service to a release, if a tag can do that. It prefers a tag without
// --downgrade.
func rollbackStep(d *status.Deployment, service string, to signing.Hash, hold bool) (_ status.Step, found bool) {
	for _, rollback := range []*status.Rollback{d.Rollback, d.Rollback.WithDowngrade(service)} {
		release, found := rollback.Release(to.String())
		if !found || slices.Contains(release.Kept, service) {
			continue
		}
		options := release.Options(hold)
		command := verified.RollbackToCommand(d.DisplayName(), to, options)
		if release.Revision == rollback.Revision {
			command = verified.RollbackCommand(d.DisplayName(), options)
		}
		return rollback.Step("To roll back", release.Revision, command), true
	}
	return status.Step{}, false
}

// revertStep returns the advice for a failing service that a rollback leaves on its new version.
func revertStep(service string) status.Step {
	return status.Step{Text: "A rollback leaves " + service + " on its new version, " +
		"because the old version may be unable to read its data. " +
		"To undo that change, revert its commit, and read `jaco status plan` before you push."}
}

// missingReplicas returns the services whose routes have lost their last ready replica. If unhealthy replicas still get
// the requests, their responses decide whether there is an outage.
func missingReplicas(in Input) map[cluster.ServiceKey]traffic.MissingReplica {
	missing := map[cluster.ServiceKey]traffic.MissingReplica{}
	if in.View == nil {
		return missing
	}
	routes := map[cluster.ServiceKey][]string{}
	for _, r := range edgestate.Routes(in.Snapshot, in.View, in.Soft.Node) {
		if r.Route.RedirectTo() != "" || slices.ContainsFunc(r.Backends, edgestate.Backend.TakesTraffic) {
			continue
		}
		key := cluster.ServiceKey{Deployment: r.Deployment, Service: r.Route.Service}
		recorded, _ := in.Snapshot.DeploymentStatus(r.Deployment)
		a := in.View.Deployments[r.Deployment]
		if !traffic.ExpectsReplica(a, &recorded, r.Route.Service) || !hasRoute(a.Find(recorded.Converged), &r) {
			continue
		}
		effect := "clients get errors"
		if r.Route.Listen != 0 {
			effect = "clients cannot connect"
		}
		routes[key] = append(routes[key], r.Route.Key())
		cause := missingEndpointReason(in.Snapshot, in.View, &r)
		missing[key] = traffic.MissingReplica{
			Reason:    effect + " from " + cluster.ListNames(routes[key]) + ", because " + cause,
			IsPlanned: r.Replacing,
		}
	}
	return missing
}

// hasRoute reports whether a revision has a route to the same service. An unknown revision counts as having it.
func hasRoute(a *verified.Accepted, r *edgestate.Route) bool {
	return a == nil || slices.ContainsFunc(a.Desired.Routes, func(other desired.Route) bool {
		return other.Key() == r.Route.Key() && other.Service == r.Route.Service
	})
}
