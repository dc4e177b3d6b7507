package agent

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// input holds everything that diff reads. diff does not modify it. The assignments, containers and
// memory of settled deployments are left out.
type input struct {
	cluster       string // the cluster's ID
	node          string // this node's name
	now           time.Time
	rejectAfter   time.Duration
	index         uint64 // raft index of the state
	view          *verified.View
	networks      *declaredNetworks // may be nil
	deployments   []cluster.DeploymentStatus
	retries       map[string]*cluster.TagRequest // the waiting retry tags, by deployment
	lastConverged convergedClaims
	imageKey      func(deployment string, revision signing.Hash, s *desired.Service) images.Key // only for prefetching
	assigned      []cluster.Replica                                                             // this node's assignments
	arriving      []cluster.Service                                                             // services with a replica that is moving here
	settled       settledSet
	// peers holds the cluster-wide assignments of each deployment that has a new assignment on this
	// node.
	peers []cluster.Replica
	// nextClaim is the raft index of the first claim (the leader's statement that a commit is
	// approved) that this node has not verified yet. It is 0 if all claims are verified.
	nextClaim uint64
	// refused holds the new assignments that lack a valid request, by replica ID.
	refused map[string]refusedRun
	// verified holds the verified exec and restart tags of new assignments, by replica ID.
	verified map[string]verifiedRequest
	// commandTimeouts holds the time limits of one-off commands, by replica ID.
	commandTimeouts map[string]time.Duration
	// covered is true for each stopping replica whose service has another serving replica.
	covered    map[string]bool
	containers map[string]engine.Container
	volumes    map[string]engine.Volume // the engine's volumes, by name
	sizes      map[string]int64         // the sizes of the volumes measured so far
	isEmpty    map[string]bool          // has an entry for each of those volumes
	measureAt  map[string]time.Time     // when each volume is to be measured next
	isDiskLow  bool                     // see NodeStatus.DiskLow
	// unnamed holds the anonymous volumes seen on containers, by slot and mount path.
	unnamed map[slotKey]map[string]string
	// records holds the cluster's records of this node's volumes.
	records []cluster.Volume
	// inventoryComplete is true once this node has reported all of its volumes.
	inventoryComplete bool
	// directoryChecks holds the updated containers that must find their data directory, by container ID.
	directoryChecks map[string]directoryCheck
	// checked holds the results of the port watcher, by container ID.
	checked map[string]checkResult
	memory  map[string]memory // by action key
	health  healthHistory
	alone   bool // see Isolation
	// isRemoved is set if the view removes this node. The cluster may already run its replicas elsewhere.
	isRemoved bool
	// exitsWithEngine is set if the containers stop with the engine, because it has no live-restore.
	exitsWithEngine bool
	// recoveredAt is when the cluster was last recovered or restored, or zero.
	recoveredAt time.Time
}

// memory is the state that the loop keeps between passes for a replica or another action key. It is
// not persisted, and correctness does not depend on it. After a restart, reasons may be less
// precise.
type memory struct {
	busy    actionKind // the action in progress, or ""
	reached progress   // the progress of the current start
	// waitingSince is when the assignment was first found to exceed the allowed replica count.
	waitingSince time.Time
	failed       actionKind            // the last action, if it failed and can be retried
	tries        int                   // consecutive failures
	retryAt      time.Time             // when the retry is due
	lastError    string                // the last failure's message
	lastCode     cluster.ReplicaReason // the kind of lastError; may be empty
	// startedAt is the start time of the replica's container, kept after the container was removed.
	// It is reported so that the cluster knows that the replica may have written data.
	startedAt time.Time
	writer    string // ID of the container that must end first; see retry.AfterError
	digest    string // the digest of the prepared image
	// healthDue is the due time of the container's next healthcheck result, as seen in the last
	// full container listing. It is zero if the engine is known to be running the healthcheck.
	healthDue time.Time
	// ignorePauseUntil is the time until which pauses are attributed to a recheck or a backup, and
	// not to drift.
	ignorePauseUntil time.Time
	// frozen is true while a backup has paused the container.
	frozen bool
	// checks is the number of early healthchecks that the agent has run.
	checks int
	// passed is the ID of the container if it passed an early healthcheck.
	passed string
	// drained is the ID of the container, once its traffic has drained and it may be stopped.
	drained string
	// uninspected is the ID or name of a container that a start may have left behind. It is cleared
	// once the container has been inspected.
	uninspected string
	outcome     *outcome // the final outcome, kept until the cluster state records it
	events      eventSummary
	resumed     resumption
}

// progress describes how far a start has got.
type progress struct {
	phase     cluster.Phase         // Preparing or Starting
	container string                // ID, once the container exists
	reason    string                // describes a slow step to the operator
	code      cluster.ReplicaReason // the kind of reason; may be empty
}

// eventSummary summarizes the engine events of a replica's container. It omits the events that the
// agent's own actions caused.
type eventSummary struct {
	terminatingSignal time.Time // the last terminating signal
	anySignal         time.Time
	stopped           bool
	oom               bool
	kernelOOM         bool // the kernel killed some process for lack of memory around the exit
	fenced            bool // stopped because this node lost contact with the cluster
	diedAt            time.Time
	dieReceived       bool // a die event arrived, even if during an action
	exitCode          int
	drift             string // describes a manual change to the container
	container         string // the container ID in the last event
	// missedAt is the time of the last event that arrived during an action. Such events do not
	// trigger an inspection.
	missedAt time.Time
}

// outcome is a replica's final phase and its cause.
type outcome struct {
	phase     cluster.Phase
	reason    string
	code      cluster.ReplicaReason // the kind of reason; may be empty
	exitCode  int
	event     cluster.EventType // the audit event to record, or ""
	succeeded bool              // the container exited on its own with code 0
	blameless bool              // the replica was not at fault; reported as ReplicaReport.Drift
}

// plan is the result of diff.
type plan struct {
	actions  []action
	cancel   []string             // keys of the actions to cancel
	outcomes map[string]outcome   // new final outcomes, by replica ID
	waiting  map[string]time.Time // when each assignment above the replica limit started to wait
	reports  []cluster.ReplicaReport
	volumes  *cluster.ReportVolumes  // nil if the volume records are up to date
	wake     time.Time               // when the next pass is due if nothing changes, or zero
	local    []cluster.ReplicaReport // see Agent.LocalReports
	wakes    int                     // the number of calls to wakeAt
	// unsettled holds the deployments that the next pass must plan again. See settledSet.
	unsettled map[string]bool
	// portTargets holds the containers that the port watcher must check, by container ID.
	portTargets map[string]portTarget
}

// size returns the number of decisions in the plan.
func (p *plan) size() int {
	return len(p.actions) + len(p.cancel) + len(p.outcomes) + len(p.waiting) + len(p.reports) + p.wakes
}

// actionKind is the type of an action.
type actionKind string

// The kinds of actions.
const (
	actStart        actionKind = "start"          // prepare, create or adopt, and start a container
	actDrain        actionKind = "drain"          // drain a replica's traffic
	actRemove       actionKind = "remove"         // stop a container if it is running, and remove it
	actSaveExitLogs actionKind = "save-exit-logs" // save the last log lines of an exited container
	actCheck        actionKind = "check"          // run a healthcheck before the engine does
	actRecheck      actionKind = "recheck"        // make the engine resume a healthcheck
	actConnect      actionKind = "connect"        // connect a running container to its route network
	actDiscard      actionKind = "discard-volume" // remove the volume of an abandoned restore
	actRemoveVolume actionKind = "remove-volume"  // remove a volume with x-jaco-prune that is no longer declared
	actMeasure      actionKind = "measure"        // measure the size of a volume
)

// action is one operation for the executor.
type action struct {
	kind actionKind
	// key serializes actions: two actions with the same key never overlap. It is a replica ID, or
	// an ID or name with the prefix "container:", "volume:" or "size:".
	key       string
	replica   cluster.Replica // for actStart, actConnect, actDrain and actSaveExitLogs
	service   *desired.Service
	accepted  *verified.Accepted
	container *engine.Container // the existing container, if any
	retry     bool              // for actStart: an earlier attempt failed
	resumes   bool              // for actStart: the replica has run before
	attempts  int               // with resumes: the new value of resumption.attempts
	hostname  string            // for actStart: the default host name, or ""
	// attachments lists the service's networks, for actStart.
	attachments []attachment
	// joins is the ID of the container whose network to share (network_mode: service:NAME).
	joins string
	// view is the verified desired state, for actStart and actRemove.
	view    *verified.View
	records map[string]*cluster.Volume // for actStart: volume records by engine name
	unnamed map[string]string          // for actStart: the slot's unnamed volumes, by mount path
	volume  verified.PrunedVolume      // for actRemoveVolume, actDiscard and actMeasure
	drain   drainPolicy                // for actDrain
	why     string                     // the reason for the action, which is logged

	verifiedRequest // for actStart
}

// String formats the plan for tests and debug logs, with one decision per line.
func (p *plan) String() string {
	var b strings.Builder
	for _, a := range p.actions {
		fmt.Fprintf(&b, "%s %s", a.kind, a.key)
		if a.container != nil {
			fmt.Fprintf(&b, " container=%s", a.container.ID)
		}
		if a.why != "" {
			fmt.Fprintf(&b, " (%s)", a.why)
		}
		b.WriteByte('\n')
	}
	for _, key := range p.cancel {
		fmt.Fprintf(&b, "cancel %s\n", key)
	}
	for _, id := range slices.Sorted(maps.Keys(p.outcomes)) {
		o := p.outcomes[id]
		fmt.Fprintf(&b, "outcome %s %s %q event=%s\n", id, o.phase, o.reason, o.event)
	}
	for _, id := range slices.Sorted(maps.Keys(p.waiting)) {
		fmt.Fprintf(&b, "waiting %s since %s\n", id, p.waiting[id].UTC().Format(time.TimeOnly))
	}
	for _, r := range p.reports {
		fmt.Fprintf(&b, "report %s\n", reportString(r))
	}
	if p.volumes != nil {
		fmt.Fprintf(&b, "volumes %s\n", volumesString(p.volumes))
	}
	if !p.wake.IsZero() {
		fmt.Fprintf(&b, "wake %s\n", p.wake.UTC().Format("15:04:05.000"))
	}
	return b.String()
}

// reportString renders a report without its empty fields.
func reportString(r cluster.ReplicaReport) string {
	s := r.ID + " " + string(r.Phase)
	if r.ContainerID != "" {
		s += " container=" + r.ContainerID
	}
	if r.Address != "" {
		s += " address=" + r.Address
	}
	if r.Addresses != "" {
		s += fmt.Sprintf(" addresses=%q", r.Addresses)
	}
	if r.ImageDigest != "" {
		s += " image=" + r.ImageDigest
	}
	if r.ExitCode != 0 {
		s += fmt.Sprintf(" exit=%d", r.ExitCode)
	}
	if r.Reason != "" {
		s += fmt.Sprintf(" %q", r.Reason)
	}
	return s
}

// volumesString renders a report on volumes.
func volumesString(r *cluster.ReportVolumes) string {
	parts := make([]string, len(r.Volumes))
	for i, v := range r.Volumes {
		parts[i] = v.DockerName
	}
	if r.Complete {
		parts = append(parts, "and no others")
	}
	return strings.Join(parts, " ")
}

// serviceName returns "deployment/service" for a replica, as the CLI accepts it.
func serviceName(r cluster.Replica) string { return r.Deployment + "/" + r.Service }

// containerAttrs returns the log attributes that identify a replica's container.
func containerAttrs(c *engine.Container) []any {
	return []any{"deployment", c.Labels[engine.LabelDeployment], "service", c.Labels[engine.LabelService], "replica", c.Labels[engine.LabelReplica]}
}

// logAttrs returns the log attributes that identify an action. They include the service if the
// action concerns a replica.
func (a *action) logAttrs() []any {
	attrs := []any{"action", string(a.kind), "key", a.key}
	switch {
	case a.container != nil:
		return append(attrs, containerAttrs(a.container)...)
	case a.replica.ID != "":
		return append(attrs, "deployment", a.replica.Deployment, "service", a.replica.Service, "replica", a.replica.ID)
	}
	return attrs
}
