package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// loop is the reconciliation loop. It owns the observed state of the engine and the per-replica
// memory. It runs in one goroutine, and other goroutines send it messages through the inbox.
type loop struct {
	*Agent
	reports *reporter
	inspect *inspector
	ports   *portWatcher

	observed        bool   // the containers have been listed, and the engine is reachable
	wasLost         bool   // the engine was reported as unreachable
	staleReason     string // set if the state is older than the containers; see newerContainer
	pressure        diskPressure
	info            engine.Info
	containers      map[string]*observation // change it only with setContainer, except in a listing
	gone            map[string]time.Time    // removal times of containers since the last listing, by ID
	endedByShutdown map[string]bool         // IDs of containers that ended in an engine or machine shutdown
	// endedBeforeStart is the size of endedByShutdown at the first listing, until auditBoot has reported it.
	endedBeforeStart int
	volumes          map[string]engine.Volume
	checked          map[string]checkResult // the port watcher's results, by container ID
	disk             volumeMemory
	prefetches       prefetcher
	lastConverged    convergedClaims
	networks         declaredNetworks
	statuses         statusCache
	memory           map[string]memory // change it only with update
	settled          settledSet
	health           healthHistory
	hostNames        *hostNameKeeper
	directories      *directoryGuard
	cancels          map[string]context.CancelFunc
	events           []cluster.Event // audit events to send with the next reports
	blamed           map[string]bool // replica and reason pairs already passed to Misbehaviour
}

func (l *loop) reset() {
	l.containers = map[string]*observation{}
	l.gone = map[string]time.Time{}
	l.endedByShutdown = map[string]bool{}
	for _, id := range l.stoppedAtShutdown {
		l.endedByShutdown[id] = true
	}
	l.volumes = map[string]engine.Volume{}
	l.disk = newVolumeMemory()
	l.prefetches = prefetcher{wanted: map[images.Key]*prefetch{}}
	l.lastConverged, l.statuses = convergedClaims{}, statusCache{}
	l.memory = map[string]memory{}
	l.health, l.hostNames = healthHistory{}, newHostNameKeeper(l.HostNames, l.Log)
	l.directories = newDirectoryGuard(&l.Deps)
	l.blamed = map[string]bool{}
	l.cancels = map[string]context.CancelFunc{}
}

// run processes messages and runs a reconciliation pass after every change, until ctx ends.
func (l *loop) run(ctx context.Context) error {
	defer l.exec.wait()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	ready := l.Ready
	for {
		state, views := l.State.Changed(), l.Views.Changed()
		isolation := l.Isolation.Changed()
		for _, m := range l.in.drain() {
			l.receive(m)
		}
		var wake <-chan time.Time
		if l.observed && (ready == nil || l.Isolation.Alone()) {
			pass := l.reconcile
			if ready != nil {
				pass = l.reconcileStale
			}
			if at := pass(ctx); !at.IsZero() {
				timer.Reset(time.Until(at))
				wake = timer.C
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-views:
		case <-l.in.ready:
		case <-wake:
		case <-ready:
			ready = nil
		case <-isolation:
		}
	}
}

// reconcile computes one plan and executes it. It returns the time at which the next pass is due
// even without a change, or zero if no timer is needed.
func (l *loop) reconcile(ctx context.Context) time.Time {
	now := time.Now()
	in, snapshot := l.gatherInput(now)
	if in.clean() {
		l.clean.Store(in.index)
	}
	l.exec.images.Observe(images.Observation{View: in.view, Statuses: in.deployments, Containers: in.containers, RunsSuccessfully: in.runsSuccessfully})
	l.updatePrefetches(ctx, in)
	l.missed.dropRecorded(in)
	p := diff(in)
	assigned := make(map[string]bool, len(in.assigned))
	for _, r := range in.assigned {
		assigned[r.ID] = true
	}
	l.forget(in, assigned, p.waiting)
	l.execute(ctx, in, p)
	l.auditBoot()
	l.reports.setPending(now, p.reports, p.volumes, assigned, l.events)
	l.events = nil
	l.settled.add(snapshot, in, p)
	return p.wake
}

// reconcileStale is like reconcile, for a node that has had no leader since jacod started. It sends no reports.
func (l *loop) reconcileStale(ctx context.Context) time.Time {
	in, _ := l.gatherInput(time.Now())
	p := diffStale(in)
	l.execute(ctx, in, p)
	return p.wake
}

// execute carries out the parts of a plan that need no leader.
func (l *loop) execute(ctx context.Context, in *input, p *plan) {
	for _, r := range in.assigned {
		if o, ok := p.outcomes[r.ID]; ok {
			l.recordOutcome(r, o)
		}
	}
	l.local.Store(new(p.local))
	if in.alone {
		l.RouteLocally(p.local)
	} else {
		l.RouteLocally(nil)
	}
	l.ports.setTargets(ctx, p.portTargets, l.settled.hasContainer)
	for _, key := range p.cancel {
		l.cancels[key]()
	}
	l.hostNames.observe(in)
	l.exec.bridges.update(slices.Collect(maps.Values(l.containers)), func(replica string) bool { return l.memory[replica].busy == actStart })
	for _, a := range p.actions {
		if a.kind == actStart {
			a.hostname = l.hostNames.choose(in, &a)
		}
		if a.resumes {
			l.update(a.key, func(m *memory) {
				if m.events = (eventSummary{}); !m.resumed.began {
					m.resumed.began, m.resumed.attempts = true, a.replica.Attempt
				}
			})
		}
		l.Log.Debug("starting an action", append(a.logAttrs(), "why", a.why)...)
		l.update(a.key, func(m *memory) { m.busy, m.reached = a.kind, progress{} })
		l.cancels[a.key] = l.exec.begin(ctx, a)
	}
}

// gatherInput gathers the input of one reconciliation pass. It reads the view (the verified desired
// state) before the cluster state, so that the cluster state is at least as new and contains every
// claim that the view has verified.
func (l *loop) gatherInput(now time.Time) (*input, Snapshot) {
	l.disk.sizes.measureAfterLastWriter(l.containers, now)
	in := &input{
		cluster:       l.cfg.Cluster,
		node:          l.cfg.Node,
		now:           now,
		rejectAfter:   l.cfg.RejectAfter,
		view:          l.Views.View(),
		networks:      &l.networks,
		volumes:       l.volumes,
		sizes:         l.disk.sizes.bytes,
		isEmpty:       l.disk.sizes.isEmpty,
		measureAt:     l.disk.sizes.due,
		isDiskLow:     l.pressure.reason != "",
		unnamed:       l.disk.unnamed,
		lastConverged: l.lastConverged,
		imageKey:      l.exec.images.Key,
		checked:       l.checked,
		health:        l.health,
		alone:         l.Isolation.Alone(),
	}
	snapshot := l.State.Read()
	in.index = snapshot.Index()
	in.deployments = l.statuses.read(snapshot)
	in.records, in.inventoryComplete = l.disk.recordsIn(snapshot, l.cfg.Node), snapshot.HasInventory(l.cfg.Node)
	in.exitsWithEngine = !l.info.LiveRestore
	if era := snapshot.Meta().Era(); era.Recovered {
		in.recoveredAt = era.Since
	}
	in.arriving = snapshot.MovesTo(l.cfg.Node)
	l.addUnsettled(in, snapshot)
	in.relabelChangedChecks()
	in.addNodeHealth()
	l.health.observe(in)
	in.directoryChecks = l.directories.observe(in)
	in.covered = covered(snapshot, in.assigned)
	l.trackAnonymousVolumes(in.containers)
	l.setStaleReason(newerContainer(snapshot, in.containers))
	if l.staleReason != "" {
		in.view = nil // without a verified desired state, diff plans no actions
	}
	if in.view == nil {
		return in, snapshot
	}
	in.isRemoved = in.view.Removes(in.node, snapshot.Nodes())
	if l.statuses.view != in.view {
		l.lastConverged.update(in.view, in.deployments, func(s cluster.DeploymentStatus) bool { return l.isRequested(snapshot, in.view, s) })
		l.statuses.setView(in.view)
	}
	if l.statuses.anyRolledBack {
		in.retries = in.view.WaitingRetries(snapshot.TagRequests(), now)
	}
	in.nextClaim = nextClaimIndex(snapshot, in.view.Claim)
	looked := map[string]bool{}
	own, _ := in.match()
	in.refused = l.refusedRuns(snapshot, in, own)
	l.verifyActions(snapshot, in, own)
	for _, r := range in.assigned {
		if r.Phase.Final() || r.Stop || own[r.ID] != nil || l.memory[r.ID].outcome != nil || looked[r.Deployment] {
			continue
		}
		looked[r.Deployment] = true
		in.peers = append(in.peers, snapshot.ReplicasOf(r.Deployment)...)
	}
	return in, snapshot
}

// addUnsettled adds the assignments, containers and memory to an input, except for those of settled
// deployments.
func (l *loop) addUnsettled(in *input, snapshot Snapshot) {
	assigned := snapshot.Assignments(l.cfg.Node)
	l.settled.compare(snapshot, in.view, assigned)
	in.settled, in.containers, in.memory = l.settled, map[string]engine.Container{}, map[string]memory{}
	for _, r := range assigned {
		if !l.settled.hasReplica(r.ID) {
			in.assigned = append(in.assigned, *r)
		}
	}
	for id, c := range l.containers {
		if !l.settled.hasContainer(id) {
			in.containers[id] = c.Container
		}
	}
	for key := range l.memory {
		if !l.settled.hasReplica(key) {
			in.memory[key] = l.memory[key]
		}
	}
}

// recordOutcome stores a replica's final outcome and queues its audit event. A misbehaviour event
// is sent only once per replica and reason.
func (l *loop) recordOutcome(r cluster.Replica, o outcome) {
	l.update(r.ID, func(m *memory) { m.outcome, m.resumed.endedAt = &o, time.Now() })
	phase := string(o.phase)
	if o.succeeded {
		phase = "Completed" // the log has no such phase, and stores the exit code instead
	}
	l.Log.Info("replica ended", "replica", r.ID, "deployment", r.Deployment, "service", r.Service, "phase", phase, "reason", o.reason)
	if o.phase == cluster.Failed {
		wait.Wake(l.checkDisk) // a full disk is a common cause, which the alarm should name
	}
	if cluster.IsExecService(r.Service) {
		l.auditCommand(r, o)
	}
	if o.event == "" {
		return
	}
	event := cluster.Event{
		Type: o.event, Node: l.cfg.Node, Deployment: r.Deployment, Service: r.Service,
		Replica: r.ID, Revision: r.Revision, Message: o.reason,
	}
	if o.event == cluster.EventDriftCorrected { // the reasons for rejections already name the service
		event.Message = serviceName(r) + ": " + o.reason
	}
	if o.event != cluster.EventLeaderMisbehaviour {
		l.events = append(l.events, event)
		return
	}
	key := r.ID + " " + o.reason
	if l.blamed[key] {
		return // the leader deleted the assignment and created it again
	}
	if len(l.blamed) >= maxBlamed {
		clear(l.blamed)
	}
	l.blamed[key] = true
	l.Misbehaviour(event)
}

// maxBlamed limits the size of loop.blamed.
const maxBlamed = 1024

// forget drops the entries of l.memory that no longer have an assignment, a container, a volume or
// a running action. It deletes the files of replicas that are gone. It also stores how long each
// excess assignment has been waiting.
func (l *loop) forget(in *input, assigned map[string]bool, waiting map[string]time.Time) {
	present := map[string]bool{}
	for id := range in.containers {
		present[in.containers[id].Labels[engine.LabelReplica]] = true
		present["container:"+id] = true
	}
	for key, m := range in.memory {
		name, isVolume := strings.CutPrefix(key, "volume:")
		if _, exists := l.volumes[name]; m.busy == "" && !assigned[key] && !present[key] && (!isVolume || !exists) {
			delete(l.memory, key)
		} else if _, waits := waiting[key]; !waits && !m.waitingSince.IsZero() {
			l.update(key, func(m *memory) { m.waitingSince = time.Time{} })
		}
	}
	for key, since := range waiting {
		l.update(key, func(m *memory) { m.waitingSince = since })
	}
	// A replica without a container needs no files, because its next start writes them again.
	needed := func(replica string) bool {
		return l.settled.isActive(replica) || present[replica] || l.memory[replica].busy != "" || l.data.UsesContainer(replica)
	}
	if err := l.exec.secrets.sweep(needed); err != nil {
		l.Log.Error("cannot delete the decrypted secrets of removed replicas", "error", err)
	}
	if err := l.exec.files.sweep(needed); err != nil {
		l.Log.Error("cannot delete the mounted files of removed replicas", "error", err)
	}
	if err := l.exec.lines.sweep(func(replica string) bool {
		return l.settled.hasReplica(replica) || assigned[replica] || l.memory[replica].busy != ""
	}); err != nil {
		l.Log.Error("cannot delete the last log lines of removed replicas", "error", err)
	}
}

// update changes the memory of an action key.
func (l *loop) update(key string, f func(*memory)) {
	m := l.memory[key]
	f(&m)
	l.memory[key] = m
	l.settled.memoryChanged(key)
}

// receive handles one message.
func (l *loop) receive(m message) {
	switch m := m.(type) {
	case engineListed:
		l.onListed(m)
	case engineLost:
		l.onEngineLost(m.err)
	case engineEvent:
		l.onEvent(m.event)
	case inspected:
		l.onInspected(m)
	case startProgress:
		l.update(m.key, func(mem *memory) {
			mem.reached = m.progress
			if m.afterCutover && mem.lastCode == cluster.ReplicaCutover {
				mem.lastError, mem.lastCode = "starting after the cutover", "" // an empty reason would keep the recorded one
			}
			if m.digest != "" {
				mem.digest = m.digest
			}
		})
	case actionResult:
		l.onActionResult(m)
	case portsChecked:
		l.settled.portsChanged(l.checked, m.results)
		l.checked = m.results
	case prefetchResult:
		m.image.recordResult(m.err)
		if errors.Is(m.err, engine.ErrNoSpace) {
			wait.Wake(l.checkDisk)
		}
	case imagesCompared:
		m.comparison.result = &m.result
	case diskPressure:
		l.settled.clear() // see planDiskYield
		if l.pressure = m; l.observed {
			l.reports.nodeState(l.nodeStatus())
		}
	case replicaFenced:
		l.update(m.replica, func(mem *memory) { mem.events.fenced = true })
	case frozenChanged:
		l.update(m.replica, func(mem *memory) {
			mem.frozen = m.frozen
			if !m.frozen { // the engine may still report the pause for a moment
				mem.ignorePauseUntil = time.Now().Add(pauseSettleDelay)
			}
		})
	case volumesListed:
		l.onVolumes(m.volumes, m.at)
	case volumesMade:
		for _, v := range m.volumes {
			l.volumes[v.Name], l.disk.made[v.Name] = v, m.at
		}
	}
}

// onActionResult handles the result of an action.
func (l *loop) onActionResult(d actionResult) {
	delete(l.cancels, d.action.key)
	switch {
	case errors.Is(d.err, engine.ErrNoSpace):
		wait.Wake(l.checkDisk)
	case errors.Is(d.err, context.DeadlineExceeded):
		wait.Wake(l.checkEngine)
	}
	if d.action.kind == actRemoveVolume && d.err == nil {
		l.onVolumePruned(d.action.volume)
	}
	if d.container != nil {
		l.onInspected(inspected{id: d.container.ID, at: d.at, container: d.container})
	}
	if d.gone != "" {
		l.markRemoved(d.gone, d.at)
	}
	if d.touched != "" {
		l.inspect.request(d.touched)
	}
	if d.action.kind == actMeasure {
		l.onMeasured(d.action.volume.DockerName, d.size, d.isEmpty, d.took)
	}
	m := l.memory[d.action.key]
	// Inspect the container again if an event arrived after the action's last inspection. The
	// container may have appeared after its start was cancelled, or exited after it was seen
	// running. Skip d.touched, whose inspection was requested above.
	if looked := !d.at.IsZero(); (looked || d.action.kind == actStart) && m.events.missedAt.After(d.at) && m.events.container != d.touched {
		l.inspect.request(m.events.container)
	}
	m.events.missedAt = time.Time{}
	m.busy, m.reached = "", progress{}
	switch d.action.kind {
	case actStart:
		m.checks, m.passed, m.uninspected = 0, "", d.touched
		if d.action.resumes && d.err == nil {
			m.outcome, m.resumed = nil, resumption{began: true, attempts: d.action.attempts}
		}
	case actSaveExitLogs:
		m.resumed.ranFor = cmp.Or(d.action.container.EndedAt, time.Now()).Sub(d.action.container.StartedAt)
	case actRemove:
		if d.gone != "" {
			m.startedAt = d.action.container.StartedAt
		}
	case actCheck:
		m.checks++
		if d.timedOut { // the check may still be running in the container, so start no more
			m.checks = maxChecks
		}
		if d.passed {
			m.passed = d.action.container.ID
		}
	case actDrain:
		if d.err == nil {
			m.drained = d.action.container.ID
			l.auditUnconfirmedStop(d)
		}
	default:
	}
	if d.action.kind == actRecheck {
		m.ignorePauseUntil = time.Now().Add(pauseSettleDelay)
	}
	if d.digest != "" {
		m.digest = d.digest
	}
	if d.err != nil {
		l.scheduleRetry(&m, d)
	} else {
		m.failed, m.tries, m.retryAt, m.lastError = "", 0, time.Time{}, ""
		if d.action.kind == actRecheck {
			m.healthDue = time.Time{}
		}
	}
	l.update(d.action.key, func(stored *memory) { *stored = m })
	switch {
	case d.outcome != nil:
		l.recordOutcome(d.action.replica, *d.outcome)
	case d.action.kind == actSaveExitLogs && d.err == nil:
		m.events.kernelOOM = l.RecentOOMKill(time.Now())
		o := exitOutcome(*d.action.container, m.events, l.endedByShutdown[d.action.container.ID])
		if d.linesSaved {
			o.reason += "; " + logsHint(l.Views.View(), d.action.replica)
		}
		l.recordOutcome(d.action.replica, o)
		if !m.resumed.began || !l.Isolation.Alone() { // a crash loop without a leader would fill the queue of events
			l.auditCrash(d.action.replica, o)
		}
	}
}

// auditUnconfirmedStop records an audit event if a replica is being stopped while it may still
// receive traffic.
func (l *loop) auditUnconfirmedStop(d actionResult) {
	if d.unconfirmed == "" {
		return
	}
	r := d.action.replica
	l.events = append(l.events, cluster.Event{
		Type: cluster.EventStopUnconfirmed, Node: l.cfg.Node, Deployment: r.Deployment, Service: r.Service, Replica: r.ID, Revision: r.Revision,
		Message: engine.Reason(serviceName(r) + ": " + d.unconfirmed),
	})
}

// onVolumePruned forgets a removed volume and records an audit event.
func (l *loop) onVolumePruned(p verified.PrunedVolume) {
	delete(l.volumes, p.DockerName)
	l.Log.Info("volume pruned", "volume", p.DockerName, "deployment", p.Deployment)
	l.events = append(l.events, cluster.Event{
		Type: cluster.EventVolumePruned, Node: l.cfg.Node, Deployment: p.Deployment, Revision: p.Revision,
		Message: fmt.Sprintf("volume %s of deployment %s was deleted from node %s: commit %s removed it, and it had x-jaco-prune: true",
			p.DockerName, p.Deployment, l.cfg.Node, p.Revision.Short()),
	})
}

// scheduleRetry records a failed action and schedules its retry.
func (l *loop) scheduleRetry(m *memory, d actionResult) {
	if d.cancelled && errors.Is(d.err, context.Canceled) {
		return
	}
	m.failed = d.action.kind
	if m.failed == actStart {
		m.digest = ""
	}
	_, isBlocked := errors.AsType[*retry.BlockedError](d.err)
	if !isBlocked { // waiting does not count as a failed attempt
		m.tries++
	}
	m.retryAt, m.writer = d.retryAt, d.writer
	if m.retryAt.IsZero() {
		m.retryAt = time.Now().Add(l.cfg.backoff(m.tries))
	}
	before := m.lastError
	m.lastError, m.lastCode = engine.Reason(d.err.Error()), reasonCodeOf(d.err)
	if isBlocked && sameReason(before, m.lastError) {
		return // still waiting for the same reason, which was logged before
	}
	l.Log.Warn("action did not complete; will retry", append(d.action.logAttrs(), "tries", m.tries, "error", d.err)...)
}

// statusCache keeps the statuses of all deployments between passes, because few log entries change them.
type statusCache struct {
	version cluster.Version
	list    []cluster.DeploymentStatus
	// view is the view with which the loop last compared the list, or nil if the list is new.
	view          *verified.View
	anyRolledBack bool // in that view
}

// read returns the statuses in a snapshot. The caller must not modify them.
func (c *statusCache) read(snapshot Snapshot) []cluster.DeploymentStatus {
	if version := snapshot.DeploymentStatusesVersion(); version != c.version || version == (cluster.Version{}) {
		*c = statusCache{version: version, list: snapshot.DeploymentStatuses()}
	}
	return c.list
}

func (c *statusCache) setView(view *verified.View) {
	c.view = view
	c.anyRolledBack = slices.ContainsFunc(c.list, func(s cluster.DeploymentStatus) bool { return view.Deployments[s.Name].RunsEarlierRevision(s) })
}
