package agent

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// diff computes the actions and reports of one reconciliation pass. It reads only its argument. The
// loop calls it only when the state is current and the containers have been listed.
func diff(in *input) *plan {
	d, strays := newDiffer(in)
	assigned := slices.Clone(in.assigned)
	slices.SortFunc(assigned, func(a, b cluster.Replica) int { return cmp.Compare(a.ID, b.ID) })
	d.starting = slices.ContainsFunc(assigned, func(r cluster.Replica) bool {
		m := d.memory[r.ID]
		return m.busy == actStart && m.reached.phase == cluster.Starting
	})
	for _, r := range assigned {
		before := d.plan.size()
		if d.planReplica(r); d.plan.size() > before || !d.isSettled(r) {
			d.plan.unsettled[r.Deployment] = true
			d.addLocalReport(r)
		}
	}
	for _, c := range strays {
		d.planStrayRemoval(c)
	}
	d.planVolumePruning()
	d.planPreviewCleanup()
	d.planRestoreCleanup()
	d.planMeasurements()
	d.plan.volumes = d.inventory()
	d.cancelObsolete(assigned)
	return d.plan
}

// newDiffer returns a differ with an empty plan, and the containers that match no assignment.
func newDiffer(in *input) (d *differ, strays []*engine.Container) {
	d = &differ{
		input: in,
		plan: &plan{
			outcomes:    map[string]outcome{},
			waiting:     map[string]time.Time{},
			unsettled:   map[string]bool{},
			portTargets: map[string]portTarget{},
		},
		mesh:        in.networks.of(in.view),
		recorded:    in.recordsByName(),
		slotUnnamed: in.slotVolumes(),
	}
	d.own, strays = in.match()
	d.excess, d.illegitimate = d.excessAssignments()
	return d, strays
}

// differ holds the working state of one call to diff.
type differ struct {
	*input
	plan         *plan
	mesh         verified.Networks
	own          map[string]*engine.Container // by replica ID
	excess       map[string]bool              // new assignments beyond the declared count plus surge
	illegitimate map[string]bool              // excess assignments that an honest leader would not make
	// starting is true while the engine is starting any replica's container.
	starting bool
	// recorded holds this node's volume records by engine name.
	recorded map[string]*cluster.Volume
	// slotUnnamed holds the unnamed volumes of each replica slot by mount path.
	slotUnnamed map[slotKey]map[string]string
}

// match returns the container of each assignment by replica ID, and the containers that match no
// assignment. The replica, spec, deployment and service labels must all match. If several
// containers match, the container with the replica's name wins.
func (in *input) match() (own map[string]*engine.Container, strays []*engine.Container) {
	own = map[string]*engine.Container{}
	byID := make(map[string]cluster.Replica, len(in.assigned))
	for _, r := range in.assigned {
		byID[r.ID] = r
	}
	for _, id := range slices.Sorted(maps.Keys(in.containers)) {
		c := in.containers[id]
		r, ok := byID[c.Labels[engine.LabelReplica]]
		if !ok || c.Labels[engine.LabelSpec] != r.SpecHash || c.Labels[engine.LabelDeployment] != r.Deployment ||
			c.Labels[engine.LabelService] != r.Service {
			strays = append(strays, &c)
			continue
		}
		switch other := own[r.ID]; {
		case other == nil:
			own[r.ID] = &c
		case c.Name == engine.ContainerName(r) && other.Name != c.Name:
			own[r.ID] = &c
			strays = append(strays, other)
		default:
			strays = append(strays, &c)
		}
	}
	return own, strays
}

// runningRevision returns a deployment's newest revision, or the revision that a rollback runs in its place. The
// view must not be nil.
func (in *input) runningRevision(deployment string) *verified.Accepted {
	a := in.view.Deployments[deployment]
	isOwn := func(s cluster.DeploymentStatus) bool { return s.Name == deployment }
	if i := slices.IndexFunc(in.deployments, isOwn); i >= 0 && a.RunsEarlierRevision(in.deployments[i]) {
		return a.RollbackTarget(in.deployments[i])
	}
	return a
}

// planReplica plans the next step for one assignment.
func (d *differ) planReplica(r cluster.Replica) {
	m, c := d.memory[r.ID], d.own[r.ID]
	switch {
	case r.Phase.Final():
		if c != nil {
			d.planRemoval(r, c, "ended as "+string(r.Phase))
		}
	case m.outcome != nil:
		if !d.planResume(r, c) {
			d.report(r, d.outcomeReport(r, c, *m.outcome))
		}
	case r.Stop:
		d.planStop(r, c)
	case m.busy == actSaveExitLogs || m.busy == actRemove || m.busy == actRecheck:
		// Wait for the action's result.
	case m.busy == actStart:
		if at := m.reached.phase; m.failed == actStart && (at == "" || at == cluster.Preparing || phaseRank(at) <= phaseRank(r.Phase)) {
			d.reportLastFailure(r) // the retry has made no progress, and the state may not show the last failure yet
			return
		}
		d.report(r, cluster.ReplicaReport{
			ID: r.ID, Phase: m.reached.phase, ContainerID: m.reached.container, ImageDigest: m.digest,
			Reason: m.reached.reason, ReasonCode: m.reached.code,
		})
	case m.uninspected != "" && (c == nil || c.Status == engine.StatusCreated && m.failed == ""):
		// A start may have created or started a container. Wait for the pending inspection.
	case d.yieldsDisk(r, c):
		d.planDiskYield(r, c)
	case c == nil:
		d.planWithoutContainer(r)
	default:
		d.planWithContainer(r, c)
	}
}

// planStop handles a replica that the scheduler has asked to stop.
func (d *differ) planStop(r cluster.Replica, c *engine.Container) {
	m := d.memory[r.ID]
	reason, code := stopCause(r)
	switch {
	case m.busy == actStart, m.busy == actCheck, m.busy == actConnect, m.busy == actDrain && (c == nil || c.Status != engine.StatusRunning):
		d.plan.cancel = append(d.plan.cancel, r.ID)
		return // the cancellation is quick, and the next pass continues
	case c == nil && m.busy == "" && m.uninspected != "":
		return // a cancelled start may have left a container
	case c == nil && m.busy == "":
		d.setOutcome(r, c, m.stopOutcome(r, c, outcome{phase: cluster.Stopped, reason: reason, code: code, exitCode: m.events.exitCode}))
		return
	case c != nil:
		d.planRemoval(r, c, "stop requested")
		if m.failed == actRemove && (c.Status == engine.StatusCreated || c.Status == engine.StatusExited) {
			// The container is not running. The engine's failure to remove it must not block the
			// deployment.
			stopped := outcome{phase: cluster.Stopped, reason: "the container stopped, but could not be removed: " + m.lastError, exitCode: c.ExitCode}
			d.setOutcome(r, c, m.stopOutcome(r, c, stopped))
			return
		}
	}
	if d.view != nil && r.ReasonCode != cluster.ReplicaDiskFull { // stopOutcome needs the reason in the record
		d.report(r, cluster.ReplicaReport{ID: r.ID, Phase: cluster.Stopping, Reason: reason, ReasonCode: code})
	}
}

// planWithoutContainer handles an assignment that has no container.
func (d *differ) planWithoutContainer(r cluster.Replica) {
	if o, ok := d.timeoutOutcome(r); ok {
		d.setOutcome(r, nil, o)
		return
	}
	isUnseen := d.memory[r.ID].events.container == ""
	if r.Phase.Live() && isUnseen && r.CreatedAt.Before(d.recoveredAt) {
		d.setOutcome(r, nil, outcome{phase: cluster.Failed, reason: "the container was lost before the cluster was recovered",
			blameless: true})
		return
	}
	if r.Phase.Live() || !d.memory[r.ID].events.diedAt.IsZero() {
		d.setOutcome(r, nil, outcome{
			phase:  cluster.Failed,
			reason: "the container was removed manually",
			event:  cluster.EventDriftCorrected,
		})
		return
	}
	d.planStart(r, nil)
}

// planStart plans the start of a replica. c is a container that an earlier attempt created, or nil.
// If the last attempt failed, planStart also reports why.
func (d *differ) planStart(r cluster.Replica, c *engine.Container) {
	if !d.mayStart(r) {
		return
	}
	m := d.memory[r.ID]
	s, a := specOf(d.view, r)
	joins, missing := d.networkOwner(r, s)
	if missing != "" {
		d.report(r, cluster.ReplicaReport{ID: r.ID, Phase: cluster.Preparing, Reason: missing, ReasonCode: cluster.ReplicaSharedNetwork})
		return
	}
	if wait := d.exclusiveWait(r, s, a); wait != "" {
		d.report(r, cluster.ReplicaReport{ID: r.ID, Phase: cluster.Preparing, Reason: wait})
		return
	}
	verified, unnamed := d.verified[r.ID], d.slotUnnamed[replicaSlot(&r)]
	if cluster.IsExecService(r.Service) {
		if verified.command == nil {
			return // another action on the replica is in progress, so its tags were not checked
		}
		unnamed = d.borrowedUnnamed(r)
	}
	attachments := attachmentsOf(d.mesh, a.Desired, s)
	if d.needsRouteNetwork(&r) {
		attachments = append(attachments, routeAttachment(&r))
	}
	d.addAction(action{kind: actStart, key: r.ID, replica: r, service: s, accepted: a, container: c, retry: m.failed == actStart, joins: joins,
		attachments: attachments, view: d.view, records: d.recorded,
		unnamed: unnamed, verifiedRequest: verified})
	if m.failed == actStart {
		d.reportLastFailure(r)
	}
}

// reportLastFailure reports why the last attempt to start a replica failed, in the phase that the
// replica had reached.
func (d *differ) reportLastFailure(r cluster.Replica) {
	phase := cluster.Preparing
	if r.Phase == cluster.Starting {
		phase = cluster.Starting
	}
	d.report(r, cluster.ReplicaReport{ID: r.ID, Phase: phase, Reason: d.memory[r.ID].lastError, ReasonCode: d.memory[r.ID].lastCode})
}

// planWithContainer handles an assignment that has a container.
func (d *differ) planWithContainer(r cluster.Replica, c *engine.Container) {
	switch c.Status {
	case engine.StatusCreated:
		d.planStart(r, c)
	case engine.StatusExited:
		if o, ok := d.timeoutOutcome(r); ok && d.memory[r.ID].failed == actRemove { // planTimeout has stopped the container
			d.setOutcome(r, c, o)
			return
		}
		if known := c.EndedAt.Add(eventDelay); !d.memory[r.ID].events.dieReceived && d.now.Before(known) && !d.now.Before(c.EndedAt) {
			d.wakeAt(known)
			return
		}
		if known := d.memory[r.ID].events.diedAt.Add(engineShutdownTime); d.mayHaveStoppedWithEngine(r, c) &&
			d.now.Before(known) {
			d.wakeAt(known)
			return
		}
		d.addAction(action{kind: actSaveExitLogs, key: r.ID, replica: r, container: c})
	case engine.StatusPaused:
		if d.memory[r.ID].frozen {
			return
		}
		if what := d.drift(r, c); what != "" {
			d.setOutcome(r, c, outcome{phase: cluster.Failed, reason: what, event: cluster.EventDriftCorrected})
			return
		}
		// The container is paused, but no event showed a manual pause. A recheck pauses the
		// container briefly, and the agent or the engine may have stopped before unpausing it. Just
		// after a recheck, the engine may also still report a pause that has ended.
		if calm := d.memory[r.ID].ignorePauseUntil; d.now.Before(calm) {
			d.wakeAt(calm)
			return
		}
		d.addAction(action{kind: actRecheck, key: r.ID, replica: r, container: c, why: "found paused"})
	case engine.StatusRunning:
		if d.planTimeout(r, c) {
			return
		}
		if what := d.lostSharedNetwork(c); what != "" {
			d.setOutcome(r, c, outcome{phase: cluster.Failed, reason: what, blameless: true})
			return
		}
		if what := d.drift(r, c); what != "" {
			d.setOutcome(r, c, outcome{phase: cluster.Failed, reason: what, event: cluster.EventDriftCorrected})
			return
		}
		rep := d.runningReport(r, c)
		directory := d.directoryChecks[c.ID]
		if directory.amend(&rep, &r); directory.isPending || directory.isWatching {
			d.wakeAt(d.now.Add(directoryInterval))
		}
		rep.Ports = d.planPortChecks(r, c, rep.Addresses)
		becomesReady := directory.hasPassed && rep.NoHealthcheck && r.HealthyAt.IsZero()
		if becomesReady { // its phase may not change
			d.plan.reports = append(d.plan.reports, rep)
		} else if !d.awaitsFirstCheck(r, c) {
			d.report(r, rep)
		}
		d.planRecheck(r, c)
		d.planEarlyCheck(r, c)
		d.planConnect(r, c)
	case engine.StatusRemoving: // an event will report the removal
	}
}

// eventDelay is how long to wait for a container's die and signal events after an inspection shows
// that the container has exited. A busy engine responds to requests before it delivers events.
const eventDelay = 2 * time.Second

// engineShutdownTime is how long an engine without live-restore can take to stop all containers before it exits.
const engineShutdownTime = 15 * time.Second

// mayHaveStoppedWithEngine reports whether an exit looks like a manual stop, but can be a part of the engine's
// shutdown.
func (d *differ) mayHaveStoppedWithEngine(r cluster.Replica, c *engine.Container) bool {
	seen := d.memory[r.ID].events
	looksManual := seen.wasStopped(c.StopGrace) && !seen.fenced
	return d.exitsWithEngine && looksManual && !d.now.Before(seen.diedAt)
}

// recheckSlack is how overdue a healthcheck result may be before the agent makes the engine resume
// the healthcheck (a recheck). A recheck pauses the container briefly, and pauseSettleDelay is how
// long afterwards the engine may still report that pause.
const (
	recheckSlack     = time.Second
	pauseSettleDelay = 2 * time.Second
)

// planRecheck plans a recheck of a container whose healthcheck result is overdue, because the
// engine may have stopped running the healthcheck. See Engine.Recheck.
func (d *differ) planRecheck(r cluster.Replica, c *engine.Container) {
	suspect := d.memory[r.ID].healthDue
	if suspect.IsZero() || c.Health == engine.HealthNone || c.HealthDue.After(suspect) {
		return
	}
	if due := suspect.Add(recheckSlack); d.now.Before(due) {
		d.wakeAt(due)
		return
	}
	d.addAction(action{kind: actRecheck, key: r.ID, replica: r, container: c})
}

// secondCheckDelay is the time from a container's start to the second healthcheck that the agent
// runs itself. The delay doubles for each further check. The first check is immediate, because the
// engine needs about as long to launch a check as a small program needs to start listening.
const secondCheckDelay = 100 * time.Millisecond

// startPriorityWindow is how long after a container's start the agent postpones its own
// healthchecks while other containers are starting. Each check costs the engine a process, which
// would slow those starts.
const startPriorityWindow = time.Second

// planEarlyCheck plans an early run of a new container's healthcheck. The engine waits a full
// interval (30 s by default) before its first check, which would delay a rollout by that much per
// replica. As soon as the engine has its own result, the early result is ignored.
func (d *differ) planEarlyCheck(r cluster.Replica, c *engine.Container) {
	m := d.memory[r.ID]
	if c.Health != engine.HealthStarting || m.passed == c.ID {
		return
	}
	switch s, _ := specOf(d.view, r); {
	case nodeCheckOf(s) != nil:
		return // the port watcher checks the container
	case s.BehindTraefik():
		return // Traefik ignores the container until the engine has a result, so the old replica must keep serving
	}
	due := c.StartedAt
	if m.checks > 0 {
		due = due.Add(secondCheckDelay << (min(m.checks, maxChecks) - 1))
	}
	if latest := c.StartedAt.Add(startPriorityWindow); d.starting && due.Before(latest) {
		due = latest
	}
	switch {
	case !due.Before(c.HealthDue): // the engine will have its own result by then
	case d.now.Before(due):
		d.wakeAt(due)
	default:
		d.addAction(action{kind: actCheck, key: r.ID, container: c})
	}
}

// firstCheckWait is how long after a container's start the Running report waits for the first
// healthcheck.
const firstCheckWait = 500 * time.Millisecond

// awaitsFirstCheck reports whether to delay the Running report of a new container until its first
// healthcheck. If that check passes, the replica is reported as Healthy directly, which saves a
// raft log entry.
//
// There is no delay for a replica that can write data or must not run twice. If this node is lost,
// the scheduler needs to know whether such a replica had started.
func (d *differ) awaitsFirstCheck(r cluster.Replica, c *engine.Container) bool {
	latest := c.StartedAt.Add(firstCheckWait)
	if c.Health != engine.HealthStarting || d.memory[r.ID].checks > 0 || !d.now.Before(latest) || d.now.Before(c.StartedAt) {
		return false
	}
	s, _ := specOf(d.view, r)
	if s == nil || s.Restart.Condition != desired.RestartAny || slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Writable }) {
		return false
	}
	d.wakeAt(latest)
	return true
}

// maxChecks caps how often the delay between early healthchecks doubles, to prevent an overflow.
const maxChecks = 20

// drift describes a manual change to a running container, or returns "" if there is none.
func (d *differ) drift(r cluster.Replica, c *engine.Container) string {
	seen := d.memory[r.ID].events
	switch {
	case seen.drift != "":
		return seen.drift
	case c.Name != engine.ContainerName(r):
		return "the container was renamed manually to " + c.Name
	case !seen.diedAt.IsZero() && c.StartedAt.After(seen.diedAt):
		return "the container was restarted manually"
	}
	s, a := specOf(d.view, r)
	if s == nil {
		return "" // this node no longer knows the spec; the leader will stop the replica
	}
	// The engine lists a network mode, such as host or none, as a network of that name.
	want := map[string]bool{string(s.Container.Isolation.Network): true}
	for _, at := range attachmentsOf(d.mesh, a.Desired, s) {
		name := at.find(c.Networks)
		if name == "" {
			return "the container was manually disconnected from network " + at.network
		}
		want[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(c.Networks)) {
		if routes := routeAttachment(&r); !want[name] && !routes.matches(name) {
			return "the container was manually connected to network " + name
		}
	}
	return ""
}

// runningReport returns the report for a running container without drift.
func (d *differ) runningReport(r cluster.Replica, c *engine.Container) cluster.ReplicaReport {
	rep := cluster.ReplicaReport{
		ID:          r.ID,
		Phase:       cluster.Running,
		ContainerID: c.ID,
		ImageDigest: d.memory[r.ID].digest,
		StartedAt:   c.StartedAt,
		StartPeriod: c.StartPeriod,
		// Without a healthcheck, the replica never gets past Running.
		NoHealthcheck: c.Health == engine.HealthNone,
	}
	if rep.ImageDigest == "" && r.ImageDigest == "" {
		rep.ImageDigest = c.ImageID
	}
	s, a := specOf(d.view, r)
	switch c.Health {
	case engine.HealthNone:
	case engine.HealthStarting:
		if d.memory[r.ID].passed == c.ID {
			rep.Phase = cluster.Healthy
		}
		if nodeCheckOf(s) != nil && c.HealthOutput != "" {
			rep.Reason = "healthcheck has not passed yet: " + c.HealthOutput
		}
	case engine.HealthHealthy:
		rep.Phase = cluster.Healthy
	case engine.HealthUnhealthy:
		rep.Phase = cluster.Unhealthy
		rep.Reason, rep.ReasonCode = d.unhealthyReason(r, c, s)
	}
	rep.Check = d.checkState(r, c)
	first := ""
	if s != nil {
		attachments := attachmentsOf(d.mesh, a.Desired, s)
		rep.Addresses = addresses(append(attachments, routeAttachment(&r)), c.Networks)
		if len(attachments) > 0 {
			first = attachments[0].find(c.Networks)
		}
	} else if names := slices.Sorted(maps.Keys(c.Networks)); len(names) > 0 {
		first = names[0] // this node no longer knows the spec
	}
	if address := c.Networks[first]; address.IsValid() {
		rep.Address = address.String()
	}
	return rep
}

// planStrayRemoval plans the removal of a container that matches no assignment.
func (d *differ) planStrayRemoval(c *engine.Container) {
	key := cmp.Or(c.Labels[engine.LabelReplica], "container:"+c.ID)
	d.addAction(action{kind: actRemove, key: key, container: c, view: d.view, why: "no assignment"})
	d.plan.unsettled[c.Labels[engine.LabelDeployment]] = true
	if i := slices.IndexFunc(d.assigned, func(r cluster.Replica) bool { return r.ID == key }); i >= 0 {
		d.plan.unsettled[d.assigned[i].Deployment] = true // the removal uses this replica's memory
	}
}

// setOutcome records a replica's final outcome and reports it.
func (d *differ) setOutcome(r cluster.Replica, c *engine.Container, o outcome) {
	d.plan.outcomes[r.ID] = o
	if d.alone {
		d.wakeAt(d.now) // the next pass may resume the replica
		return
	}
	d.report(r, d.outcomeReport(r, c, o))
}

// outcomeReport returns the report of a final outcome.
func (d *differ) outcomeReport(r cluster.Replica, c *engine.Container, o outcome) cluster.ReplicaReport {
	rep := cluster.ReplicaReport{
		ID: r.ID, Phase: o.phase, Reason: o.reason, ReasonCode: o.code, ExitCode: o.exitCode,
		Drift: o.blameless || o.event == cluster.EventDriftCorrected, StartedAt: d.memory[r.ID].startedAt,
	}
	if rep.Drift && rep.ExitCode == 0 {
		rep.ExitCode = exitInterrupted
	}
	if c != nil {
		rep.ContainerID = c.ID
		rep.ImageDigest = d.memory[r.ID].digest
		rep.StartedAt = c.StartedAt
	}
	return rep
}

// report adds rep to the plan, unless the state already reflects it.
func (d *differ) report(r cluster.Replica, rep cluster.ReplicaReport) {
	if rep.Reason != "" && rep.ReasonCode == "" {
		rep.ReasonCode = cluster.ReplicaOther // readers parse the text of a reason that has no code
	}
	if rep.Phase != "" && changesRecord(r, rep) {
		d.plan.reports = append(d.plan.reports, rep)
	}
}

// addAction adds an action to the plan. It skips the action in these cases:
//   - This node has no verified desired state (view).
//   - Another action with the same key is in progress or already planned.
//   - The action failed before, and its retry is not due yet.
func (d *differ) addAction(a action) {
	m := d.memory[a.key]
	switch {
	case d.view == nil || m.busy != "":
	case slices.ContainsFunc(d.plan.actions, func(b action) bool { return a.key == b.key }):
		// Only one action per key may run. A later pass plans this action again.
	case m.failed == a.kind && d.now.Before(d.retryTime(m)):
		d.wakeAt(d.retryTime(m))
	default:
		d.plan.actions = append(d.plan.actions, a)
	}
}

// retryTime returns when a failed action may be retried. If the action was waiting for another
// container to release a volume, the retry is due earlier once that container has ended.
func (d *differ) retryTime(m memory) time.Time {
	if c, there := d.containers[m.writer]; m.writer != "" && (!there || c.Status.Ended()) && !d.settled.hasContainer(m.writer) {
		return m.retryAt.Add(handoverRetryDelay - writerRetryDelay)
	}
	return m.retryAt
}

func (d *differ) wakeAt(t time.Time) {
	d.plan.wakes++
	if d.plan.wake.IsZero() || t.Before(d.plan.wake) {
		d.plan.wake = t
	}
}
