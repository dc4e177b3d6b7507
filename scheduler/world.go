package scheduler

import (
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// pass is the memory of one Compute: the input, indexed, and the plan so far.
type pass struct {
	in       *Input                     // its View is the view in force, and its Deployments have the current Kept
	accepted *cluster.View              // Input.View as it was given, with held revisions
	recorded []cluster.DeploymentStatus // Input.Deployments as they were given
	now      time.Time
	nodes    []node // sorted by name
	nodeAt   map[string]int
	services []*service // sorted by key
	byKey    map[cluster.ServiceKey]*service
	// eligible caches which nodes a placement's fixed rules admit, topologies how they
	// are grouped for one.
	eligible   map[string][]bool
	topologies map[string]*topology
	imageNodes map[string][]bool // of hasImage; made when it is first asked
	inHand     *service          // whose replicas node.here counts
	touched    []int             // nodes whose here is not 0
	// lost holds the copies that stand for replicas which end with their node:
	// the rest of the pass sees them as the plan leaves them.
	lost  map[*cluster.Replica]bool
	down  int  // nodes that are Down, and not removed
	keeps bool // a node keeps room for a slot
	mesh  meshPass
	// volumes says where data is.
	volumes volumePass
	// blamed are the services for whose sake a revision was taken back, with the spec that failed.
	blamed map[cluster.ServiceKey]string
	// backupHolds are the deployments whose newest revision waits for a backup.
	backupHolds map[string]*cluster.BackupHold
	// kept has an entry for each deployment whose newest revision has not converged.
	kept map[string][]cluster.KeptService
	// migrations are the unfinished runs of gates, by deployment.
	migrations map[string][]migration
	// joined are the services that have another one's network, by that one.
	joined map[cluster.ServiceKey][]*service
	least  *int // of leastLoad; nil before it is first asked
	out    builder
}

// node is a member and what is left of it. Reservations of every replica that
// is not final count, those that are stopping included.
type node struct {
	name    string
	state   cluster.NodeState
	since   time.Time // of state
	removed bool      // by a commit
	// availability is what cluster.yaml says of it.
	availability desired.NodeAvailability
	standing     standing
	labels       map[string]string
	modifyIndex  uint64
	cpu, memory  int64 // what is free; billionths of a core, bytes
	// usedCPU and usedMemory are what is reserved.
	usedCPU, usedMemory int64
	// ending are the replicas on their way out, by id, and what they reserve.
	ending                  []string
	endingCPU, endingMemory int64
	kept                    []keptRoom
	replicas                int // of all services, not final
	apps                    int // of them, those of services that are not global
	ports                   []portUse
	here                    int // of the service in hand, not final
	pressure                cluster.Pressure

	place  *cluster.MeshNode // nil while it is not in the mesh
	given  bool              // this plan gives it a block
	free   int               // the smallest slices that it could make
	dry    bool              // it can make no more, and there is no block for it
	opaque bool              // runs what may be attached to any network
	nets   []netUse
}

// portUse is a host port that a replica holds.
type portUse struct {
	port  desired.Port
	owner string // replica id
}

// service is one service: what is wanted of it, what is recorded, what runs.
type service struct {
	key      cluster.ServiceKey
	accepted *cluster.Accepted // nil when the deployment is retired
	spec     *desired.Service  // nil when the service is retired
	previous *desired.Service  // of the accepted revision before, when it differs from spec
	// untouchable services are left as they are: their deployment never compiled or is
	// quarantined, or their change waits for a backup (freezeHeld).
	untouchable bool

	old       *cluster.Service   // nil when nothing is recorded
	rec       cluster.Service    // what will be recorded
	replicas  []*cluster.Replica // sorted by slot, then serial
	count     int                // of replicas
	slots     []slot             // wanted, sorted by number
	surplus   []slot             // no longer wanted
	networks  []int32            // of the mesh, that spec needs
	before    []int32            // and those that previous needs
	needsWork bool               // not steady
	uprooted  bool               // has a replica on a node that is down, leaves or is drained
	unnamed   bool               // has volumes that no file names
	placed    string             // where this plan puts a replica of it
	proved    bool               // the accepted revision ran whole once
	// noFallback is set when starting previous again would endanger data.
	noFallback bool
	// refused is set when spec would switch its data unintentionally. Nothing may use or move that data.
	refused bool
	gate    gateState         // of a migration gate
	move    *cluster.SlotMove // of one of its replicas, in progress; nil when none is
	booked  []int             // the nodes of all that this plan creates of it

	quota    quota      // of a service that is wanted
	requests []*request // at most one for each of spec and previous
	reasons  [reasonKinds]reason
}

func newPass(in Input) *pass {
	p := &pass{
		in:         &in,
		accepted:   in.View,
		recorded:   in.Deployments,
		now:        in.Now,
		nodeAt:     make(map[string]int, len(in.Nodes)),
		byKey:      make(map[cluster.ServiceKey]*service, len(in.Services)),
		eligible:   map[string][]bool{},
		topologies: map[string]*topology{},
		out:        newBuilder(in.Limit, in.Format),
	}
	p.findKept()
	p.blamed, p.backupHolds = blamedServices(in), activeHolds(in)
	in.View = in.View.InForce(in.Deployments).WithoutHeld(p.backupHolds)
	p.indexNodes()
	p.indexServices()
	p.freezeHeld()
	p.freezeQuarantined()
	p.indexJoined()
	p.indexVolumes()
	p.indexMesh()
	p.indexReplicas()
	p.indexMigrations()
	p.indexGates()
	for _, s := range p.services {
		s.noFallback = s.previous != nil && p.previousEndangersData(s)
	}
	return p
}

func (p *pass) indexNodes() {
	p.nodes = make([]node, 0, len(p.in.Nodes))
	for i := range p.in.Nodes {
		n := &p.in.Nodes[i]
		settings := p.in.View.Cluster.Nodes[n.Name]
		p.nodes = append(p.nodes, node{
			name:         n.Name,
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
	slices.SortFunc(p.nodes, func(a, b node) int { return strings.Compare(a.name, b.name) })
	for i := range p.nodes {
		n := &p.nodes[i]
		p.nodeAt[n.name] = i
		n.standing = p.standing(n)
		if n.down() {
			p.down++
		}
	}
	if p.down > 0 && p.paused() {
		p.out.wakeAt(p.in.MassLossUntil)
	}
}

// indexServices gathers services from the view, the records and the replicas,
// so that none of the three can be forgotten when the others have moved on.
func (p *pass) indexServices() {
	for name, a := range p.in.View.Deployments {
		if a.Desired == nil {
			continue
		}
		for i := range a.Desired.Services {
			spec := &a.Desired.Services[i]
			s := p.service(cluster.ServiceKey{Deployment: name, Service: spec.Name})
			s.spec = spec
		}
	}
	for i := range p.in.Services {
		rec := &p.in.Services[i]
		s := p.service(cluster.ServiceKey{Deployment: rec.Deployment, Service: rec.Name})
		s.old, s.rec = rec, *rec
	}
	for _, d := range p.in.Deployments {
		if a := p.in.View.Deployments[d.Name]; a != nil && a.Desired != nil && d.Converged == a.Revision {
			for i := range a.Desired.Services {
				p.service(cluster.ServiceKey{Deployment: d.Name, Service: a.Desired.Services[i].Name}).proved = true
			}
		}
	}
	p.gather()
	slices.SortFunc(p.services, func(a, b *service) int { return compareKeys(a.key, b.key) })
	for _, s := range p.services {
		sortReplicas(s.replicas)
		if s.accepted != nil {
			s.previous = previousSpec(s.accepted, s.key.Service, s.spec)
		}
	}
}

// gather gives each service its replicas. They share one array, as there may be
// ten thousand of them.
func (p *pass) gather() {
	of := make([]*service, len(p.in.Replicas))
	for i := range p.in.Replicas {
		r := &p.in.Replicas[i]
		of[i] = p.service(cluster.ServiceKey{Deployment: r.Deployment, Service: r.Service})
		of[i].count++
	}
	all := make([]*cluster.Replica, len(p.in.Replicas))
	for _, s := range p.services {
		s.replicas, all = all[:0:s.count], all[s.count:]
	}
	for i, s := range of {
		s.replicas = append(s.replicas, &p.in.Replicas[i])
	}
}

// service returns the service of that key and makes it when it is new.
func (p *pass) service(key cluster.ServiceKey) *service {
	if s := p.byKey[key]; s != nil {
		return s
	}
	a := p.in.View.Deployments[key.Deployment]
	s := &service{key: key, accepted: a, untouchable: a != nil && a.Desired == nil}
	s.rec.Deployment, s.rec.Name = key.Deployment, key.Service
	p.byKey[key] = s
	p.services = append(p.services, s)
	return s
}

// previousSpec returns the spec that a service had in the accepted revision
// before, or nil when it had none or has the same now.
func previousSpec(a *cluster.Accepted, name string, spec *desired.Service) *desired.Service {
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
	for _, s := range p.services {
		for i, r := range s.replicas {
			if !r.Phase.Final() {
				p.settleOn(s, i)
			}
			if r.Serial >= s.rec.NextSerial {
				s.rec.NextSerial = r.Serial + 1
			}
		}
		if s.old == nil {
			s.rec.NextSerial = max(s.rec.NextSerial, p.in.Index*serialsPerEntry)
		}
		s.rec.NextSerial = max(s.rec.NextSerial, 1)
	}
}

// settleOn books the i-th replica of s, which is not final, on its node, or
// takes it for lost when its node is gone.
func (p *pass) settleOn(s *service, i int) {
	r := s.replicas[i]
	n := p.node(r.Node)
	if p.isLost(s, r, n) {
		s.replicas[i] = p.markLost(r, n)
		return
	}
	if n == nil {
		return
	}
	p.indexFence(s, r, n)
	if n.down() || n.standing == nodeLeaves || n.standing == nodeDrains {
		s.uprooted = true
	}
	if s.spec == nil || s.spec.Mode != desired.Global {
		n.apps++
	}
	spec := s.likelySpecOf(r)
	n.occupy(spec, r.ID)
	n.attach(s.networksFor(spec))
	if r.Stop {
		p.ends(s, r)
	}
}

// node returns the node of that name, or nil.
func (p *pass) node(name string) *node {
	if i, ok := p.nodeAt[name]; ok {
		return &p.nodes[i]
	}
	return nil
}

// specOf returns the spec that r runs, or nil when the view no longer has it.
func (s *service) specOf(r *cluster.Replica) *desired.Service {
	switch {
	case s.spec != nil && s.spec.SpecHash == r.SpecHash:
		return s.spec
	case s.previous != nil && s.previous.SpecHash == r.SpecHash:
		return s.previous
	}
	return nil
}

// likelySpecOf is specOf, and the present spec where that is not known: what a
// service reserves and publishes rarely changes.
func (s *service) likelySpecOf(r *cluster.Replica) *desired.Service {
	if spec := s.specOf(r); spec != nil {
		return spec
	}
	return s.spec
}

// occupy books a replica of spec on n.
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

// hand counts the replicas of s on each node, for the filters and strategies.
// Few services place anything in a pass, so this is done when one first does.
func (p *pass) hand(s *service) {
	if p.inHand == s {
		return
	}
	for _, i := range p.touched {
		p.nodes[i].here = 0
	}
	p.inHand, p.touched = s, p.touched[:0]
	for _, r := range s.replicas {
		if i, ok := p.nodeAt[r.Node]; ok && !r.Phase.Final() {
			p.countOn(i)
		}
	}
	for _, i := range s.booked { // exchange comes back to a service
		p.countOn(i)
	}
}

// countOn adds a replica of the service in hand to the i-th node.
func (p *pass) countOn(i int) {
	p.nodes[i].here++
	p.touched = append(p.touched, i)
}
