package agent

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// input is everything that one pass looks at. The diff changes nothing in it.
type input struct {
	cluster     string // id
	node        string // this one's name
	now         time.Time
	rejectAfter time.Duration
	index       uint64 // of the state
	view        *cluster.View
	deployments []cluster.DeploymentStatus
	lastWhole   lastWhole
	assigned    []cluster.Replica // of this node
	arriving    []cluster.Service // of which a replica is on its way here
	// peers are the assignments, on all nodes, of the deployments that something
	// new is assigned of here.
	peers []cluster.Replica
	// nextClaim is the raft index of the first claim in state that this node has
	// yet to judge; 0: there is none.
	nextClaim uint64
	// refused are new runs of jobs that nobody asked for, by replica.
	refused map[string]refusedRun
	// covered are the assignments that are to stop while others of their service serve.
	covered    map[string]bool
	containers map[string]Container
	volumes    map[string]Volume    // the engine's, by name
	sizes      map[string]int64     // of volumes, as far as they were measured
	measureAt  map[string]time.Time // when each volume is to be measured next
	// unnamed are the unnamed volumes that containers showed, by slot and path.
	unnamed map[slotKey]map[string]string
	// records are the volumes that the state has of this node; told says that it has all,
	// format what it can hold.
	records []cluster.Volume
	told    bool
	format  uint32
	memory  map[string]memory // by action key; what is missing is zero
}

// memory is what the agent remembers of a replica, or of another thing it acts
// on, between passes. It is lost with the process, and nothing but the wording
// of reasons depends on it.
type memory struct {
	busy    actionKind // what is under way; "" for nothing
	reached progress   // by the start under way
	// waiting is since when the assignment is more than may run.
	waiting time.Time
	failed  actionKind // the last attempt, which may be repeated; "" for none
	tries   int        // such attempts in a row
	retryAt time.Time  // when the next one is due
	trouble string     // why the last one failed
	// startedAt is when the container began that was removed: it may have written.
	startedAt time.Time
	writer    string // id of the container whose end it waits for; see laterError
	digest    string // of the image that was prepared
	// suspect is, of a container that was listed, when its healthcheck should
	// have answered next; zero when there is no doubt that it is being run.
	suspect time.Time
	// calm is until when pauses are put down to a recheck.
	calm time.Time
	// frozen says that a backup has its container paused.
	frozen bool
	// checks counts the healthchecks that were run before the engine's first
	// one; passed is the id of the container that passed one.
	checks int
	passed string
	// left is the id of the container that has left its traffic and may be stopped.
	left string
	// unseen is a container that a start which was given up may have left: its id or
	// name, until somebody has looked.
	unseen  string
	outcome *outcome // the last word on the replica, until the state has it
	seen    sightings
}

// progress is how far a start has come.
type progress struct {
	phase     cluster.Phase         // Preparing or Starting
	container string                // id, once there is one
	reason    string                // what takes long, for people
	code      cluster.ReplicaReason // the kind of reason; may be empty
}

// sightings are the events of a replica's container that nobody here caused.
type sightings struct {
	deadlySignal time.Time // a signal that is sent to end a process
	anySignal    time.Time
	stopped      bool
	oom          bool
	fenced       bool // this node had lost the cluster
	died         time.Time
	told         bool // an event told of its end, also of one that the agent had begun to start
	exitCode     int
	changed      string // what was done to it by hand, for people
	container    string // id, of the last event
	// missed is when the last event came into which nobody looked, as an action was under way.
	missed time.Time
}

// outcome is a replica's final phase.
type outcome struct {
	phase     cluster.Phase
	reason    string
	code      cluster.ReplicaReason // the kind of reason; may be empty
	exitCode  int
	event     cluster.EventType // to be audited; "" for none
	blameless bool              // it ended for something else's sake, and may start again at once
}

// plan is what a pass decided.
type plan struct {
	actions  []action
	cancel   []string             // keys of starts to give up
	outcomes map[string]outcome   // newly decided, by replica
	waiting  map[string]time.Time // assignments that cannot be taken now
	reports  []cluster.ReplicaReport
	volumes  *cluster.ReportVolumes // what the state does not know of them; nil: nothing
	wake     time.Time              // when to look again without an event; zero: never
}

// actionKind says what is to be done.
type actionKind string

// The kinds of actions.
const (
	actStart   actionKind = "start"          // prepare, create, start; or take up a created container
	actLeave   actionKind = "leave"          // wait until nobody uses it any more
	actRemove  actionKind = "remove"         // stop if it runs, and remove
	actAutopsy actionKind = "autopsy"        // read the last lines of a container that ended
	actCheck   actionKind = "check"          // run a healthcheck before the engine does
	actRecheck actionKind = "recheck"        // see that a healthcheck is being run
	actDiscard actionKind = "discard-volume" // remove the volume of an abandoned restore
	actVolume  actionKind = "remove-volume"  // remove a volume that a signed commit gave up
	actMeasure actionKind = "measure"        // find out how much a volume holds
)

// action is one thing to do on the engine.
type action struct {
	kind actionKind
	// key serialises: two actions of one key never run at once. It is a
	// replica's id, or "container:" or "volume:" and a name.
	key       string
	replica   cluster.Replica // with start, leave and autopsy
	service   *desired.Service
	accepted  *cluster.Accepted
	container *Container // what exists; nil with a start from nothing
	again     bool       // with start: an earlier one came to nothing
	// attachments are the service's networks, with start; joins is the id of the container
	// whose network it has instead.
	attachments []attachment
	joins       string
	// view is set for start and remove. The recorded volumes after it are set for start.
	view      *cluster.View
	format    uint32
	records   map[string]*cluster.Volume // by the engine's name
	unnamed   map[string]string          // the slot's unnamed volumes, by path
	volume    cluster.PrunedVolume       // with actVolume
	departure departure                  // with actLeave
	why       string                     // for the log
}

// once reports whether a replica that has ended is not followed by another one.
func (a *action) once() bool { return a.service.Restart.Condition == desired.RestartNone }

// String renders the plan as tests and debug logs show it, one decision a line.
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
	for _, id := range sortedKeys(p.outcomes) {
		o := p.outcomes[id]
		fmt.Fprintf(&b, "outcome %s %s %q event=%s\n", id, o.phase, o.reason, o.event)
	}
	for _, id := range sortedKeys(p.waiting) {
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
		parts[i] = v.Engine
	}
	if r.Complete {
		parts = append(parts, "and no others")
	}
	return strings.Join(parts, " ")
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
