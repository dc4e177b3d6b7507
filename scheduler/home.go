package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// house finds for each slot of s the node that has its data, and says why a slot
// must wait for it. A slot without data begins with volumes of its own.
func (p *pass) house(s *service) {
	spec := s.fallback()
	uses := s.usesOf(spec)
	if len(uses) == 0 && p.volumes.unnamed[s.key] == nil {
		return
	}
	if why := p.unintendedSwitch(s, spec, uses); why != "" {
		p.refuseSwitch(s, why)
		return
	}
	global := s.spec.Mode == desired.Global
	allotted := make([]map[int]*dataSet, len(uses))
	for i, u := range uses {
		if !global {
			allotted[i] = p.divide(s, u)
		}
	}
	for i := range s.slots {
		sl := &s.slots[i]
		var homes []*dataSet
		missing := "" // why a volume of which there are no data may not begin
		for at, u := range uses {
			d := allotted[at][sl.number]
			if global {
				d = p.setOn(u.Engine, sl.pin)
			}
			if d != nil && !d.isVacant() {
				homes = append(homes, d)
			} else if missing == "" {
				missing = p.mayBegin(s, u)
			}
			if d != nil && missing == "" && !global {
				missing = p.unsure(sl, d, allotted[at], u.Home == "")
			}
		}
		if d := p.unnamedOf(s, spec, sl); d != nil {
			homes = append(homes, d)
			if missing == "" && !global {
				missing = p.unsure(sl, d, nil, true)
			}
		}
		if len(homes) > 0 {
			p.settle(s, sl, homes)
		}
		if len(homes) == 0 && sl.pin == "" {
			sl.pin = p.namedNode(uses)
		}
		if sl.why.text == "" {
			sl.why = volumeReason(cmp.Or(missing, p.awaitFence(sl, uses)))
		}
		sl.waits = sl.why.text != ""
	}
}

// namedNode is where volumes are to begin, by their file. What was lost there begins elsewhere until
// that node is back.
func (p *pass) namedNode(uses []volumeUse) string {
	for _, u := range uses {
		if u.Node != "" && (p.acts(u.Node) || p.lostData(u.Engine) == nil) {
			return u.Node
		}
	}
	return ""
}

// housed reports whether each replica of s has its data, where it is to be.
func (p *pass) housed(s *service) bool {
	if len(p.volumes.sets) == 0 {
		return true
	}
	for _, u := range s.usesOf(s.spec) {
		for i, r := range s.replicas {
			if !u.together && slices.ContainsFunc(s.replicas[:i], func(o *cluster.Replica) bool { return o.Node == r.Node }) {
				return false // they shared it until now
			}
			if d := p.setOn(u.Engine, r.Node); d == nil || d.State == cluster.VolumeMissing || u.Home != "" && u.Home != r.Node || u.Node != "" && u.Node != r.Node {
				return false
			}
		}
	}
	return true
}

// settle makes the node of a slot's data its only one.
func (p *pass) settle(s *service, sl *slot, homes []*dataSet) {
	home := homes[0]
	sl.home, sl.data, sl.pin, sl.why = home, homes, home.Node, reason{}
	for _, d := range homes {
		switch {
		case d.Node != home.Node:
			sl.why = reasonf(cluster.ServiceVolumeUnavailable, "%s%s is on node %s, and %s on node %s: name one node for both with x-jaco-node, or %s",
				itsVolume, home.Engine, home.Node, d.Engine, d.Node, d.GiveUpAdvice())
		case sl.why.text == "":
			sl.why = volumeReason(p.awayReason(d))
		}
	}
	if why := p.handover(homes); why.text != "" {
		sl.why = why
	}
	for _, r := range sl.replicas {
		sl.settled = sl.settled || r.Node == home.Node && !neverRan(r)
	}
	sl.settled = sl.settled || p.owns(s, home)
}

// divide gives the slots of a service the data sets of a volume: each its own, and
// what is left to those that have none, the set that was used last first. With
// x-jaco-home there is one, on that node.
func (p *pass) divide(s *service, u volumeUse) map[int]*dataSet {
	var sets []*dataSet
	failingOver := p.lostData(u.Engine) != nil // then only the replacement counts
	for _, d := range p.volumes.sets[u.Engine] {
		if d.binds() && (u.Home == "" || u.Home == d.Node) && (!failingOver || d.State == cluster.VolumePlanned) {
			sets = append(sets, d)
		}
	}
	if u.Home != "" && len(sets) == 0 {
		d := p.setOn(u.Engine, u.Home)
		if d != nil && d.State == cluster.VolumeSuperseded {
			p.revive(d)
		}
		if d != nil && d.State == cluster.VolumeHeld {
			if !d.GivenUp.IsZero() { // named all the same: its file takes that back
				d.GivenUp, d.changed = signing.Hash{}, true
			}
			sets = append(sets, d)
		}
	}
	found := map[int]*dataSet{}
	if len(sets) == 0 {
		return found
	}
	if u.together && slices.ContainsFunc(sets, func(d *dataSet) bool { return d.Begun }) {
		// They share what there is, and not the empty volume that one was about to get.
		sets = slices.DeleteFunc(sets, func(d *dataSet) bool { return !d.Begun && !d.used })
	}
	taken := map[*dataSet]bool{}
	take := func(sl *slot, d *dataSet) {
		if d != nil && found[sl.number] == nil && (u.together || !taken[d]) {
			found[sl.number], taken[d] = d, true
		}
	}
	for i := range s.slots { // as this pass has decided
		if sl := &s.slots[i]; sl.home != nil {
			take(sl, setOf(sets, sl.home.Node))
		}
	}
	for i := range s.slots { // where a replica is, or was last
		sl := &s.slots[i]
		take(sl, setOf(sets, p.lastNode(s, sl)))
	}
	for i := range s.slots {
		sl := &s.slots[i]
		take(sl, newest(sets, func(d *dataSet) bool {
			return d.Slot == sl.number && d.Binds() && p.owns(s, d) && !taken[d]
		}))
	}
	for i := range s.slots {
		sl := &s.slots[i]
		take(sl, newest(sets, func(d *dataSet) bool { return d.Slot == sl.number && d.Binds() && !taken[d] }))
	}
	for i := range s.slots {
		sl := &s.slots[i]
		take(sl, newest(sets, func(d *dataSet) bool { return !taken[d] }))
		if u.together {
			take(sl, newest(sets, func(*dataSet) bool { return true }))
		}
	}
	return found
}

// owns reports whether s used a data set last.
func (p *pass) owns(s *service, d *dataSet) bool {
	return d.Service == s.key.Service && d.Deployment == s.key.Deployment
}

// lastNode is where a replica of the slot has volumes, or had them last; "" when none
// did. Where the records say who had what, only what is certain counts.
func (p *pass) lastNode(s *service, sl *slot) string {
	node := ""
	for _, r := range sl.replicas {
		if p.volumes.records && s.specOf(r) == nil {
			continue
		}
		if !neverRan(r) && len(s.usesOf(s.likelySpecOf(r))) > 0 {
			node = r.Node
			if active(r) && !r.Stop {
				return node
			}
		}
	}
	return node
}

// setOf is the data set of a node.
func setOf(sets []*dataSet, node string) *dataSet {
	for _, d := range sets {
		if d.Node == node {
			return d
		}
	}
	return nil
}

// newest returns the qualifying copy that ranks highest by cluster.CompareCopies, or nil.
func newest(sets []*dataSet, qualifies func(*dataSet) bool) *dataSet {
	var best *dataSet
	for _, d := range sets {
		if qualifies(d) && (best == nil || cluster.CompareCopies(&d.Volume, &best.Volume) > 0) {
			best = d
		}
	}
	return best
}

// unnamedOf is the volume of the slot that no file names, as far as spec mounts nothing
// else in its place: the one where the slot is, or was last, else the newest.
func (p *pass) unnamedOf(s *service, spec *desired.Service, sl *slot) *dataSet {
	sets := p.volumes.unnamed[s.key]
	if sets == nil {
		return nil
	}
	qualifies := func(d *dataSet) bool {
		return d.Slot == sl.number && d.binds() && !d.CoveredBy(spec) && (s.spec.Mode != desired.Global || d.Node == sl.pin)
	}
	for _, r := range slices.Backward(sl.replicas) {
		d := newest(sets, func(d *dataSet) bool { return d.Node == r.Node && qualifies(d) })
		if d != nil && !neverRan(r) {
			return d
		}
		if d == nil && !r.StartedAt.IsZero() && r.SpecHash == spec.SpecHash {
			return nil // it ran without: its image declares none any more
		}
	}
	return newest(sets, qualifies)
}

// mayBegin says why a service may not begin with an empty volume yet: there may be
// data that is meant. "": it may.
func (p *pass) mayBegin(s *service, u volumeUse) string {
	switch {
	case u.External && !p.volumes.records:
		return ""
	case u.External && slices.ContainsFunc(p.volumes.sets[u.Engine], (*dataSet).binds):
		return fmt.Sprintf("%s%s is external, and another replica has it: x-jaco-shared: true lets several write to it on one node", itsVolume, u.Engine)
	case u.External && u.Home == "":
		return fmt.Sprintf("%s%s is external, and on no node: make it where the service is to run (docker volume create %s)", itsVolume, u.Engine, u.Engine)
	case u.Home != "":
		return fmt.Sprintf("%s%s is not on node %s, which x-jaco-home names: copy the data there, or take that line away", itsVolume, u.Engine, u.Home)
	case u.Node != "" && p.node(u.Node) == nil:
		return fmt.Sprintf("%s%s is to be on node %s, which is no member: correct x-jaco-node", itsVolume, u.Engine, u.Node)
	case p.volumes.silent != "":
		return p.untold(u.Engine)
	}
	if u.From != "" && !u.Restores() && p.lostData(u.Engine) == nil && !slices.ContainsFunc(p.volumes.sets[u.Engine], (*dataSet).binds) { // else it is one more replica
		return fmt.Sprintf("%s%s, which x-jaco-from: %s means, is on no node: correct that line, or take it away to begin empty", itsVolume, u.Engine, u.From)
	}
	for _, l := range p.in.View.LeftVolumes {
		if l.Deployment != s.key.Deployment || l.Volume != u.Name {
			continue
		}
		if d := p.lastUsed(l.Engine); d != nil {
			l.Engine = d.Engine
			where := "it is on node " + d.Node
			if !d.UsedAt.IsZero() {
				where += ", last used " + d.UsedAt.UTC().Format(time.DateTime)
			}
			return fmt.Sprintf("%s%s waits: %s (%s)", itsVolume, u.Engine, l.Advice(), where)
		}
	}
	return ""
}

// awayReason says why nothing can run on a data set now; "" when its node answers.
func (p *pass) awayReason(d *dataSet) string {
	where := itsVolume + d.Engine + " is on node " + d.Node
	switch n := d.node; {
	case !d.GivenUp.IsZero():
		return fmt.Sprintf("%s%s on node %s was given up by commit %s and is still there: remove it (docker volume rm), or name that node with x-jaco-home",
			itsVolume, d.Engine, d.Node, d.GivenUp.Short())
	case n == nil:
		return fmt.Sprintf("%s, which is no member any more: let it join again, or %s", where, d.GiveUpAdvice())
	case n.removed:
		return fmt.Sprintf("%s, which a commit removes: take that back, or %s", where, d.GiveUpAdvice())
	case n.down():
		return where + ", which is down" + sinceText(n.since)
	case d.State == cluster.VolumeMissing:
		return fmt.Sprintf("%s%s is gone from node %s%s: %s", itsVolume, d.Engine, d.Node, sinceText(d.Since), d.MissingAdvice(p.copiesOf(d.Engine)))
	}
	return ""
}

func sinceText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return " since " + t.UTC().Format(time.DateTime)
}

// leaveBehind stops what runs on a node that a commit removes when its data stays
// there: whoever moves the data finds it whole. Likewise what writes to data of which the last
// difference is copied to another node.
func (p *pass) leaveBehind(s *service) {
	for i := range s.slots {
		sl := &s.slots[i]
		p.stopCancelledRestore(s, sl)
		if !sl.waits || sl.home == nil || sl.home.node == nil {
			continue
		}
		why := p.handover(sl.data).text
		if why == "" && sl.home.node.standing == nodeLeaves {
			why = "its node leaves, and its data stays there"
		}
		if why == "" {
			continue
		}
		for _, r := range []*cluster.Replica{sl.old, sl.current} {
			if r != nil && r.Node == sl.home.Node {
				p.halt(s, sl, r, why)
			}
		}
	}
}

// misfit says that the data of a slot keeps it on a node that its rules exclude.
func (p *pass) misfit(s *service) {
	q := p.request(s, s.spec)
	if q.admitted == nil {
		return
	}
	for i := range s.slots {
		sl := &s.slots[i]
		at, known := p.nodeAt[sl.pin]
		if sl.home == nil || sl.waits || !known || q.admitted[at] {
			continue
		}
		r := fixedRefusal(s.spec, &p.nodes[at])
		s.addReason(reasonVolume, reasonf(cluster.ServiceVolumeUnavailable, "%s%s is on node %s, which placement excludes (%s): change placement, or name another node with x-jaco-node, which moves the data there",
			itsVolume, sl.home.Engine, sl.home.Node, describe(s.spec, r, 1)))
		return
	}
}

// othersData is data of a volume on a node that the replica is not to go on with: another
// slot's, or data that were given up. Nil when there are none.
func (p *pass) othersData(q *request, n *node) *dataSet {
	if q.slot == nil || len(p.volumes.sets) == 0 {
		return nil
	}
	for _, d := range p.volumes.unnamed[q.service.key] {
		if d.Node == n.name && d.Slot == q.slot.number && (d.isLeftover() || d.IsCopy()) && !d.CoveredBy(q.spec) {
			return d
		}
	}
	for _, u := range q.service.usesOf(q.spec) {
		if d := p.setOn(u.Engine, n.name); d != nil && !slices.Contains(q.slot.data, d) && (d.IsCopy() || d.FailingOver() || (!u.together || p.lostData(u.Engine) != nil) && (d.binds() || d.isLeftover())) {
			return d
		}
	}
	return nil
}

// findHome looks once more whether there is data for a slot that has none: this very
// plan may have placed who shares it. It reports whether the slot may run now.
func (p *pass) findHome(s *service, sl *slot, spec *desired.Service) bool {
	if sl.home != nil {
		return true
	}
	if why := p.mayHaveData(sl); why != "" {
		s.addReason(reasonVolume, otherReason(why))
		return false
	}
	var homes []*dataSet
	for _, u := range s.usesOf(spec) {
		d := p.setOn(u.Engine, sl.pin)
		if s.spec.Mode != desired.Global {
			d = p.divide(s, u)[sl.number]
		}
		if d != nil && !d.isVacant() {
			homes = append(homes, d)
		}
	}
	if len(homes) > 0 {
		p.settle(s, sl, homes)
	}
	if sl.why.text != "" {
		s.addReason(reasonVolume, sl.why)
	}
	return sl.why.text == ""
}

// mayHaveData says which node has still to tell whether a slot that is new here ran there
// before: its image may declare volumes, which no file tells of. Nodes tell as soon as
// their engine answers; one whose engine does not is not waited for.
func (p *pass) mayHaveData(sl *slot) string {
	if p.volumes.joined == "" || len(sl.replicas) > 0 {
		return ""
	}
	return "node " + p.volumes.joined + " has not told yet which volumes it has"
}

// placeWithTenants prefers a node that also suits those who share the replica's new
// volume, and takes any other when there is none.
func (p *pass) placeWithTenants(q *request, prefer string) int {
	tenants := p.tenants(q.service, q.spec)
	if len(tenants)+len(q.tenants) > 0 {
		q.tenants, q.ranking = tenants, nil
	}
	i := p.place(q, prefer)
	if i < 0 && len(tenants) > 0 {
		q.tenants, q.ranking = nil, nil
		i = p.place(q, prefer)
	}
	return i
}

// tenantRefusal asks whether those who share the volume could run on the node too.
func tenantRefusal(q *request, n *node) refusal {
	if len(q.tenants) == 0 {
		return refusal{}
	}
	cpu, memory := q.spec.Container.Resources.CPUReservation, q.spec.Container.Resources.MemoryReservation
	usedCPU, usedMemory := n.load(q)
	for _, t := range q.tenants {
		if r := fixedRefusal(t, n); r.kind != fits {
			return r
		}
		cpu += t.Container.Resources.CPUReservation
		memory += t.Container.Resources.MemoryReservation
	}
	switch {
	case memory > 0 && usedMemory+memory > n.memory:
		return refusal{kind: refusedMemory}
	case cpu > 0 && usedCPU+cpu > n.cpu:
		return refusal{kind: refusedCPU}
	}
	return refusal{}
}

// tenants lists the other services of the deployment that share a volume with spec
// that is nowhere yet, or have its network: they have to run on the node that is chosen for it.
func (p *pass) tenants(s *service, spec *desired.Service) []*desired.Service {
	uses := s.usesOf(spec)
	if len(uses) == 0 && len(p.joiners(s)) == 0 {
		return nil
	}
	var out []*desired.Service
	for i := range s.accepted.Desired.Services {
		other := p.byKey[cluster.ServiceKey{Deployment: s.key.Deployment, Service: s.accepted.Desired.Services[i].Name}]
		if other == nil || other == s || other.spec == nil || other.spec.Mode == desired.Global || len(other.replicas) > 0 {
			continue
		}
		shares := p.owner(other) == s || slices.ContainsFunc(other.usesOf(other.spec), func(o volumeUse) bool {
			return slices.ContainsFunc(uses, func(u volumeUse) bool { return u.Engine == o.Engine && len(p.volumes.sets[u.Engine]) == 0 })
		})
		if shares {
			out = append(out, other.spec)
		}
	}
	slices.SortFunc(out, func(a, b *desired.Service) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
