package scheduler

import (
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// request asks for nodes for replicas of one spec of the service in hand.
type request struct {
	service  *service
	spec     *desired.Service
	networks []int32 // of the mesh
	// admitted has a false for each node that the spec's fixed rules exclude;
	// nil when there are none.
	admitted []bool
	ranking  *ranking // made when the first free choice is due

	// tenants are services that share a volume with spec which is nowhere yet: the
	// node must suit them too.
	tenants []*desired.Service

	// Of one pick:
	pin     string
	slot    *slot
	leaving *cluster.Replica // makes room for the new one in its slot
	frees   bool             // and does so before the new one starts
	later   bool             // what is on its way out has ended
	stays   bool             // it is asked of the node that the slot is on already
}

// request returns the service's request for spec.
func (p *pass) request(s *service, spec *desired.Service) *request {
	for _, q := range s.requests {
		if q.spec == spec {
			return q
		}
	}
	q := &request{service: s, spec: spec, networks: s.networksFor(spec), admitted: p.admitted(spec)}
	s.requests = append(s.requests, q)
	return q
}

// settled reports whether the slot goes on where its data is, whatever its placement
// says now.
func (q *request) settled() bool { return q.slot != nil && q.slot.home != nil && q.slot.settled }

// admits reports whether constraints and hosts let the replica run on the i-th node.
func (q *request) admits(i int) bool { return q.admitted == nil || q.admitted[i] || q.settled() }

// admitted says for each node whether constraints and hosts let spec run there;
// nil when it has neither. Services with the same rules share the answer.
func (p *pass) admitted(spec *desired.Service) []bool {
	if len(spec.Placement.Constraints) == 0 && spec.Placement.Strategy != desired.Hosts {
		return nil
	}
	key := placementKey(spec.Placement)
	if known, ok := p.eligible[key]; ok {
		return known
	}
	admitted := make([]bool, len(p.nodes))
	for i := range p.nodes {
		admitted[i] = fixedRefusal(spec, &p.nodes[i]).kind == fits
	}
	p.eligible[key] = admitted
	return admitted
}

// placementKey is equal for placements with equal fixed rules. Every part is
// quoted, so that no two rules can run together.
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

// qualifies reports whether the fixed rules of s admit the i-th node.
func (p *pass) qualifies(s *service, i int) bool {
	q := p.request(s, s.spec)
	return q.admitted == nil || q.admitted[i]
}

// pick returns the index of the node for one more replica, or -1. The preferred
// node wins when it fits, so that a slot stays where it is.
func (p *pass) pick(q *request, prefer string) int {
	p.hand(q.service)
	if q.pin != "" {
		prefer = q.pin
	}
	if i, ok := p.nodeAt[prefer]; ok && (p.refuse(q, i).kind == fits || q.restartsOn(&p.nodes[i]) && p.mayStay(q, i)) {
		return i
	}
	if q.pin != "" {
		return -1
	}
	if q.ranking == nil {
		// Constraints and room refuse many nodes at once. The other filters are asked
		// below, of the few nodes that come first.
		q.ranking = p.rank(q, func(i int) bool { return q.admits(i) && roomRefusal(q, &p.nodes[i]).kind == fits })
	}
	for i := q.ranking.best(); i >= 0; i = q.ranking.best() {
		if p.refuse(q, i).kind == fits {
			return i
		}
		q.ranking.drop(i) // what refuses now refuses to the end of the pass
	}
	return p.stay(q)
}

// book takes the place on node i for a replica of spec and keeps the rankings
// of the service in hand in order.
func (p *pass) book(s *service, spec *desired.Service, i int, id string) {
	p.nodes[i].occupy(spec, id)
	p.nodes[i].attach(s.networksFor(spec))
	p.countOn(i)
	s.booked = append(s.booked, i)
	for _, q := range s.requests {
		if q.ranking != nil {
			q.ranking.add(i)
		}
	}
}
