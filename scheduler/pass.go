package scheduler

import (
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// pass is the working state of one call of Compute: the indexed input, the plan so far, and the parts
// that make one kind of decision each. The fields of a part show all that it can reach. A part calls
// back into the pass only through slotWriter, rolloutStepper and dependencies.slotFailure.
type pass struct {
	in       *Input         // the input, with rollbacks applied to View and Kept updated in Deployments
	accepted *verified.View // the original Input.View, including held revisions
	now      time.Time
	out      *builder

	nodes    *nodeSet
	services *serviceSet
	volumes  *volumePass
	paths    *hostPaths
	// lost holds the replicas that this plan marks as lost. They are modified copies of the input,
	// so the rest of the pass sees them as final.
	lost map[*cluster.Replica]bool
	// backupHolds are the deployments whose newest revision waits for a backup.
	backupHolds map[string]*verified.BackupHold

	mesh         *meshPass
	images       *imageChecker
	placer       *placer
	migrations   *migrations
	rollbacks    *rollbacks
	dependencies *dependencies
	actions      *actions
	jobs         *jobRunner
	deadlocks    *deadlockResolver
	rebalancer   *rebalancer
}

// nodeSet holds the nodes of a pass, and accounts for their resources.
type nodeSet struct {
	all  []node         // sorted by name
	at   map[string]int // the index in all, by name
	down int            // number of nodes that are Down and not removed

	eligible        map[string][]bool    // cache of eligibleNodes
	topologies      map[string]*topology // cache of topology
	counted         *service             // the service for which node.serviceReplicas is set
	countedNodes    []int                // indexes of the nodes whose serviceReplicas is not 0
	hasReservations bool                 // some node has had a reservation in this pass
}

// node is a cluster member with its resource usage. The usage includes all active replicas, even
// replicas that are stopping.
type node struct {
	name    string
	record  *cluster.Node
	state   cluster.NodeState
	since   time.Time // when the node entered its state
	removed bool      // removed in cluster.yaml
	// availability is the node's setting in cluster.yaml.
	availability desired.NodeAvailability
	status       nodeStatus
	labels       map[string]string
	modifyIndex  uint64
	cpu, memory  int64 // capacity for replicas, in billionths of a core and in bytes
	// usedCPU and usedMemory are the sums of the replicas' reservations.
	usedCPU, usedMemory int64
	// ending lists the IDs of the replicas that are stopping or being replaced. endingCPU and
	// endingMemory are the resources that those replicas reserve.
	ending                  []string
	endingCPU, endingMemory int64
	reservations            []reservation
	replicas                int // active replicas of all services
	nonGlobal               int // active replicas of non-global services
	ports                   []portUse
	serviceReplicas         int // active replicas of the service being placed (see countReplicas)
	pressure                liveness.Pressure

	meshNode        *cluster.MeshNode // nil if the node is not in the mesh
	getsBlock       bool              // this plan allocates a block to the node
	freeSlices      int               // unallocated space in its blocks, in minimum-size slices
	exhausted       bool              // an allocation for the node has failed
	unknownNetworks bool              // runs a replica whose networks are unknown
	nets            []netUse
}

// portUse is a host port that a replica holds.
type portUse struct {
	port  desired.Port
	owner string // replica ID
}

// serviceSet holds the services of a pass, and resolves the references between them.
type serviceSet struct {
	in    *Input
	all   []*service // sorted by key
	byKey map[cluster.ServiceKey]*service
	// usersByOwner maps a service to the other services that use its network namespace.
	usersByOwner map[cluster.ServiceKey][]*service
}

// find returns the named service of a deployment, or nil.
func (ss *serviceSet) find(deployment, name string) *service {
	return ss.byKey[cluster.ServiceKey{Deployment: deployment, Service: name}]
}

// of returns the services of a deployment.
func (ss *serviceSet) of(deployment string) []*service {
	first := sort.Search(len(ss.all), func(i int) bool { return ss.all[i].key.Deployment >= deployment })
	end := sort.Search(len(ss.all), func(i int) bool { return ss.all[i].key.Deployment > deployment })
	return ss.all[first:end]
}

// service combines a service's spec, record and replicas with the pass's decisions about it.
type service struct {
	key      cluster.ServiceKey
	accepted *verified.Accepted // nil if the deployment was removed
	spec     *desired.Service   // nil if the service was removed or is untouchable
	previous *desired.Service   // the spec in the previous revision, if it differs from spec
	// untouchable is set if the pass must not change the service. The possible causes are:
	//   - the deployment has never compiled;
	//   - the deployment is quarantined;
	//   - the service's update waits for a backup (freezeHeld).
	untouchable bool

	stored           *cluster.Service   // the stored record, or nil
	rec              cluster.Service    // the record as it will be after this plan
	replicas         []*cluster.Replica // sorted by slot, then serial
	count            int                // number of replicas
	slots            []slot             // wanted slots, sorted by number
	surplus          []slot             // slots that are no longer wanted
	networks         []int32            // the mesh networks that spec needs
	previousNetworks []int32            // the mesh networks that the previous spec needs
	needsWork        bool               // the service is not steady
	onDisruptedNode  bool               // has a replica on a node that is Down, being removed or drained
	sharesNetwork    bool               // other services use its network namespace
	unnamed          bool               // has unnamed volumes
	paths            *pathUser          // nil if the service mounts no host path that may hold data
	placed           string             // the node of the last replica that this plan has created
	converged        bool               // the accepted revision has converged
	checksPorts      bool               // a replica is stable only once its routed ports have been checked
	// noFallback is set if starting the previous spec again would endanger data.
	noFallback bool
	// refused is set if the spec would switch the service to other data unintentionally. The pass
	// must then neither use nor move that data.
	refused bool
	gate    gateState         // only for a migration gate
	move    *cluster.SlotMove // the rebalancing move in progress, or nil
	booked  []int             // node indexes of the replicas that this plan creates
	// superseded holds the successful runs that a later run has replaced (job_rerun.go).
	superseded map[*cluster.Replica]bool
	// restart tracks the dependencies with restart: true, and restartsOthers is set for such a
	// dependency (dependency_restart.go).
	restart        restartState
	restartsOthers bool
	// recorded is set if the plan already has the service's record, and must not change it again.
	recorded bool
	// command is the request for the next one-off command, or nil (action_exec.go).
	command *cluster.TagRequest

	quota    quota      // set by reconcile
	requests []*request // at most one each for the current and the previous spec
	reasons  [reasonKinds]reason
}

// connectParts returns a pass whose parts are connected, but have not indexed the input yet.
func connectParts(in *Input) *pass {
	out := newBuilder(in)
	nodes := &nodeSet{at: make(map[string]int, len(in.Nodes)), eligible: map[string][]bool{}, topologies: map[string]*topology{}}
	services := &serviceSet{in: in, all: make([]*service, 0, len(in.Services)), byKey: in.workspace.byKey}
	p := &pass{
		in: in, accepted: in.View, now: in.Now, out: out, nodes: nodes, services: services,
		volumes: new(volumePass), paths: new(hostPaths), lost: map[*cluster.Replica]bool{},
	}
	p.mesh = &meshPass{in: in, nodes: nodes, services: services, out: out}
	p.images = &imageChecker{in: in, nodes: nodes, out: out}
	p.placer = &placer{now: in.Now, nodes: nodes, services: services, volumes: p.volumes, paths: p.paths, images: p.images, mesh: p.mesh, out: out}
	p.migrations = &migrations{accepted: in.View, nodes: nodes, services: services}
	p.rollbacks = &rollbacks{
		in: in, accepted: in.View, recorded: in.Deployments, services: services, volumes: p.volumes, migrations: p.migrations, out: out,
	}
	p.dependencies = &dependencies{in: in, nodes: nodes, services: services, migrations: p.migrations, out: out, slotFailure: p.slotFailure}
	p.actions = &actions{in: in, accepted: in.View, nodes: nodes, services: services, images: p.images, rollbacks: p.rollbacks, out: out}
	p.jobs = &jobRunner{in: in, nodes: nodes, lost: p.lost, mesh: p.mesh, migrations: p.migrations, dependencies: p.dependencies, out: out, slots: p}
	p.deadlocks = &deadlockResolver{nodes: nodes, services: services, placer: p.placer, images: p.images, dependencies: p.dependencies, rollouts: p}
	p.rebalancer = &rebalancer{in: in, nodes: nodes, services: services, volumes: p.volumes, placer: p.placer, out: out}
	return p
}

// newPass indexes the input.
func newPass(in Input) *pass {
	if in.workspace == nil {
		in.workspace = new(workspace)
	}
	indexed := in.workspace.reset(in.Services)
	p := connectParts(&in)
	p.rollbacks.findKept()
	p.rollbacks.blamed, p.backupHolds = blamedServices(in), activeHolds(in)
	in.View = in.View.InForce(in.Deployments).WithoutHeld(p.backupHolds)
	p.indexNodes()
	p.actions.index()
	p.indexServices(indexed)
	p.freezeHeld()
	p.freezeQuarantined()
	p.services.indexNetworkUsers()
	p.paths.index(p.in, p.accepted, p.nodes.all, p.services)
	p.indexVolumes()
	p.mesh.index()
	p.indexReplicas()
	p.migrations.index()
	p.rollbacks.indexSupersededRuns()
	p.indexGates()
	p.actions.indexRequestedRestarts()
	p.dependencies.indexRestartDependencies()
	for _, s := range p.services.all {
		s.sharesNetwork = len(p.services.networkUsers(s)) > 0
		s.noFallback = s.previous != nil && p.rollbacks.previousEndangersData(s)
	}
	return p
}

func (p *pass) indexNodes() {
	p.nodes.all = make([]node, 0, len(p.in.Nodes))
	for i := range p.in.Nodes {
		n := &p.in.Nodes[i]
		settings := p.in.View.Cluster.Nodes[n.Name]
		if settings.Availability == desired.NodeRemoved && !p.in.View.Removes(n.Name, p.in.Nodes) {
			settings.Availability = desired.NodeActive
		}
		p.nodes.all = append(p.nodes.all, node{
			name:         n.Name,
			record:       n,
			state:        n.State,
			since:        n.Since,
			removed:      settings.Availability == desired.NodeRemoved,
			availability: settings.Availability,
			labels:       settings.Labels,
			modifyIndex:  n.ModifyIndex,
			cpu:          n.CPU,
			memory:       n.Memory,
			pressure:     p.in.Pressure[n.Name],
		})
	}
	slices.SortFunc(p.nodes.all, func(a, b node) int { return strings.Compare(a.name, b.name) })
	for i := range p.nodes.all {
		n := &p.nodes.all[i]
		p.nodes.at[n.name] = i
		n.status = p.statusOf(n)
		if n.down() {
			p.nodes.down++
		}
	}
	if p.nodes.down > 0 && p.in.inMassLossPause() {
		p.out.wakeAt(p.in.MassLossUntil)
	}
}

// indexServices collects the services from the view, the service records and the replicas. A
// service that appears in only one of these sources is still handled.
// The parameter indexed is the result of workspace.reset.
func (p *pass) indexServices(indexed bool) {
	p.services.indexSpecs(p.services.indexRecords(indexed))
	converged := make(map[*verified.Accepted]bool, len(p.in.Deployments))
	for i := range p.in.Deployments {
		d := &p.in.Deployments[i]
		if a := p.in.View.Deployments[d.Name]; a != nil && d.Converged == a.Revision {
			converged[a] = true
		}
	}
	p.actions.indexCommandRequests()
	p.services.assignReplicas()
	slices.SortFunc(p.services.all, func(a, b *service) int { return compareKeys(a.key, b.key) })
	for _, s := range p.services.all {
		s.converged = s.spec != nil && converged[s.accepted]
		s.checksPorts = !s.converged && p.in.Format >= cluster.FormatRelease3
		sortReplicas(s.replicas)
		if s.runsCommands() {
			p.services.indexCommandSpecs(s)
		} else if s.accepted != nil {
			s.previous = previousSpec(s.accepted, s.key.Service, s.spec)
		}
	}
}

// indexRecords adds a service for each record. Records and specs are usually in the same order, which
// yields most specs without a lookup. It returns the number of specs that it found.
func (ss *serviceSet) indexRecords(indexed bool) (found int) {
	var a *verified.Accepted
	var specs []desired.Service // the specs of a that follow the last match
	for i := range ss.in.Services {
		rec := &ss.in.Services[i]
		if i == 0 || rec.Deployment != ss.in.Services[i-1].Deployment {
			if a, specs = ss.in.View.Deployments[rec.Deployment], nil; a != nil && a.Desired != nil {
				specs = a.Desired.Services
			}
		}
		s := ss.add(cluster.ServiceKey{Deployment: rec.Deployment, Service: rec.Name}, a)
		s.stored, s.rec = rec, *rec
		if !indexed {
			ss.byKey[s.key] = s
		}
		if len(specs) > 0 && specs[0].Name == rec.Name {
			s.spec, specs = &specs[0], specs[1:]
			found++
		}
	}
	return found
}

// indexSpecs assigns the view's specs to their services, unless indexRecords has found them all.
func (ss *serviceSet) indexSpecs(found int) {
	total := 0
	for _, a := range ss.in.View.Deployments {
		if a.Desired != nil {
			total += len(a.Desired.Services)
		}
	}
	if found == total {
		return
	}
	for name, a := range ss.in.View.Deployments {
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Services {
			spec := &a.Desired.Services[i]
			ss.ensure(cluster.ServiceKey{Deployment: name, Service: spec.Name}).spec = spec
		}
	}
}

// assignReplicas assigns the replicas to their services. All lists share one backing array, because
// there may be ten thousand replicas.
func (ss *serviceSet) assignReplicas() {
	of := make([]*service, len(ss.in.Replicas))
	for i := range ss.in.Replicas {
		r := &ss.in.Replicas[i]
		of[i] = ss.ensure(cluster.ServiceKey{Deployment: r.Deployment, Service: r.Service})
		of[i].count++
	}
	all := make([]*cluster.Replica, len(ss.in.Replicas))
	for _, s := range ss.all {
		s.replicas, all = all[:0:s.count], all[s.count:]
	}
	for i, s := range of {
		s.replicas = append(s.replicas, &ss.in.Replicas[i])
	}
}

// ensure returns the service with the given key, creating it if necessary.
func (ss *serviceSet) ensure(key cluster.ServiceKey) *service {
	if s := ss.byKey[key]; s != nil {
		return s
	}
	s := ss.add(key, ss.in.View.Deployments[key.Deployment])
	ss.byKey[key] = s
	return s
}

// add appends a service of revision a to ss.all, but does not add it to ss.byKey.
func (ss *serviceSet) add(key cluster.ServiceKey, a *verified.Accepted) *service {
	s := ss.in.workspace.newService()
	s.key, s.accepted, s.untouchable = key, a, a != nil && a.Desired == nil
	s.rec.Deployment, s.rec.Name = key.Deployment, key.Service
	ss.all = append(ss.all, s)
	return s
}

// previousSpec returns a service's spec in the previous accepted revision. It returns nil if the
// service did not exist then, or if its spec is unchanged.
func previousSpec(a *verified.Accepted, name string, spec *desired.Service) *desired.Service {
	if a.Previous == nil || a.Previous.Desired == nil {
		return nil
	}
	services := a.Previous.Desired.Services
	i := sort.Search(len(services), func(i int) bool { return services[i].Name >= name })
	if i == len(services) || services[i].Name != name || spec != nil && services[i].SpecHash == spec.SpecHash {
		return nil
	}
	return &services[i]
}

func (p *pass) indexReplicas() {
	for _, s := range p.services.all {
		for i, r := range s.replicas {
			if !r.Phase.Final() {
				p.indexReplica(s, i)
			}
			if r.Serial >= s.rec.NextSerial {
				s.rec.NextSerial = r.Serial + 1
			}
		}
		if s.stored == nil {
			s.rec.NextSerial = max(s.rec.NextSerial, p.in.Index*serialsPerEntry)
		}
		s.rec.NextSerial = max(s.rec.NextSerial, 1)
	}
}

// indexReplica adds the i-th replica of s, which must be active, to its node's usage. If the node
// is gone, it marks the replica as lost instead.
func (p *pass) indexReplica(s *service, i int) {
	r := s.replicas[i]
	n := p.nodes.named(r.Node)
	if p.isLost(s, r, n) {
		s.replicas[i] = p.markLost(r, n)
		return
	}
	if n == nil {
		return
	}
	p.indexFence(s, r, n)
	if n.down() || n.status == nodeLeaving || n.status == nodeDraining {
		s.onDisruptedNode = true
	}
	if s.spec == nil || s.spec.Mode != desired.Global {
		n.nonGlobal++
	}
	spec := s.likelySpecOf(r)
	n.occupy(spec, r.ID)
	n.attach(s.networksFor(spec))
	if r.Stop {
		p.nodes.markEnding(s, r)
	}
}

// named returns the node with that name, or nil.
func (ns *nodeSet) named(name string) *node {
	if i, ok := ns.at[name]; ok {
		return &ns.all[i]
	}
	return nil
}

// specOf returns the spec that r runs, or nil if that is neither the current nor the previous spec.
func (s *service) specOf(r *cluster.Replica) *desired.Service {
	switch {
	case s.spec != nil && s.spec.SpecHash == r.SpecHash:
		return s.spec
	case s.previous != nil && s.previous.SpecHash == r.SpecHash:
		return s.previous
	}
	return nil
}

// likelySpecOf is like specOf, but falls back to the current spec. That is a good guess, because
// reservations and ports rarely change.
func (s *service) likelySpecOf(r *cluster.Replica) *desired.Service {
	if spec := s.specOf(r); spec != nil {
		return spec
	}
	return s.spec
}

// occupy adds a replica of spec to the usage of n.
func (n *node) occupy(spec *desired.Service, id string) {
	n.replicas++
	if spec == nil {
		return
	}
	n.usedCPU += spec.Container.Resources.CPUReservation
	n.usedMemory += spec.Container.Resources.MemoryReservation
	for _, port := range spec.Container.Ports {
		if port.Host != 0 {
			n.ports = append(n.ports, portUse{port: port, owner: id})
		}
	}
}

// countReplicas sets node.serviceReplicas to the number of replicas of s on each node. The
// placement filters and the ranking read that field. countReplicas is called on demand, because few
// services place a replica in any one pass.
func (ns *nodeSet) countReplicas(s *service) {
	if ns.counted == s {
		return
	}
	for _, i := range ns.countedNodes {
		ns.all[i].serviceReplicas = 0
	}
	ns.counted, ns.countedNodes = s, ns.countedNodes[:0]
	for _, r := range s.replicas {
		if i, ok := ns.at[r.Node]; ok && !r.Phase.Final() {
			ns.countOn(i)
		}
	}
	for _, i := range s.booked { // resolveDeadlocks can return to a service that has already placed replicas
		ns.countOn(i)
	}
}

// countOn counts one more replica of the service being placed on the i-th node.
func (ns *nodeSet) countOn(i int) {
	ns.all[i].serviceReplicas++
	ns.countedNodes = append(ns.countedNodes, i)
}
