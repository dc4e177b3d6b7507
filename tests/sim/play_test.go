package sim

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// player has things happen to a cluster, drawn from a seed.
type player struct {
	*world
	dice  *rand.Rand
	first int       // the step that it began after
	at    int       // the newest step that was pushed
	whole int       // the last step that the cluster was whole at, on calm machines
	calm  time.Time // since when nothing was disturbed
	// stored counts what clients have written to each volume.
	stored map[string]int
	// moves says that the database's data goes from node to node, and leaves copies.
	moves bool
	runs  ticks     // of the job
	asked int       // how many runs tags have asked for
	heard uint64    // the newest index of the state that ticks.look has seen
	next  time.Time // when ticks.look is to see the next one
	// gone are the replicas that ended, as their replacement waits for their data, and that a name
	// still led to at the last look.
	gone map[string]bool
	// intruded says that some leader may have lied.
	intruded bool
}

// settleTime is how long a cluster may take to be whole after the last fault: a node that is
// silent counts as lost only after a while, and a replica elsewhere has to start.
const settleTime = 5 * time.Minute

// moveTime is how long data may take to be where its file says once nothing is disturbed: a
// copy that failed while its service stood still is tried again after minutes.
const moveTime = 40 * time.Minute

const (
	// disturbedSteps are pushed at most while machines are disturbed, and one more after
	// that; calmSteps are updates that nothing disturbs.
	disturbedSteps = 4
	calmSteps      = 3
	// stillTime is how long nothing may start or end once the cluster is whole.
	stillTime = 40 * time.Second
)

// play pushes commits and disturbs machines for as many rounds, then lets everything be and
// sees that the cluster is what the last commit says, and stays so. At last one thing is tried of
// which the end is known.
func (p *player) play(rounds int) {
	p.calm = time.Now()
	p.first = p.dice.IntN(len(p.fleet.steps) - disturbedSteps - 1 - calmSteps)
	p.at = p.first
	runs := p.first > 0 && p.dice.IntN(2) == 0
	if runs {
		p.push(p.first)
		p.until("the first commit does not run", func() bool { return p.differs() == "" })
	}
	for range rounds {
		if p.failed() != "" {
			return
		}
		if runs && p.asked < requests-1 && p.dice.IntN(4) == 0 { // the job that it asks for has to be accepted
			p.ask(p.asked, true)
			p.asked++
		}
		if p.at < p.first+disturbedSteps && p.dice.IntN(2) == 0 {
			p.at++
			p.push(p.at)
		}
		if p.dice.IntN(3) > 0 {
			p.disturb()
		}
		p.pass(time.Duration(1+p.dice.IntN(30)) * time.Second)
	}
	p.settle()
	if p.failed() == "" {
		p.calm = time.Now().Add(-settleTime) // it is whole, and nothing happens from here on
		p.update()
		p.settle()
	}
	if p.failed() != "" {
		return
	}
	switch n := p.dice.IntN(16); {
	case n < 8:
		p.takeBack()
	case n < 12:
		p.wantAsked(0, p.asked)
		p.askAndKill(requests - 1)
		p.killAtMinute()
	case n < 15:
		p.restore()
	default:
		p.awaitBackups()
	}
	p.blameless()
}

// takeBack pushes a revision whose web fails. The deployment must roll back and stay so. The
// database keeps its new image if it started before the failure, and status must then report that.
func (p *player) takeBack() {
	p.world.calm.Store(true)
	defer p.world.calm.Store(false)
	p.say("git: what is never healthy")
	p.move(p.fleet.steps[p.at].sick)
	held := func() string {
		for _, m := range p.machines {
			for _, d := range m.node.Load().Status().Deployments {
				if d.Sync != cluster.AxisHeld {
					return fmt.Sprintf("%s says that %s is %s, %s: %s", m.name, d.Name, d.Sync, d.Health, d.Reason)
				}
			}
		}
		wants := maps.Clone(p.fleet.steps[p.at].wants)
		if strings.Contains(p.reasons(), "db is not rolled back") {
			wants["shop/db"] = want{1, "db:next"}
		}
		return p.differsFrom(wants)
	}
	wrong := "not looked at"
	for end := time.Now().Add(settleTime); wrong != "" && time.Now().Before(end) && p.failed() == ""; {
		p.pass(time.Second)
		wrong = held()
	}
	before := p.changes()
	p.pass(stillTime)
	if wrong = cmp.Or(wrong, held()); wrong != "" || p.changes() != before {
		p.fail("a revision that fails is not taken back for good: %s, %d changes", wrong, p.changes()-before)
	}
}

// pass lets time pass, and looks at everything each second.
func (p *player) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && p.failed() == ""; {
		<-time.After(time.Second)
		p.look()
	}
}

// look checks what must hold whatever happens.
func (p *player) look() {
	if now := time.Now(); !now.Before(p.next) {
		p.next = now.Add(lookEvery)
		p.runs.look(p)
	}
	writers, homes := map[string]string{}, map[string]string{}
	for _, m := range p.machines {
		for _, volume := range m.engine.data() {
			if other := homes[volume]; other != "" && !p.moves {
				p.fail("%s began volume %s anew, whose data are on %s", m.name, volume, other)
			}
			homes[volume] = m.name
		}
		for _, c := range m.engine.running() {
			for _, volume := range c.volumes {
				if other := writers[m.name+volume]; other != "" {
					p.fail("%s and %s write to volume %s on %s", other, c.name, volume, m.name)
				}
				writers[m.name+volume] = c.name
				p.write(m, c, volume)
			}
		}
	}
	if time.Since(p.calm) > settleTime {
		p.count()
	}
}

// write is a client that reads what it has written so far, and writes on.
func (p *player) write(m *machine, c running, volume string) {
	m.engine.mu.Lock()
	defer m.engine.mu.Unlock()
	if _, known := p.stored[volume]; !known && volume == restoredVolume {
		p.stored[volume] = p.archive.holds()
	}
	if have := m.engine.written[volume]; have != p.stored[volume] {
		p.fail("%s on %s has %d of the %d things that were written to %s", c.name, m.name, have, p.stored[volume], volume)
	}
	m.engine.written[volume]++
	p.stored[volume] = m.engine.written[volume]
}

// count checks the numbers of an update on machines that nothing disturbs: never more than
// one beyond what is wanted, but for those that are leaving, never fewer, and every name leads to
// somebody who answers.
func (p *player) count() {
	have, alive, leaving := map[string]int{}, map[string]bool{}, map[string]bool{}
	for _, m := range p.machines {
		for _, s := range m.edge.told().Services {
			for _, e := range s.Endpoints {
				leaving[e.Replica] = leaving[e.Replica] || e.Stopping
			}
		}
	}
	left := 0
	for _, m := range p.machines {
		for _, c := range m.engine.running() {
			have[c.service]++
			alive[c.replica] = true
			if leaving[c.replica] && c.service == "shop/web" {
				left++
			}
		}
	}
	if p.whole != p.at && p.wrong() == "" {
		p.whole = p.at
	}
	least, most := 1000, 0
	for _, s := range p.fleet.steps[p.whole : p.at+1] {
		least, most = min(least, s.wants["shop/web"].replicas), max(most, s.wants["shop/web"].replicas)
	}
	if n := have["shop/web"]; n < least || n-left > most+1 {
		p.fail("%d replicas of shop/web run in updates from %d to %d", n, least, most)
	}
	before := p.gone
	p.gone = map[string]bool{}
	for _, m := range p.machines {
		for _, s := range m.edge.told().Services {
			for _, e := range s.Endpoints {
				if !e.Ready || alive[e.Replica] || s.Name == job {
					continue
				}
				if p.gone[e.Replica] = true; s.Name == "web" || before[e.Replica] {
					p.fail("on %s the name %s leads to replica %s, which does not run", m.name, s.Name, e.Replica)
				}
			}
		}
	}
}

// update pushes the rest of the history to machines that nothing disturbs.
func (p *player) update() {
	p.world.calm.Store(true)
	defer p.world.calm.Store(false)
	for range calmSteps {
		if p.failed() == "" {
			p.at++
			p.push(p.at)
			p.pass(time.Duration(5+p.dice.IntN(30)) * time.Second)
		}
	}
}

// settle ends the faults and waits until the cluster is what the last commit says; then
// nothing may start or end any more.
func (p *player) settle() {
	p.repair()
	p.move(p.fleet.steps[p.at].commit)
	p.say("from here on nothing is disturbed")
	wrong := "not looked at"
	for end := time.Now().Add(settleTime); wrong != "" && time.Now().Before(end) && p.failed() == ""; {
		p.pass(time.Second)
		wrong = p.wrong()
		if p.misplaced() != "" {
			end = p.calm.Add(moveTime)
		}
	}
	if wrong != "" {
		p.fail("%s after the last fault %s; %s says: %s", time.Since(p.calm), wrong, p.machines[0].name, p.reasons())
		return
	}
	p.say("the cluster is what the last commit says")
	p.whole = p.at
	before := p.changes()
	p.pass(stillTime)
	if after := p.changes(); after != before {
		p.fail("containers start or end though nothing happens")
	}
	if wrong := p.wrong(); wrong != "" {
		p.fail("it does not stay so: %s", wrong)
	}
	p.prove()
}

// prove verifies the history offline, as each node gives it out.
func (p *player) prove() {
	anchor, err := signing.ParseHash(p.fleet.steps[0].commit)
	if err != nil {
		p.t.Fatal(err)
	}
	for _, m := range p.machines {
		var bundle bytes.Buffer
		if err := m.node.Load().Export(context.Background(), &bundle); err != nil {
			p.fail("%s gives out no bundle: %v", m.name, err)
			continue
		}
		report, err := cluster.VerifyBundle(&bundle, cluster.BundleOptions{Anchor: &anchor})
		if err != nil {
			p.fail("the bundle of %s does not verify: %v", m.name, err)
		} else if got := report.Accepted.String(); got != p.fleet.steps[p.at].commit {
			p.fail("the bundle of %s proves %s, and %s runs: %v", m.name, got, p.fleet.steps[p.at].commit, report.Warnings)
		}
	}
}

// differs says in what containers are not what the last step says; "" in nothing.
func (p *player) differs() string { return p.differsFrom(p.fleet.steps[p.at].wants) }

func (p *player) differsFrom(wants map[string]want) string {
	have, images := map[string]int{}, map[string]string{}
	for _, m := range p.machines {
		for _, c := range m.engine.running() {
			have[c.service]++
			images[c.service] = c.image
		}
	}
	for service, w := range wants {
		if have[service] != w.replicas {
			return fmt.Sprintf("%d replicas of %s run, and %d are wanted", have[service], service, w.replicas)
		}
		if images[service] != w.image {
			return fmt.Sprintf("%s runs %s, and %s is wanted", service, images[service], w.image)
		}
	}
	return p.misplaced()
}

// reasons is what the first machine says of its deployments.
func (p *player) reasons() string {
	text := ""
	if status := p.machines[0].node.Load().Status(); status != nil {
		for i := range status.Deployments {
			text += status.Deployments[i].Reason + "\n"
		}
	}
	return text
}

// misplaced says that the database runs elsewhere than the last step says; "" when it does not.
func (p *player) misplaced() string {
	home, holder := p.fleet.steps[p.at].home, p.holder()
	if home == "" || holder == nil || holder.name == home {
		return ""
	}
	return fmt.Sprintf("the database is on %s, and its file says %s", holder.name, home)
}

// wrong says in what the cluster is not what the last commit says; "" in nothing.
func (p *player) wrong() string {
	if wrong := p.differs(); wrong != "" {
		return wrong
	}
	alive := map[string]bool{}
	for _, m := range p.machines {
		for _, c := range m.engine.running() {
			alive[c.replica] = true
		}
	}
	for _, m := range p.machines {
		status := m.node.Load().Status()
		if status == nil {
			return m.name + " has no status"
		}
		for i := range status.Deployments {
			if d := &status.Deployments[i]; d.Sync != cluster.AxisSynced || d.Health != cluster.HealthHealthy {
				return fmt.Sprintf("%s says that %s is %s, %s: %s", m.name, d.Name, d.Sync, d.Health, d.Reason)
			}
		}
		if wrong := p.unrotated(m, status); wrong != "" {
			return wrong
		}
		if wrong := p.misled(m, alive); wrong != "" {
			return wrong
		}
		if wrong := p.undrained(m, status); wrong != "" {
			return wrong
		}
	}
	return ""
}

// undrained says what is left on a node that the last commit drains, but for what has its
// data there, or that the node does not say that it is drained.
func (p *player) undrained(m *machine, status *cluster.Status) string {
	if m.name != spareNode || p.fleet.steps[p.at].availability != desired.NodeDrain {
		return ""
	}
	for _, c := range m.engine.running() {
		if len(c.volumes) == 0 {
			return fmt.Sprintf("%s is to be drained and runs %s", m.name, c.name)
		}
	}
	i := slices.IndexFunc(status.Nodes, func(n cluster.NodeStatus) bool { return n.Name == m.name })
	if i < 0 {
		return m.name + " does not know yet that it is a member"
	}
	if d := status.Nodes[i].Drain; d == nil || !d.Done {
		return fmt.Sprintf("%s says of its drain: %+v", m.name, d)
	}
	return ""
}

// misled says whom a client on a machine would ask in vain.
func (p *player) misled(m *machine, alive map[string]bool) string {
	told := m.edge.told()
	if told == nil {
		return "the edge of " + m.name + " was told nothing"
	}
	for i := range told.Services {
		s := &told.Services[i]
		if s.Name == job { // it ends by itself
			continue
		}
		answers := 0
		for _, e := range s.Endpoints {
			if e.Ready && !alive[e.Replica] {
				return fmt.Sprintf("on %s the name %s leads to replica %s, which does not run", m.name, s.Name, e.Replica)
			}
			if e.Ready {
				answers++
			}
		}
		if want := p.fleet.steps[p.at].wants[s.Deployment+"/"+s.Name]; answers != want.replicas {
			return fmt.Sprintf("on %s the name %s leads to %d replicas of %d", m.name, s.Name, answers, want.replicas)
		}
	}
	return ""
}

// changes counts what has happened on all engines.
func (p *player) changes() (n int) {
	for _, m := range p.machines {
		m.engine.mu.Lock()
		n += m.engine.changes
		m.engine.mu.Unlock()
	}
	return n
}

// running is what a look at an engine shows of a container.
type running struct {
	name, service, replica, image string
	volumes                       []string
}

// data lists the volumes that hold any.
func (e *engine) data() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Sorted(maps.Keys(e.written))
}

// running lists the containers that run.
func (e *engine) running() (all []running) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.sortedLocked() {
		if c.Status != agent.StatusRunning {
			continue
		}
		r := running{
			name: c.Name, service: c.Labels[agent.LabelDeployment] + "/" + c.Labels[agent.LabelService], replica: c.Labels[agent.LabelReplica],
			image: strings.TrimPrefix(c.ImageID, "sha256:"),
		}
		for _, m := range c.Mounts {
			if m.Writable && m.Volume != "" {
				r.volumes = append(r.volumes, m.Volume)
			}
		}
		slices.Sort(r.volumes)
		all = append(all, r)
	}
	return all
}
