package agent

import (
	"cmp"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// diff decides what to do and what to report. It is called only when the state
// is current and the engine's containers are known; it reads nothing but in.
func diff(in *input) *plan {
	d := &differ{
		input: in,
		plan: &plan{
			outcomes: map[string]outcome{},
			waiting:  map[string]time.Time{},
		},
		own:      map[string]*Container{},
		recorded: in.recordsByName(),
		kept:     in.slotVolumes(),
	}
	if in.view != nil {
		d.mesh = in.view.Networks()
	}
	assigned := slices.Clone(in.assigned)
	slices.SortFunc(assigned, func(a, b cluster.Replica) int { return cmp.Compare(a.ID, b.ID) })
	strays := d.match(assigned)
	d.excess, d.wrong = d.beyondDeclared()
	d.starting = slices.ContainsFunc(assigned, func(r cluster.Replica) bool {
		m := d.memory[r.ID]
		return m.busy == actStart && m.reached.phase == cluster.Starting
	})
	for _, r := range assigned {
		d.replica(r)
	}
	for _, c := range strays {
		d.stray(c)
	}
	d.prunedVolumes()
	d.abandonedRestores()
	d.measure()
	d.plan.volumes = d.inventory()
	d.giveUp(assigned)
	return d.plan
}

// differ carries one pass.
type differ struct {
	*input
	plan   *plan
	mesh   cluster.Networks
	own    map[string]*Container // by replica
	excess map[string]bool       // new assignments beyond declared + surge
	wrong  map[string]bool       // those of them that no honest leader makes
	// starting says that the engine is at work on some replica's start.
	starting bool
	// What the state has of this node's volumes, by the engine's name, and what slots kept.
	recorded map[string]*cluster.Volume
	kept     map[slotKey]map[string]string
}

// match gives each assignment its container and returns the containers that
// belong to none. Labels alone do not make a container a replica's: the spec
// must be the assigned one, and of several that claim a replica the one with
// its name wins.
func (d *differ) match(assigned []cluster.Replica) (strays []*Container) {
	byID := make(map[string]cluster.Replica, len(assigned))
	for _, r := range assigned {
		byID[r.ID] = r
	}
	for _, id := range sortedKeys(d.containers) {
		c := d.containers[id]
		r, ok := byID[c.Labels[LabelReplica]]
		if !ok || c.Labels[LabelSpec] != r.SpecHash || c.Labels[LabelDeployment] != r.Deployment ||
			c.Labels[LabelService] != r.Service {
			strays = append(strays, &c)
			continue
		}
		switch other := d.own[r.ID]; {
		case other == nil:
			d.own[r.ID] = &c
		case c.Name == ContainerName(r) && other.Name != c.Name:
			d.own[r.ID] = &c
			strays = append(strays, other)
		default:
			strays = append(strays, &c)
		}
	}
	return strays
}

// replica decides about one assignment.
func (d *differ) replica(r cluster.Replica) {
	m, c := d.memory[r.ID], d.own[r.ID]
	switch {
	case r.Phase.Final():
		if c != nil {
			d.dismiss(r, c, "over: "+string(r.Phase))
		}
	case m.outcome != nil:
		d.over(r, c, *m.outcome)
	case r.Stop:
		d.stop(r, c)
	case m.busy == actAutopsy || m.busy == actRemove || m.busy == actRecheck:
		// The result decides.
	case m.busy == actStart:
		if at := m.reached.phase; m.failed == actStart && (at == "" || at == cluster.Preparing || order(at) <= order(r.Phase)) {
			d.again(r) // it is not farther than the last time, which the state may not know of yet
			return
		}
		d.report(r, cluster.ReplicaReport{
			ID: r.ID, Phase: m.reached.phase, ContainerID: m.reached.container, ImageDigest: m.digest,
			Reason: m.reached.reason, ReasonCode: m.reached.code,
		})
	case m.unseen != "" && (c == nil || c.Status == StatusCreated && m.failed == ""):
		// Its start may have made one, or has started it: the next look decides, which the
		// engine still owes.
	case c == nil:
		d.absent(r)
	default:
		d.present(r, c)
	}
}

// stop ends a replica that was told to.
func (d *differ) stop(r cluster.Replica, c *Container) {
	m := d.memory[r.ID]
	switch {
	case m.busy == actStart, m.busy == actCheck, m.busy == actLeave && (c == nil || c.Status != StatusRunning):
		d.plan.cancel = append(d.plan.cancel, r.ID)
		return // it gives up at once, and then there is more to say
	case c == nil && m.busy == "" && m.unseen != "":
		return // its start was given up, and may have left a container
	case c == nil && m.busy == "":
		d.decide(r, c, outcome{phase: cluster.Stopped, exitCode: m.seen.exitCode})
		return
	case c != nil:
		d.dismiss(r, c, "told to stop")
		if m.failed == actRemove && (c.Status == StatusCreated || c.Status == StatusExited) {
			// Nothing runs any more. That the engine does not let go of what is
			// left must not hold up the deployment.
			d.decide(r, c, outcome{phase: cluster.Stopped, reason: "its container is left behind: " + m.trouble, exitCode: c.ExitCode})
			return
		}
	}
	if d.view != nil {
		d.report(r, cluster.ReplicaReport{ID: r.ID, Phase: cluster.Stopping})
	}
}

// absent decides about an assignment without a container.
func (d *differ) absent(r cluster.Replica) {
	if r.Phase.Live() || !d.memory[r.ID].seen.died.IsZero() {
		d.decide(r, nil, outcome{
			phase:  cluster.Failed,
			reason: "the container was removed by hand",
			event:  cluster.EventDriftCorrected,
		})
		return
	}
	d.begin(r, nil)
}

// begin starts a replica, from a container that an earlier start left behind
// or from nothing, and says why the last attempt came to nothing.
func (d *differ) begin(r cluster.Replica, c *Container) {
	if !d.takes(r) {
		return
	}
	m := d.memory[r.ID]
	s, a := specOf(d.view, r)
	joins, missing := d.networkOf(r, s)
	if missing != "" {
		d.report(r, cluster.ReplicaReport{ID: r.ID, Phase: cluster.Preparing, Reason: missing})
		return
	}
	d.act(action{kind: actStart, key: r.ID, replica: r, service: s, accepted: a, container: c, again: m.failed == actStart, joins: joins,
		attachments: attachmentsOf(d.mesh, a.Desired, s), view: d.view, format: d.format, records: d.recorded,
		unnamed: d.kept[slotKey{r.Deployment, r.Service, r.Slot}]})
	if m.failed == actStart {
		d.again(r)
	}
}

// again says why the last attempt to start a replica came to nothing, in the
// phase that it had got to.
func (d *differ) again(r cluster.Replica) {
	phase := cluster.Preparing
	if r.Phase == cluster.Starting {
		phase = cluster.Starting
	}
	d.report(r, cluster.ReplicaReport{ID: r.ID, Phase: phase, Reason: d.memory[r.ID].trouble})
}

// present decides about an assignment with a container.
func (d *differ) present(r cluster.Replica, c *Container) {
	switch c.Status {
	case StatusCreated:
		d.begin(r, c)
	case StatusExited:
		if known := c.EndedAt.Add(eventDelay); !d.memory[r.ID].seen.told && d.now.Before(known) && !d.now.Before(c.EndedAt) {
			d.wakeAt(known)
			return
		}
		d.act(action{kind: actAutopsy, key: r.ID, replica: r, container: c})
	case StatusPaused:
		if d.memory[r.ID].frozen {
			return
		}
		if what := d.drift(r, c); what != "" {
			d.decide(r, c, outcome{phase: cluster.Failed, reason: what, event: cluster.EventDriftCorrected})
			return
		}
		// No event told that somebody did it: the agent may have been killed, or
		// the engine stopped, in the middle of a recheck. Right after one the
		// engine may believe in a pause that is over.
		if calm := d.memory[r.ID].calm; d.now.Before(calm) {
			d.wakeAt(calm)
			return
		}
		d.act(action{kind: actRecheck, key: r.ID, container: c, why: "found paused"})
	case StatusRunning:
		if what := d.cutOff(c); what != "" {
			d.decide(r, c, outcome{phase: cluster.Failed, reason: what, blameless: true})
			return
		}
		if what := d.drift(r, c); what != "" {
			d.decide(r, c, outcome{phase: cluster.Failed, reason: what, event: cluster.EventDriftCorrected})
			return
		}
		if !d.awaitsFirstCheck(r, c) {
			d.report(r, d.running(r, c))
		}
		d.recheck(r, c)
		d.check(r, c)
	case StatusRemoving: // its end will be an event
	}
}

// eventDelay is how long after its end a container may be seen to have ended before the events
// tell of it, and of the signal that ended it. A busy engine answers a question first.
const eventDelay = 2 * time.Second

// recheckSlack is how long after the time a healthcheck may answer; recheckCalm
// how long after a recheck the engine may still speak of its pause.
const (
	recheckSlack = time.Second
	recheckCalm  = 2 * time.Second
)

// recheck has the healthcheck of a container looked into that the engine may
// have forgotten, when it should have answered and has not.
func (d *differ) recheck(r cluster.Replica, c *Container) {
	suspect := d.memory[r.ID].suspect
	if suspect.IsZero() || c.Health == HealthNone || c.HealthDue.After(suspect) {
		return
	}
	if due := suspect.Add(recheckSlack); d.now.Before(due) {
		d.wakeAt(due)
		return
	}
	d.act(action{kind: actRecheck, key: r.ID, container: c})
}

// secondCheck is how long after its start a container is checked for the second time, and
// then after twice as long each. The first is at once: the engine takes about as long to begin
// it as a small program does to listen.
const secondCheck = 100 * time.Millisecond

// startsFirstFor is for how long after a container's start its checks wait while others are
// being started. A check costs the engine a process, and holds up those that do not run yet.
const startsFirstFor = time.Second

// check has the healthcheck of a new container run before the engine does. The
// engine waits for a whole interval, 30 s where the file names none, and a
// rollout would wait as long for each replica. From the first check of the
// engine's on, its word alone counts.
func (d *differ) check(r cluster.Replica, c *Container) {
	m := d.memory[r.ID]
	if c.Health != HealthStarting || m.passed == c.ID {
		return
	}
	due := c.StartedAt
	if m.checks > 0 {
		due = due.Add(secondCheck << (min(m.checks, maxChecks) - 1))
	}
	if latest := c.StartedAt.Add(startsFirstFor); d.starting && due.Before(latest) {
		due = latest
	}
	switch {
	case !due.Before(c.HealthDue): // the engine has answered by then
	case d.now.Before(due):
		d.wakeAt(due)
	default:
		d.act(action{kind: actCheck, key: r.ID, container: c})
	}
}

// firstCheckWait is for how long after a container's start the report that it runs waits for
// the result of its first check.
const firstCheckWait = 500 * time.Millisecond

// awaitsFirstCheck reports whether nothing is said yet of a new container: when it passes its
// check at once, that is one entry in the log and not two. What may write data, or must not
// run again, is told of at once: after the loss of this node it counts whether it had begun.
func (d *differ) awaitsFirstCheck(r cluster.Replica, c *Container) bool {
	latest := c.StartedAt.Add(firstCheckWait)
	if c.Health != HealthStarting || d.memory[r.ID].checks > 0 || !d.now.Before(latest) || d.now.Before(c.StartedAt) {
		return false
	}
	s, _ := specOf(d.view, r)
	if s == nil || s.Restart.Condition != desired.RestartAny || slices.ContainsFunc(c.Mounts, func(m Mount) bool { return m.Writable }) {
		return false
	}
	d.wakeAt(latest)
	return true
}

// maxChecks keeps the delay, which doubles, from running over.
const maxChecks = 20

// drift says what was done to a running container by hand, "" for nothing.
func (d *differ) drift(r cluster.Replica, c *Container) string {
	seen := d.memory[r.ID].seen
	switch {
	case seen.changed != "":
		return seen.changed
	case c.Name != ContainerName(r):
		return "the container was renamed by hand to " + c.Name
	case !seen.died.IsZero() && c.StartedAt.After(seen.died):
		return "the container was restarted by hand"
	}
	s, a := specOf(d.view, r)
	if s == nil {
		return "" // the revision is history here; the leader will stop the replica
	}
	// What stands in the place of networks is shown as one of that name.
	want := map[string]bool{string(s.Container.Isolation.Network): true}
	for _, at := range attachmentsOf(d.mesh, a.Desired, s) {
		name := at.find(c.Networks)
		if name == "" {
			return "the container was disconnected from network " + at.network + " by hand"
		}
		want[name] = true
	}
	for _, name := range sortedKeys(c.Networks) {
		if !want[name] {
			return "the container was connected to network " + name + " by hand"
		}
	}
	return ""
}

// running is the report on a container that runs as it should.
func (d *differ) running(r cluster.Replica, c *Container) cluster.ReplicaReport {
	rep := cluster.ReplicaReport{
		ID:          r.ID,
		Phase:       cluster.Running,
		ContainerID: c.ID,
		ImageDigest: d.memory[r.ID].digest,
		StartedAt:   c.StartedAt,
		// Running is all that such a container can say.
		NoHealthcheck: c.Health == HealthNone,
	}
	if rep.ImageDigest == "" && r.ImageDigest == "" {
		rep.ImageDigest = c.ImageID
	}
	switch c.Health {
	case HealthNone:
	case HealthStarting:
		if d.memory[r.ID].passed == c.ID {
			rep.Phase = cluster.Healthy
		}
	case HealthHealthy:
		rep.Phase = cluster.Healthy
	case HealthUnhealthy:
		rep.Phase = cluster.Unhealthy
		rep.Reason = "healthcheck failed"
		if c.HealthOutput != "" {
			rep.Reason += "; " + seeLines(r)
		}
	}
	first := ""
	if s, a := specOf(d.view, r); s != nil {
		attachments := attachmentsOf(d.mesh, a.Desired, s)
		rep.Addresses = addresses(attachments, c.Networks)
		if len(attachments) > 0 {
			first = attachments[0].find(c.Networks)
		}
	} else if names := sortedKeys(c.Networks); len(names) > 0 {
		first = names[0] // the revision is history here
	}
	if address := c.Networks[first]; address.IsValid() {
		rep.Address = address.String()
	}
	return rep
}

// stray removes a container that no assignment explains.
func (d *differ) stray(c *Container) {
	key := c.Labels[LabelReplica]
	if key == "" {
		key = "container:" + c.ID
	}
	d.act(action{kind: actRemove, key: key, container: c, view: d.view, why: "no assignment"})
}

// decide fixes a replica's outcome and reports it.
func (d *differ) decide(r cluster.Replica, c *Container, o outcome) {
	d.plan.outcomes[r.ID] = o
	d.over(r, c, o)
}

// over reports an outcome that is fixed.
func (d *differ) over(r cluster.Replica, c *Container, o outcome) {
	rep := cluster.ReplicaReport{
		ID: r.ID, Phase: o.phase, Reason: o.reason, ReasonCode: o.code, ExitCode: o.exitCode,
		Drift: o.blameless || o.event == cluster.EventDriftCorrected, StartedAt: d.memory[r.ID].startedAt,
	}
	if c != nil {
		rep.ContainerID = c.ID
		rep.ImageDigest = d.memory[r.ID].digest
		rep.StartedAt = c.StartedAt
	}
	d.report(r, rep)
}

// report asks for rep unless the state says as much already.
func (d *differ) report(r cluster.Replica, rep cluster.ReplicaReport) {
	rep = rep.ForFormat(d.format)
	if rep.Phase != "" && isNews(r, rep) {
		d.plan.reports = append(d.plan.reports, rep)
	}
}

// act asks for an action, unless one is under way, a repeated one is not due
// yet, or this node accepted nothing so far: then nothing is touched.
func (d *differ) act(a action) {
	m := d.memory[a.key]
	switch {
	case d.view == nil || m.busy != "":
	case slices.ContainsFunc(d.plan.actions, func(b action) bool { return a.key == b.key }):
		// The next pass looks again.
	case m.failed == a.kind && d.now.Before(d.due(m)):
		d.wakeAt(d.due(m))
	default:
		d.plan.actions = append(d.plan.actions, a)
	}
}

// due is when what has failed may be tried again: earlier when it waited for the end of a
// container that is gone by now.
func (d *differ) due(m memory) time.Time {
	if c, there := d.containers[m.writer]; m.writer != "" && (!there || c.Status.ended()) {
		return m.retryAt.Add(handoverWait - writerWait)
	}
	return m.retryAt
}

func (d *differ) wakeAt(t time.Time) {
	if d.plan.wake.IsZero() || t.Before(d.plan.wake) {
		d.plan.wake = t
	}
}

func short(hash string) string { return hash[:min(12, len(hash))] }
