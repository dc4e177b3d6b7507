package scheduler

import (
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// placer chooses the nodes for replicas, and explains why no node fits.
type placer struct {
	now      time.Time
	nodes    *nodeSet
	services *serviceSet
	volumes  *volumeSet
	paths    *hostPaths
	images   *imageChecker
	mesh     *meshPass
	out      *builder

	imageNodes map[string][]bool // cache of nodesWithImage, built on first use
}

// request is a placement request for one spec of a service. It is reused for all replicas of that
// spec in a pass.
type request struct {
	service  *service
	spec     *desired.Service
	networks []int32 // mesh network numbers
	// eligible reports, by node index, whether the spec's constraints and hosts allow the node. It
	// is nil if the spec has neither.
	eligible []bool
	ranking  *ranking // built when a replica first needs a node other than its preferred one

	// colocated are the services that must run on the same node, so the node must fit them too.
	colocated []*desired.Service

	// The remaining fields are set for each replica.
	pin         string
	slot        *slot
	leaving     *cluster.Replica // the replica that is being replaced
	stopsFirst  bool             // the replica being replaced stops before the new replica starts
	afterEnding bool             // assume that the replicas in node.ending have ended
	full        []string         // nodes without disk space for the replica; see avoiding
	stays       bool             // the slot is already on the node being checked
}

// request returns the placement request of s for spec, creating it if necessary.
func (ns *nodeSet) request(s *service, spec *desired.Service) *request {
	for _, q := range s.requests {
		if q.spec == spec {
			return q
		}
	}
	q := &request{service: s, spec: spec, networks: s.networksFor(spec), eligible: ns.eligibleNodes(spec)}
	s.requests = append(s.requests, q)
	return q
}

// probe prepares the request of s for checking where a replica of its current spec would fit. The
// parameters set the request's fields of the same names.
func (ns *nodeSet) probe(s *service, pin string, sl *slot, leaving *cluster.Replica) *request {
	q := ns.request(s, s.spec)
	q.pin, q.slot, q.leaving, q.stopsFirst = pin, sl, leaving, false
	ns.countReplicas(s)
	return q
}

// staysWithData reports whether the slot has already run on the node of its data, and so may stay
// there regardless of its placement rules.
func (q *request) staysWithData() bool {
	return q.slot != nil && (q.slot.home != nil && q.slot.ranOnHome || q.slot.path.own)
}

// admits reports whether the constraints and hosts allow the replica on the i-th node.
func (q *request) admits(i int) bool { return q.eligible == nil || q.eligible[i] || q.staysWithData() }

// eligibleNodes reports, by node index, whether spec passes fixedRefusal on the node. It
// returns nil if spec has no such rules. Services with the same rules share the cached result.
func (ns *nodeSet) eligibleNodes(spec *desired.Service) []bool {
	addresses := publishedAddresses(spec)
	if len(spec.Placement.Constraints) == 0 && spec.Placement.Strategy != desired.Hosts && addresses == "" {
		return nil
	}
	key := placementKey(spec.Placement) + addresses
	if known, ok := ns.eligible[key]; ok {
		return known
	}
	admitted := make([]bool, len(ns.all))
	for i := range ns.all {
		admitted[i] = fixedRefusal(spec, &ns.all[i]).kind == fits
	}
	ns.eligible[key] = admitted
	return admitted
}

// placementKey returns a cache key for the constraints and hosts of a placement. Each part is
// quoted, so that different rules cannot produce the same key.
func placementKey(pl desired.Placement) string {
	var b strings.Builder
	for _, c := range pl.Constraints {
		b.WriteString(strconv.Quote(c.Key) + strconv.FormatBool(c.Equal) + strconv.Quote(c.Value))
	}
	if pl.Strategy == desired.Hosts {
		b.WriteByte('@')
		for _, h := range pl.Hosts {
			b.WriteString(strconv.Quote(h))
		}
	}
	return b.String()
}

// isEligible reports whether the constraints and hosts of s allow the i-th node.
func (ns *nodeSet) isEligible(s *service, i int) bool {
	q := ns.request(s, s.spec)
	return q.eligible == nil || q.eligible[i]
}

// pick returns the index of the node for one more replica, or -1. It chooses the preferred node if
// the replica fits there, so that slots stay where they are.
func (pl *placer) pick(q *request, prefer string) int {
	pl.nodes.countReplicas(q.service)
	if q.pin != "" {
		prefer = q.pin
	}
	if i, ok := pl.nodes.at[prefer]; ok && (pl.filterNode(q, i).kind == fits || q.restartsOn(&pl.nodes.all[i]) && pl.mayStay(q, i)) {
		return i
	}
	if q.pin != "" {
		return -1
	}
	if q.ranking == nil {
		// Constraints and resources rule out many nodes cheaply. The loop below runs the other
		// filters only on the best-ranked nodes.
		q.ranking = pl.rank(q, func(i int) bool { return q.admits(i) && capacityRefusal(q, &pl.nodes.all[i]).kind == fits })
	}
	for i := q.ranking.best(); i >= 0; i = q.ranking.best() {
		if pl.filterNode(q, i).kind == fits {
			return i
		}
		q.ranking.drop(i) // a rejected node stays rejected for the rest of the pass
	}
	return pl.fallbackNode(q)
}

// book reserves resources on the i-th node for a new replica of spec, and updates the rankings of
// s.
func (ns *nodeSet) book(s *service, spec *desired.Service, i int, id string) {
	ns.all[i].occupy(needOf(s, spec), id)
	ns.all[i].attach(s.networksFor(spec))
	ns.countOn(i)
	s.booked = append(s.booked, i)
	for _, q := range s.requests {
		if q.ranking != nil {
			q.ranking.count(i, 1)
		}
	}
}

// place chooses a node as pick does, and allocates the replica's addresses there. If allocation
// fails, it tries the next best node.
func (pl *placer) place(q *request, prefer string) int {
	for {
		i := pl.pick(q, prefer)
		if i < 0 || len(q.networks) == 0 {
			return i
		}
		if pl.mesh.allocateSlices(&pl.nodes.all[i], q.networks, 1) == nil {
			pl.out.dependOnMesh(&pl.nodes.all[i])
			return i
		}
	}
}
