package agent

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// loop owns everything that is known: what the engine showed, and what is
// remembered. One goroutine runs it; the others talk to it through the inbox.
type loop struct {
	*Agent
	in      *inbox
	reports *reporter
	inspect *inspector
	exec    *executor

	observed   bool   // the containers are known: the event stream stands
	wasLost    bool   // the engine's absence was reported
	older      string // why the state is older than what runs here; "": it is not
	pressure   string // what is to be done about the disk; "": nothing
	info       Info
	containers map[string]observation
	gone       map[string]time.Time // removed containers, since the last listing
	taken      map[string]bool      // containers that ended with the engine or the machine, by id
	volumes    map[string]Volume
	disk       diskMemory
	coming     comingImages
	lastWhole  lastWhole
	memory     map[string]memory
	cancels    map[string]context.CancelFunc
	events     []cluster.Event // to be audited with the next reports
	blamed     map[string]bool // replicas and reasons that Misbehaviour was told of
}

func (l *loop) reset() {
	l.containers = map[string]observation{}
	l.gone = map[string]time.Time{}
	l.taken = map[string]bool{}
	for _, id := range l.TurnedOff {
		l.taken[id] = true
	}
	l.volumes = map[string]Volume{}
	l.disk = newDiskMemory()
	l.coming = comingImages{wanted: map[imageKey]*comingImage{}}
	l.lastWhole = lastWhole{}
	l.memory = map[string]memory{}
	l.blamed = map[string]bool{}
	l.cancels = map[string]context.CancelFunc{}
}

// run is the loop: wait, take in what happened, compute, act, report.
func (l *loop) run(ctx context.Context) error {
	defer l.exec.wait()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	ready := l.Ready
	for {
		state, views := l.State.Changed(), l.Views.Changed()
		for _, m := range l.in.take() {
			l.receive(m)
		}
		var wake <-chan time.Time
		if ready == nil && l.observed {
			if at := l.pass(ctx); !at.IsZero() {
				timer.Reset(time.Until(at))
				wake = timer.C
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-views:
		case <-l.in.ready:
		case <-wake:
		case <-ready:
			ready = nil
		}
	}
}

// pass computes once and carries out the result. It returns when to look again
// by the clock alone.
func (l *loop) pass(ctx context.Context) time.Time {
	now := time.Now()
	in := l.look(now)
	if in.clean() {
		l.clean.Store(in.index)
	}
	l.fetchComing(ctx, in)
	p := diff(in)
	assigned := make(map[string]bool, len(in.assigned))
	for _, r := range in.assigned {
		assigned[r.ID] = true
		if o, ok := p.outcomes[r.ID]; ok {
			l.fix(r, o)
		}
	}
	l.forget(assigned, p.waiting)
	for _, key := range p.cancel {
		l.cancels[key]()
	}
	l.exec.rooms.look(in.containers, func(replica string) bool { return l.memory[replica].busy == actStart })
	for _, a := range p.actions {
		l.Log.Debug("act", "action", string(a.kind), "key", a.key, "why", a.why)
		l.update(a.key, func(m *memory) { m.busy, m.reached = a.kind, progress{} })
		l.cancels[a.key] = l.exec.begin(ctx, a)
	}
	l.reports.want(now, p.reports, p.volumes, assigned, l.events)
	l.events = nil
	return p.wake
}

// look gathers what one pass looks at. The view is read before the state: a claim
// that it has judged is in any later state.
func (l *loop) look(now time.Time) *input {
	l.noteUnnamed()
	in := &input{
		cluster:     l.cfg.Cluster,
		node:        l.cfg.Node,
		now:         now,
		rejectAfter: l.cfg.RejectAfter,
		view:        l.Views.View(),
		containers:  make(map[string]Container, len(l.containers)),
		volumes:     l.volumes,
		sizes:       l.disk.sizes.bytes,
		measureAt:   l.disk.sizes.due,
		unnamed:     l.disk.unnamed,
		lastWhole:   l.lastWhole,
		memory:      l.memory,
	}
	snapshot := l.State.Read()
	in.index, in.format, in.deployments = snapshot.Index(), snapshot.Format(), snapshot.DeploymentStatuses()
	in.records, in.told = snapshot.VolumesOnNode(l.cfg.Node), snapshot.Told(l.cfg.Node)
	in.assigned, in.arriving = snapshot.ReplicasOnNode(l.cfg.Node), snapshot.MovesTo(l.cfg.Node)
	in.covered = covered(snapshot, in.assigned)
	for id, c := range l.containers {
		in.containers[id] = c.Container
	}
	l.noteOlder(newerContainer(snapshot, in.containers))
	if l.older != "" {
		in.view = nil // nothing is touched
	}
	if in.view == nil {
		return in
	}
	l.lastWhole.note(in.view, in.deployments)
	if claims := snapshot.ClaimsAfter(in.view.Claim); len(claims) > 0 {
		in.nextClaim = claims[0].Index
	}
	present, looked := map[string]bool{}, map[string]bool{}
	for _, c := range l.containers {
		present[c.Labels[LabelReplica]] = true
	}
	in.refused = l.refusedRuns(snapshot, in, present)
	for _, r := range in.assigned {
		if r.Phase.Final() || r.Stop || present[r.ID] || l.memory[r.ID].outcome != nil || looked[r.Deployment] {
			continue
		}
		looked[r.Deployment] = true
		in.peers = append(in.peers, snapshot.ReplicasOf(r.Deployment)...)
	}
	return in
}

// fix remembers a replica's outcome and has its event audited, once.
func (l *loop) fix(r cluster.Replica, o outcome) {
	l.update(r.ID, func(m *memory) { m.outcome = &o })
	l.Log.Info("replica ended", "replica", r.ID, "deployment", r.Deployment, "service", r.Service,
		"phase", string(o.phase), "reason", o.reason)
	if o.event == "" {
		return
	}
	event := cluster.Event{
		Type: o.event, Node: l.cfg.Node, Deployment: r.Deployment, Service: r.Service,
		Replica: r.ID, Revision: r.Revision, Message: o.reason,
	}
	if o.event != cluster.EventLeaderMisbehaviour || l.Misbehaviour == nil {
		l.events = append(l.events, event)
		return
	}
	key := r.ID + " " + o.reason
	if l.blamed[key] {
		return // the assignment was taken away and made again
	}
	if len(l.blamed) >= maxBlamed {
		clear(l.blamed)
	}
	l.blamed[key] = true
	l.Misbehaviour(event)
}

// maxBlamed bounds the memory of what a leader was blamed for.
const maxBlamed = 1024

// forget drops the memory of what is neither assigned, present nor under way.
func (l *loop) forget(assigned map[string]bool, waiting map[string]time.Time) {
	present := map[string]bool{}
	for id, c := range l.containers {
		present[c.Labels[LabelReplica]] = true
		present["container:"+id] = true
	}
	for name := range l.volumes {
		present["volume:"+name] = true
	}
	for key, m := range l.memory {
		if m.busy == "" && !assigned[key] && !present[key] {
			delete(l.memory, key)
			continue
		}
		if m.waiting != waiting[key] {
			m.waiting = waiting[key]
			l.memory[key] = m
		}
	}
	for key, since := range waiting {
		l.update(key, func(m *memory) { m.waiting = since })
	}
	// Whoever has no container starts from nothing, with its files.
	needed := func(replica string) bool {
		return present[replica] || l.memory[replica].busy != "" || l.exec.scratch != nil && l.exec.scratch.holds(replica)
	}
	if err := l.exec.secrets.sweep(needed); err != nil {
		l.Log.Error("secrets of replicas that are gone are still in memory", "error", err)
	}
	if l.Files != nil {
		if err := l.exec.files.sweep(needed); err != nil {
			l.Log.Error("files of replicas that are gone are still on the disk", "error", err)
		}
	}
	if l.LastLines == nil {
		return
	}
	if err := l.exec.lines.sweep(func(replica string) bool { return assigned[replica] || l.memory[replica].busy != "" }); err != nil {
		l.Log.Error("the last lines of replicas that are gone are still in memory", "error", err)
	}
}

func (l *loop) update(key string, f func(*memory)) {
	m := l.memory[key]
	f(&m)
	l.memory[key] = m
}

// receive takes in one message.
func (l *loop) receive(m message) {
	switch m := m.(type) {
	case listed:
		l.onListed(m)
	case lost:
		l.onLost(m.err)
	case happened:
		l.onEvent(m.event)
	case looked:
		l.onLooked(m)
	case progressed:
		l.update(m.key, func(mem *memory) {
			mem.reached = m.progress
			if m.digest != "" {
				mem.digest = m.digest
			}
		})
	case done:
		l.onDone(m)
	case fetched:
		m.image.take(m.err)
	case pressed:
		if l.pressure = m.reason; l.observed {
			l.reports.nodeState(l.status())
		}
	case fenced:
		l.update(m.replica, func(mem *memory) { mem.seen.fenced = true })
	case frozenChanged:
		l.update(m.replica, func(mem *memory) {
			mem.frozen = m.frozen
			if !m.frozen { // the engine may speak of the pause a little longer
				mem.calm = time.Now().Add(recheckCalm)
			}
		})
	case volumesListed:
		l.onVolumes(m.volumes, m.at)
	case volumesMade:
		for _, v := range m.volumes {
			l.volumes[v.Name], l.disk.made[v.Name] = v, m.at
		}
	}
}

// onDone takes in the result of an action.
func (l *loop) onDone(d done) {
	delete(l.cancels, d.action.key)
	if d.action.kind == actVolume && d.trouble == nil {
		l.pruned(d.action.volume)
	}
	if d.container != nil {
		l.onLooked(looked{id: d.container.ID, at: d.at, container: d.container})
	}
	if d.gone != "" {
		l.removed(d.gone, d.at)
	}
	if d.touched != "" {
		l.inspect.look(d.touched)
	}
	if d.action.kind == actMeasure {
		l.onMeasured(d.action.volume.Engine, d.size, d.took)
	}
	m := l.memory[d.action.key]
	// What a start or a look missed: a container that was made after the start had given up, or
	// the end of one that was seen running. A look that was asked for above sees it too.
	if looked := !d.at.IsZero(); (looked || d.action.kind == actStart) && m.seen.missed.After(d.at) && m.seen.container != d.touched {
		l.inspect.look(m.seen.container)
	}
	m.seen.missed = time.Time{}
	m.busy, m.reached = "", progress{}
	switch d.action.kind {
	case actStart:
		m.checks, m.passed, m.unseen = 0, "", d.touched
	case actRemove:
		if d.gone != "" {
			m.startedAt = d.action.container.StartedAt
		}
	case actCheck:
		m.checks++
		if d.hung { // what hangs may go on in there, and is not to be heaped up
			m.checks = maxChecks
		}
		if d.passed {
			m.passed = d.action.container.ID
		}
	case actLeave:
		if d.trouble == nil {
			m.left = d.action.container.ID
			l.unconfirmed(d)
		}
	default:
	}
	if d.action.kind == actRecheck {
		m.calm = time.Now().Add(recheckCalm)
	}
	if d.digest != "" {
		m.digest = d.digest
	}
	if d.trouble != nil {
		l.repeat(&m, d)
	} else {
		m.failed, m.tries, m.retryAt, m.trouble = "", 0, time.Time{}, ""
		if d.action.kind == actRecheck {
			m.suspect = time.Time{}
		}
	}
	l.memory[d.action.key] = m
	switch {
	case d.outcome != nil:
		l.fix(d.action.replica, *d.outcome)
	case d.action.kind == actAutopsy && d.trouble == nil:
		o := autopsy(*d.action.container, m.seen, l.taken[d.action.container.ID])
		if d.kept {
			o.reason += "; " + seeLines(d.action.replica)
		}
		l.fix(d.action.replica, o)
	}
}

// unconfirmed has it audited that a replica is stopped although somebody may still send
// to it.
func (l *loop) unconfirmed(d done) {
	if d.unconfirmed == "" {
		return
	}
	r := d.action.replica
	l.events = append(l.events, cluster.Event{
		Type: cluster.EventStopUnconfirmed, Node: l.cfg.Node, Deployment: r.Deployment, Service: r.Service, Replica: r.ID, Revision: r.Revision,
		Message: clip(clean(d.unconfirmed), reasonBytes),
	})
}

// pruned has the end of a volume audited.
func (l *loop) pruned(p cluster.PrunedVolume) {
	delete(l.volumes, p.Engine)
	l.Log.Info("volume pruned", "volume", p.Engine, "deployment", p.Deployment)
	l.events = append(l.events, cluster.Event{
		Type: cluster.EventVolumePruned, Node: l.cfg.Node, Deployment: p.Deployment, Revision: p.Revision,
		Message: "volume " + p.Engine + " was removed: " + p.Revision.Short() + " gave it up, and it had x-jaco-prune: true",
	})
}

// repeat notes an attempt that came to nothing and when the next one is due.
func (l *loop) repeat(m *memory, d done) {
	if d.givenUp && errors.Is(d.trouble, context.Canceled) {
		return
	}
	m.failed = d.action.kind
	if m.failed == actStart {
		m.digest = ""
	}
	var closed *closedError
	if !errors.As(d.trouble, &closed) { // a wait is no attempt
		m.tries++
	}
	m.retryAt, m.writer = d.retryAt, d.writer
	if m.retryAt.IsZero() {
		m.retryAt = time.Now().Add(l.cfg.backoff(m.tries))
	}
	before := m.trouble
	m.trouble = clip(clean(d.trouble.Error()), reasonBytes)
	if closed != nil && sameReason(before, m.trouble) {
		return // it goes on waiting for the same
	}
	l.Log.Warn("trying again later", "action", string(d.action.kind), "key", d.action.key,
		"tries", m.tries, "error", d.trouble)
}
