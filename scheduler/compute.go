package scheduler

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Input is everything that a plan follows from. Compute reads it and keeps
// nothing of it; the order of the lists is of no account.
type Input struct {
	// ClusterID goes into the ids of new replicas.
	ClusterID string
	// Now must not be before the time of the last applied entry, or replicas
	// would seem to be from the future.
	Now time.Time
	// Logged is the time of the last applied entry, which never goes back: under a leader whose
	// clock is behind it stands still, but for a nanosecond with each plan (cluster.State.Date).
	Logged time.Time
	// Index is that of the state. It says from where on the replicas of a service
	// that is new to the state are numbered (serialsPerEntry). 0 starts at 1.
	Index uint64
	// View is what this node accepted; with nil, nothing is done, and before any
	// claim nodes get their first blocks and nothing else is done.
	View        *cluster.View
	Nodes       []cluster.Node
	Replicas    []cluster.Replica
	Services    []cluster.Service
	Deployments []cluster.DeploymentStatus
	// Requests are the runs of jobs that were asked for, in that order.
	Requests []cluster.RunRequest
	// Pool, Mesh and Slices are what addresses are given out from
	// (cluster.AddressPlan): a zero Pool is cluster.DefaultPool.
	Pool   netip.Prefix
	Mesh   []cluster.MeshNode
	Slices []cluster.Slice
	// Volumes are the records of data, Inventories the nodes that have told of all
	// that they have. Both are written from cluster.FormatVolumes on; 0 is the first
	// format.
	Volumes     []cluster.Volume
	Inventories []cluster.Inventory
	// Format is that of the log: from cluster.FormatTakeBack on a revision that fails can be
	// taken back.
	Format uint32
	// Still keeps jobs from running by their schedules, and replicas from moving for the sake
	// of others: a preview is about a commit.
	Still bool
	// MassLossUntil is until when nothing is lost or moved because nodes are
	// Down: so many went down at once that the fault may be elsewhere. Zero or
	// past: no such pause.
	MassLossUntil time.Time
	// Gap is the newest one before Now.
	Gap Gap
	// Images is what nodes say of the images that their replicas get next. A node that is not
	// there was not heard yet; nil: nothing waits for an image.
	Images map[string]*cluster.ImageBeat
	// Pressure is what the leader knows of nodes that it has heard for a while.
	Pressure map[string]cluster.Pressure
	// Silences is for how long this leader has had no sign of nodes that are Down. Without it no
	// data begins elsewhere.
	Silences map[string]cluster.Silence
	// Backups is what is known of the backups of volumes.
	Backups []cluster.Backup
	// BackupResults are the outcomes of unscheduled backups.
	BackupResults []cluster.BackupResult
	// Limit bounds the replicas that one plan creates, so that a log entry
	// stays small; 0 means no bound. What is left over sets Result.More.
	Limit int

	// snapshot is the state that the loop read this input from; nil for other callers.
	snapshot *cluster.Snapshot
	// frozen names the deployments that the plan must leave alone (see quarantine).
	frozen map[string]bool
}

// serialsPerEntry is how many replicas a log entry creates at most. A service that
// is new to the state begins with this many serials for each entry so far, so that
// one that was dropped and comes back never gives an id twice: a container of its
// former replicas may be left on a node that was down, and the audit log tells of
// them.
const serialsPerEntry = 1000

// Result is what a pass decided.
type Result struct {
	// Plan is nil when there is nothing to do.
	Plan *cluster.ApplyPlan
	// Wake is when time alone changes the answer; zero when it never does.
	Wake time.Time
	// Events tell of transitions that Plan brings about; they are to be
	// recorded once it is applied.
	Events []cluster.Event
	// Explain has one line for each thing done and for each thing left undone.
	Explain []Decision
	// More reports that Limit cut the plan: compute again once it is applied.
	More bool
}

// Compute returns the plan that leads from the state to the view by one step.
// On a state that needs nothing it returns a nil plan and a zero Wake.
func Compute(in Input) Result {
	if in.View == nil {
		return Result{}
	}
	p := newPass(in)
	p.openMesh()
	if !actionable(in.View) {
		return p.out.result() // a node is in the mesh whatever it will run
	}
	services := p.inTurn()
	for _, s := range services {
		if s.spec != nil && !p.steady(s) {
			p.chooseSlots(s)
			s.needsWork = true
			p.keepRooms(s)
		}
	}
	p.failOver(services)
	p.moveData(services)
	p.drain(services)
	var decided []*service
	for _, s := range services {
		if p.out.full() {
			break
		}
		if p.reconcile(s) {
			decided = append(decided, s)
		}
	}
	p.exchange()
	for _, s := range decided {
		s.setReason(s.topReason())
		p.out.record(s)
	}
	p.growMesh()
	p.releaseMesh()
	p.recordVolumes()
	p.converge()
	p.rebalance()
	p.out.omit(in.frozen)
	return p.out.result()
}

// actionable reports whether v may be acted on. A view before any claim knows
// of no deployment: a node that lost its trust store has one, and taking it
// for the wish to run nothing would stop everything.
func actionable(v *cluster.View) bool {
	return v != nil && (v.Claim > 0 || len(v.Deployments) > 0)
}

// reconcile brings one service a step closer to its spec. It reports whether there is
// something to record of it.
func (p *pass) reconcile(s *service) bool {
	switch {
	case s.untouchable:
		return false
	case s.spec == nil:
		p.lose(s)
		p.retire(s)
		return false
	case !s.needsWork:
		return false
	}
	s.quota = p.newQuota(s)
	p.followPlaced(s)
	p.lose(s)
	if s.triggered() {
		p.runJob(s)
		return true
	}
	p.noteWaits(s)
	p.leaveBehind(s)
	p.followMove(s)
	if why := p.missingAddresses(s); why != "" {
		s.addReason(reasonAddresses, reasonf(cluster.ServiceNoAddress, "no address: %s", why))
	}
	p.removeSurplus(s)
	p.advanceRollout(s)
	p.fill(s)
	p.rollOut(s)
	p.forget(s)
	p.finishRollout(s)
	return true
}

// compareKeys orders services by deployment, then name.
func compareKeys(a, b cluster.ServiceKey) int {
	if c := strings.Compare(a.Deployment, b.Deployment); c != 0 {
		return c
	}
	return strings.Compare(a.Service, b.Service)
}

// sortReplicas orders the replicas of one service by slot, then by age.
func sortReplicas(replicas []*cluster.Replica) {
	compare := func(a, b *cluster.Replica) int {
		switch {
		case a.Slot != b.Slot:
			return a.Slot - b.Slot
		case a.Serial < b.Serial:
			return -1
		case a.Serial > b.Serial:
			return 1
		}
		return strings.Compare(a.ID, b.ID)
	}
	if !slices.IsSortedFunc(replicas, compare) {
		slices.SortFunc(replicas, compare)
	}
}
