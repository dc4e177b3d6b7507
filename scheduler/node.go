package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

// nodeStatus is a node's status for scheduling. It is derived from the node's state, its
// availability in cluster.yaml, and the mass-loss pause.
type nodeStatus int

const (
	// nodeActive means that the node is Ready and accepts replicas.
	nodeActive nodeStatus = iota
	// nodeLeaving means that the node is Ready, but cluster.yaml removes it. It accepts no replicas,
	// and its replicas are moved while it still runs.
	nodeLeaving
	// nodeUnresponsive means that the node is NotReady or Suspect, or Down during a mass-loss
	// pause. It accepts no replicas, and its replicas are not moved.
	nodeUnresponsive
	// nodeGone means that the node is Down. Its replicas are marked lost, except for replicas that
	// wait for a volume on a node that is not removed. The state machine refuses to lose a replica on
	// a member in any other state, even if cluster.yaml removes that member.
	nodeGone
	// nodePaused means that the node is Ready, but cluster.yaml pauses it or its disk is full. It
	// keeps its replicas and accepts no new ones.
	nodePaused
	// nodeDraining means that the node is Ready, but cluster.yaml drains it. It accepts no new
	// replicas, and its replicas are moved if they fit elsewhere (drain.go).
	nodeDraining
)

// keepsReplicas reports whether replicas may continue to run on the node.
func (s nodeStatus) keepsReplicas() bool {
	return s == nodeActive || s == nodePaused || s == nodeDraining
}

// statusOf returns the scheduling status of n.
func (p *pass) statusOf(n *node) nodeStatus {
	switch {
	case n.removed && n.state == cluster.NodeDown:
		return nodeGone
	case n.removed && n.state == cluster.NodeReady:
		return nodeLeaving
	case n.state == cluster.NodeReady && n.availability == desired.NodePause:
		return nodePaused
	case n.state == cluster.NodeReady && n.availability == desired.NodeDrain:
		return nodeDraining
	case n.state == cluster.NodeReady && n.record.Cause == cluster.NodeDiskFull:
		return nodePaused
	case n.state == cluster.NodeReady:
		return nodeActive
	case n.state == cluster.NodeDown && !p.in.inMassLossPause():
		return nodeGone
	}
	return nodeUnresponsive
}

// inMassLossPause reports whether a mass-loss pause is in effect (see Input.MassLossUntil). The
// pause does not apply to removed nodes, because their removal was deliberate.
func (in *Input) inMassLossPause() bool { return in.Now.Before(in.MassLossUntil) }

// pauseReason returns the reason that services show during a mass-loss pause.
func (ns *nodeSet) pauseReason(in *Input) string {
	members := 0
	for i := range ns.all {
		if !ns.all[i].removed {
			members++
		}
	}
	are := "nodes are"
	if ns.down == 1 {
		are = "nodes is"
	}
	return fmt.Sprintf("%d of %d %s down, which may be a network fault; waiting until %s before moving replicas",
		ns.down, members, are, timeOfDay(in.MassLossUntil))
}

// down reports whether n is Down and expected to return. It is false for a removed node.
func (n *node) down() bool { return n.state == cluster.NodeDown && !n.removed }

// stateText returns the state of n for use in a message, as in "which is down".
func (n *node) stateText() string {
	switch {
	case n.removed:
		return "removed"
	case n.state == cluster.NodeDown:
		return "down"
	}
	return string(n.state)
}

// refusalStates names the states in a message that explains why no node fits, worst state first.
func refusalStates() []string {
	return []string{
		string(cluster.NodeDown), string(desired.NodeRemoved), string(cluster.NodeSuspect), string(cluster.NodeNotReady),
		"paused", "drained", "out of disk space",
	}
}

// orderDiskFull is the index of "out of disk space" in refusalStates.
const orderDiskFull = 6

// stateOrder returns the index of n's state in refusalStates.
func (n *node) stateOrder() int {
	switch {
	case n.state == cluster.NodeDown && !n.removed:
		return 0
	case n.removed:
		return 1
	case n.state == cluster.NodeSuspect:
		return 2
	case n.status == nodePaused && n.availability != desired.NodePause:
		return orderDiskFull
	case n.status == nodePaused:
		return 4
	case n.status == nodeDraining:
		return 5
	}
	return 3
}

// isDown reports whether the named node is Down and not removed.
func (ns *nodeSet) isDown(name string) bool {
	n := ns.named(name)
	return n != nil && n.down()
}

// isReady reports whether the named node is Ready, and so will carry out the plan.
func (ns *nodeSet) isReady(name string) bool {
	n := ns.named(name)
	return n != nil && n.state == cluster.NodeReady
}

// isServing reports whether r is healthy and its node is reachable. A replica on a node that is
// Suspect, Down or shut down may be dead, and traffic already avoids it.
func (ns *nodeSet) isServing(s *service, r *cluster.Replica) bool {
	if !s.healthy(r) {
		return false
	}
	n := ns.named(r.Node)
	return n != nil && n.record.TakesTraffic()
}

// markLost returns a copy of r in the Lost phase, as it will be after this plan.
func (p *pass) markLost(r *cluster.Replica, n *node) *cluster.Replica {
	c := *r
	c.Phase, c.FinishedAt, c.Reason, c.ReasonCode = cluster.Lost, p.now, lossReason(r.Node, n), cluster.ReplicaOther
	p.lost[&c] = true
	return &c
}

func lossReason(name string, n *node) string {
	switch {
	case n == nil:
		return "node " + name + " is not a cluster member"
	case n.removed:
		return "node " + name + " was removed"
	}
	return "node " + name + " is down"
}

// lose adds the lost replicas of s to the plan.
func (p *pass) lose(s *service) {
	for _, r := range s.replicas {
		if p.lost[r] {
			n := p.nodes.named(r.Node)
			p.volumes.recordLoss(s, r, n)
			p.out.lose(s, r, n)
		}
	}
}

// addWaitReasons adds reasons to s if it waits for Down nodes or for its data.
func (p *pass) addWaitReasons(s *service) {
	if s.onDisruptedNode && p.in.inMassLossPause() && slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool {
		return active(r) && p.nodes.isDown(r.Node) && !p.volumes.pinned(s, r)
	}) {
		s.addReason(reasonPause, reason{code: cluster.ServiceMassLossPause, text: p.nodes.pauseReason(p.in)})
	}
	for i := range s.slots {
		if sl := &s.slots[i]; sl.waits {
			s.addReason(reasonVolume, sl.why)
			return
		}
	}
	p.volumePlacer.reportPlacementConflict(s)
	s.addReason(reasonVolume, volumeReason(p.paths.conflict(s)))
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
	knownAddresses          addressIndex // of all nodes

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

// named returns the node with that name, or nil.
func (ns *nodeSet) named(name string) *node {
	if i, ok := ns.at[name]; ok {
		return &ns.all[i]
	}
	return nil
}

// occupy adds a replica to the usage of n.
func (n *node) occupy(needs need, id string) {
	n.replicas++
	n.usedCPU += needs.cpu
	n.usedMemory += needs.memory
	for _, port := range needs.ports {
		n.ports = append(n.ports, portUse{port: port, owner: id})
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

// hasOutage reports whether the replicas of the named node cannot be assumed to run.
func (ns *nodeSet) hasOutage(name string) bool {
	n := ns.named(name)
	return n != nil && !n.removed && n.record.Outage() != ""
}
