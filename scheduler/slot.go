package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// slot is one place of a service: what runs in it and what last ended in it.
// Besides a replica that is stopping it holds at most an old and a current one,
// and both only while a start-first rollout replaces one by the other.
type slot struct {
	number int
	// pin is the only node that the slot may be on: that of a global service's
	// slot, or the one that has its data. "" is any.
	pin string
	// home is the data that the slot goes on with; nil when it begins with none.
	home *dataSet
	// data are all the data sets that it goes on with, home the first of them.
	data []*dataSet
	// settled says that the service ran there before: it may go on there whatever
	// its placement says now.
	settled bool
	// waits is set when the slot cannot run for want of its data, for the reason why.
	// Nothing is done about such a slot, and nothing waits for it.
	waits bool
	why   reason
	// follows says that it waits for the owner of its network.
	follows bool
	// keeper is the record that alone says where the data is; nil once that is
	// recorded itself.
	keeper *cluster.Replica
	// homeless is set when the slot is empty and no node can take what it is to
	// run: a rollout goes on without it.
	homeless bool
	// yields is set when the old replica stops first because there is no room for both,
	// stuck when not even that would help.
	yields, stuck bool
	// drains is set when the old replica runs the present spec, and leaves only because
	// its node is drained.
	drains   bool
	replicas []*cluster.Replica // by age

	current  *cluster.Replica   // runs the spec, on a node that qualifies
	old      *cluster.Replica   // to be replaced
	extra    []*cluster.Replica // more of either than there may be
	stopping int                // told to stop and not final yet
	last     *cluster.Replica   // the newest that is final
	touched  bool               // this pass created or stopped something here
}

// classify sorts the slot's replicas into the fields above. A stale run is never sl.last.
func (p *pass) classify(s *service, sl *slot) {
	for _, r := range sl.replicas {
		switch {
		case r.Phase.Final():
			if !s.stale(r) && (s.triggered() || !s.did(sl.last)) {
				sl.last = r
			}
		case r.Stop:
			sl.stopping++
		case r.SpecHash == s.spec.SpecHash && !s.leaves(sl, r) && !p.misplaced(s, sl, r):
			sl.current = p.keepBetter(s, sl, sl.current, r)
		default:
			sl.old = p.keepBetter(s, sl, sl.old, r)
		}
	}
}

// keepBetter returns the one of two replicas that serves better, the older one
// of equals, and puts the other among the slot's extra ones.
func (p *pass) keepBetter(s *service, sl *slot, a, b *cluster.Replica) *cluster.Replica {
	if a == nil {
		return b
	}
	if !p.carries(s, a) && p.carries(s, b) {
		a, b = b, a
	}
	sl.extra = append(sl.extra, b)
	return a
}

// misplaced reports whether r must move because its node does not qualify any
// more. A volume stays where it is unless its node is removed, and nothing
// moves off a node that does not answer.
func (p *pass) misplaced(s *service, sl *slot, r *cluster.Replica) bool {
	if sl.pin == "" && !s.uprooted && p.request(s, s.spec).admitted == nil {
		return false
	}
	i, known := p.nodeAt[r.Node]
	switch {
	case !known:
		return false
	case !p.nodes[i].standing.keeps() || hasVolume(s.spec) || sl.home != nil:
		return p.nodes[i].standing == nodeLeaves || sl.home != nil && sl.home.Binds() && sl.home.Node != r.Node
	}
	return sl.pin != "" && sl.pin != r.Node || !p.qualifies(s, i) || p.leftBehind(s, sl, r)
}

// hasVolume reports whether the service keeps data on its node.
func hasVolume(spec *desired.Service) bool {
	return spec != nil && slices.ContainsFunc(spec.Container.Mounts, func(m desired.Mount) bool {
		return m.Kind == desired.VolumeMount && m.Volume != ""
	})
}

// chooseSlots splits the slots that exist into wanted and surplus ones and adds
// those that are missing.
func (p *pass) chooseSlots(s *service) {
	p.readMove(s)
	groups := groupSlots(s.replicas, s.spec.Replicas)
	switch {
	case s.spec.Mode == desired.Global:
		p.chooseGlobal(s, groups)
	case p.volumes.records && s.ownsData():
		p.chooseByData(s, groups)
	default:
		p.chooseReplicated(s, groups)
	}
	p.house(s)
	p.join(s)
	for i := range s.slots {
		s.slots[i].keeper = p.keeperOf(s, &s.slots[i])
		p.classify(s, &s.slots[i])
	}
}

// fallback is the spec that an empty slot gets: the present one, or that before
// while the rollout of the present one is paused.
func (s *service) fallback() *desired.Service {
	before := s.rollbackSpec()
	if s.rec.Rollout.State == cluster.RolloutPaused && s.rec.Rollout.SpecHash == s.spec.SpecHash && before != nil {
		return before
	}
	return s.spec
}

// rollbackSpec returns the spec that a paused rollout falls back to. It returns nil if the current
// revision has converged, or if the previous spec had no replicas, may not run again or would
// endanger data.
func (s *service) rollbackSpec() *desired.Service {
	if s.previous == nil || s.proved || s.noFallback || s.previous.Mode != desired.Global && s.previous.Replicas == 0 || s.accepted.Previous.NoReturn != "" {
		return nil
	}
	return s.previous
}

// steady reports whether a service is exactly what is wanted and recorded as
// such: a healthy replica of the spec in each slot, on a node that qualifies,
// and nothing else. There is nothing to decide about it, and its slots need not
// be worked out: without any, it counts as whole and as up. Nearly all services
// are steady nearly always, which is what makes a pass over a large fleet cheap.
func (p *pass) steady(s *service) bool {
	if s.old == nil || s.triggered() || s.uprooted || p.missingAddresses(s) != "" || s.rec.Reason != "" || s.rec.NextSerial != s.old.NextSerial ||
		s.rec.Rollout.SpecHash != s.spec.SpecHash ||
		s.rec.Rollout.State == cluster.RolloutProgressing || s.rec.Rollout.State == cluster.RolloutPaused ||
		s.spec.Mode == desired.Global || len(s.replicas) != s.spec.Replicas {
		return false
	}
	if !p.housed(s) || p.owner(s) != nil || len(p.joiners(s)) > 0 {
		return false
	}
	admitted := p.admitted(s.spec)
	for i, r := range s.replicas {
		switch {
		case r.Stop, r.SpecHash != s.spec.SpecHash, !s.healthy(r),
			i > 0 && s.replicas[i-1].Slot == r.Slot:
			return false
		case admitted != nil:
			if at, known := p.nodeAt[r.Node]; !known || !admitted[at] {
				return false
			}
		}
	}
	return true
}

// groupSlots cuts sorted replicas into slots, with room for want of them.
func groupSlots(replicas []*cluster.Replica, want int) []slot {
	count := 0
	for i, r := range replicas {
		if i == 0 || r.Slot != replicas[i-1].Slot {
			count++
		}
	}
	groups := make([]slot, 0, max(count, want))
	for start := 0; start < len(replicas); {
		end := start + 1
		for end < len(replicas) && replicas[end].Slot == replicas[start].Slot {
			end++
		}
		groups = append(groups, slot{number: replicas[start].Slot, replicas: replicas[start:end]})
		start = end
	}
	return groups
}

// chooseReplicated keeps the slots that serve best, the lowest of equals, and
// fills up with the lowest free numbers. Slots keep their numbers.
func (p *pass) chooseReplicated(s *service, groups []slot) {
	want := max(s.spec.Replicas, 0)
	if len(groups) > want {
		order := make([]int, len(groups))
		for i := range order {
			order[i] = i
		}
		slices.SortStableFunc(order, func(a, b int) int { return p.compareWorth(s, &groups[a], &groups[b]) })
		keep := make([]bool, len(groups))
		for _, i := range order[:want] {
			keep[i] = true
		}
		for i := range groups {
			if keep[i] {
				s.slots = append(s.slots, groups[i])
			} else {
				s.surplus = append(s.surplus, groups[i])
			}
		}
		return
	}
	s.fillUp(groups)
}

// fillUp adds new slots to those that are kept, which are sorted by number.
func (s *service) fillUp(kept []slot) {
	s.slots = kept
	if len(kept) >= s.spec.Replicas {
		return
	}
	numbers := freeNumbers(kept)
	for len(s.slots) < s.spec.Replicas {
		s.slots = append(s.slots, slot{number: numbers()})
	}
	slices.SortFunc(s.slots, func(a, b slot) int { return a.number - b.number })
}

// compareWorth orders slots for scaling down; the last ones go. Of two with a
// volume in which nothing is left but records, the one that ended later is still
// wanted, and the other merely remembered.
func (p *pass) compareWorth(s *service, a, b *slot) int {
	x, y := p.worth(s, a), p.worth(s, b)
	if x == onlyRecords && y == onlyRecords && hasVolume(s.spec) {
		return ended(b).Compare(ended(a))
	}
	return x - y
}

// ended is when the newest replica of a slot did.
func ended(sl *slot) time.Time { return sl.replicas[len(sl.replicas)-1].FinishedAt }

// onlyRecords is the worth of a slot in which everything is final.
const onlyRecords = 3

// worth ranks a slot by the best that is in it; the lowest is the best. What
// stops on a node that does not answer is the last: that may never end.
func (p *pass) worth(s *service, sl *slot) int {
	worth := onlyRecords + 1
	for _, r := range sl.replicas {
		switch {
		case r.Phase.Final():
			worth = min(worth, onlyRecords)
		case r.Stop && p.acts(r.Node):
			worth = min(worth, 2)
		case r.Stop:
		case p.carries(s, r):
			return 0
		default:
			worth = min(worth, 1)
		}
	}
	return worth
}

// freeNumbers returns a function that counts through the slot numbers, from 1,
// that no group has. The groups are sorted by number.
func freeNumbers(groups []slot) func() int {
	next, i := 0, 0
	return func() int {
		next++
		for i < len(groups) && groups[i].number <= next {
			if groups[i].number == next {
				next++
			}
			i++
		}
		return next
	}
}

// chooseGlobal gives each node that qualifies one slot. A node that does not
// answer keeps the one it has and gets none; one that is gone has none but for
// a volume. Slots in which something is meant to run come before those that are
// only remembered.
func (p *pass) chooseGlobal(s *service, groups []slot) {
	taken := make(map[string]bool, len(p.nodes))
	ending := p.endingGlobals(s, groups)
	for _, running := range []bool{true, false} {
		for _, g := range groups {
			node, runs := home(g.replicas)
			if runs != running {
				continue
			}
			i, known := p.nodeAt[node]
			if !known || taken[node] || ending[g.number] || !p.keepsGlobal(s, i) && !p.remembersJob(s, i, g.replicas) {
				s.surplus = append(s.surplus, g)
				continue
			}
			taken[node], g.pin = true, node
			s.slots = append(s.slots, g)
		}
	}
	numbers := freeNumbers(groups)
	for i := range p.nodes {
		n := &p.nodes[i]
		if n.takesGlobal() && !taken[n.name] && p.qualifies(s, i) {
			s.slots = append(s.slots, slot{number: numbers(), pin: n.name})
		}
	}
	slices.SortFunc(s.slots, func(a, b slot) int { return a.number - b.number })
}

// keepsGlobal reports whether the i-th node keeps the slot that a global
// service has on it.
func (p *pass) keepsGlobal(s *service, i int) bool {
	switch n := &p.nodes[i]; n.standing {
	case nodeServes, nodePaused, nodeDrains:
		return p.qualifies(s, i)
	case nodeSilent:
		return true
	case nodeGone:
		return !n.removed && hasVolume(s.spec)
	default:
		return false
	}
}

// home is the node that a slot's replicas are on: that of the oldest one which
// is meant to run, else that of the newest.
func home(replicas []*cluster.Replica) (node string, runs bool) {
	for _, r := range replicas {
		if !r.Stop && !r.Phase.Final() {
			return r.Node, true
		}
	}
	return replicas[len(replicas)-1].Node, false
}

// healthy reports whether r serves as its own spec asks.
func (s *service) healthy(r *cluster.Replica) bool { return r.Serving(s.specOf(r)) }

// settled reports whether r passed the gate of a rollout: its healthcheck says so, and
// it stayed well for as long as it is watched. When only time is missing, at is the moment
// that it will have passed.
func (p *pass) settled(s *service, r *cluster.Replica) (ok bool, at time.Time) {
	if !s.healthy(r) || s.spec.Job { // a job passes by its end alone
		return false, time.Time{}
	}
	at = settledAt(s, r)
	return !p.now.Before(at), at
}

// settledAt is when a healthy replica of the present spec passes the gate.
func settledAt(s *service, r *cluster.Replica) time.Time {
	return r.HealthyAt.Add(monitorOf(s.spec, r.Phase == cluster.Healthy))
}

// monitorOf is how long a replica of spec has to stay well before it passes the gate. What a
// healthcheck says is enough, unless the file asks for more.
func monitorOf(spec *desired.Service, checked bool) time.Duration {
	if checked && !spec.Update.MonitorGiven {
		return 0
	}
	return spec.Update.Monitor
}

// completed reports whether the slot's last replica did the work of the present spec.
func (s *service) completed(sl *slot) bool {
	return sl.current == nil && s.did(sl.last)
}
