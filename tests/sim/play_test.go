package sim

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// player applies random commits and faults to a cluster.
type player struct {
	*world
	dice  *rand.Rand
	first int       // the step before the first one that is pushed with faults
	at    int       // the newest step that was pushed
	whole int       // the last step at which the cluster converged without faults
	calm  time.Time // time of the last fault or repair
	// stored counts what clients have written to each volume.
	stored map[string]int
	// moves is true if the database's volume moves between nodes, which leaves old copies behind.
	moves bool
	runs  ticks     // of the job
	asked int       // number of run request tags that were pushed
	heard uint64    // the highest log index that ticks.look has seen
	next  time.Time // time of the next call to ticks.look
	// refusedForDate is set by noteRefusals.
	refusedForDate [requests]bool
	// gone holds the replicas that had stopped but were still ready endpoints at the last check.
	// That is allowed briefly for a replica whose replacement waits for its volume.
	gone map[string]bool
	// intruded is true if a forger has taken over a node.
	intruded bool
	clients  clients
}

// settleTime limits how long the cluster may take to converge after the last fault. It includes the
// delay before an unreachable node counts as lost, and the start of replacement replicas.
const settleTime = 5 * time.Minute

// moveTime limits how long a volume may take to reach its pinned node after the last fault. It is
// long because a copy that failed while its service was stopped is retried only after minutes.
const moveTime = 40 * time.Minute

const (
	// disturbedSteps is the maximum number of commits that are pushed during faults. calmSteps is
	// the number of commits that are pushed afterwards, without faults.
	disturbedSteps = 4
	calmSteps      = 3
	// stillTime is how long a converged cluster is watched, during which no container may start or
	// stop.
	stillTime = 40 * time.Second
)

// play pushes commits and injects faults for the given number of rounds. It then ends the faults
// and checks that the cluster converges and stays converged, also after further updates. Finally it
// runs one random scenario with a known outcome.
func (p *player) play(rounds int) {
	p.calm = time.Now()
	p.first = p.dice.IntN(len(p.fleet.steps) - disturbedSteps - 1 - calmSteps)
	p.at = p.first
	runs := p.first > 0 && p.dice.IntN(2) == 0
	if runs {
		p.push(p.first)
		p.until("the first commit was not deployed", func() bool { return p.differs() == "" })
	}
	for range rounds {
		if p.failed() != "" {
			return
		}
		if runs && p.asked < requests-1 && p.dice.IntN(4) == 0 { // requires that the job's deployment was accepted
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
	if all := lastingFaults(); p.failed() == "" && p.fleet.routed && p.dice.IntN(3) == 0 && p.fleet.steps[p.at].wants["shop/web"].replicas > 0 {
		p.endure(all[p.dice.IntN(len(all))])
		p.settle()
	}
	if p.failed() == "" {
		p.calm = time.Now().Add(-settleTime) // the cluster has converged, so enable the strict checks now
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
	p.say("git: a revision that never becomes healthy")
	p.move(p.fleet.steps[p.at].sick)
	held := func() string {
		for _, m := range p.machines {
			for _, d := range m.node.Load().Status().Deployments {
				if d.Sync != status.AxisHeld {
					return fmt.Sprintf("%s reports %s as %s, %s: %s", m.name, d.Name, d.Sync, d.Health, d.Reason)
				}
			}
		}
		wants := maps.Clone(p.fleet.steps[p.at].wants)
		if strings.Contains(p.reasons(), "db is not rolled back") {
			wants["shop/db"] = want{1, "db:next"}
		}
		return p.differsFrom(wants)
	}
	wrong := "not checked yet"
	for end := time.Now().Add(settleTime); wrong != "" && time.Now().Before(end) && p.failed() == ""; {
		p.pass(time.Second)
		wrong = held()
	}
	before := p.changes()
	p.pass(stillTime)
	if wrong = cmp.Or(wrong, held()); wrong != "" || p.changes() != before {
		p.fail("the failing revision did not stay rolled back: %s, %d changes", wrong, p.changes()-before)
	}
}

// pass advances time and checks the invariants every second.
func (p *player) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && p.failed() == ""; {
		<-time.After(time.Second)
		p.look()
	}
}

// look checks the invariants.
func (p *player) look() {
	if now := time.Now(); !now.Before(p.next) {
		p.next = now.Add(lookEvery)
		p.runs.look(p)
	}
	p.checkClients()
	writers, homes := map[string]string{}, map[string]string{}
	for _, m := range p.machines {
		for _, volume := range m.engine.data() {
			if other := homes[volume]; other != "" && !p.moves {
				p.fail("%s created an empty volume %s, although its data is on %s", m.name, volume, other)
			}
			homes[volume] = m.name
		}
		for _, c := range m.engine.running() {
			for _, volume := range c.volumes {
				if other := writers[m.name+volume]; other != "" {
					p.fail("%s and %s both write to volume %s on %s", other, c.name, volume, m.name)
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

// write simulates a client that checks that a volume has all earlier writes, and adds another.
func (p *player) write(m *machine, c running, volume string) {
	m.engine.mu.Lock()
	defer m.engine.mu.Unlock()
	if _, known := p.stored[volume]; !known && volume == restoredVolume {
		p.stored[volume] = p.archive.holds()
	}
	if have := m.engine.written[volume]; have != p.stored[volume] {
		p.fail("%s on %s has %d of the %d writes to %s", c.name, m.name, have, p.stored[volume], volume)
	}
	m.engine.written[volume]++
	p.stored[volume] = m.engine.written[volume]
}

// count checks the invariants of an update without faults. The web service never has fewer replicas
// than desired, nor more than one extra apart from those that are stopping. Every ready endpoint
// belongs to a running replica.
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
		p.fail("%d replicas of shop/web are running during updates between %d and %d replicas", n, least, most)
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
					p.fail("on %s the name %s resolves to replica %s, which is not running", m.name, s.Name, e.Replica)
				}
			}
		}
	}
}

// update pushes calmSteps more commits without faults.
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

// settle ends the faults and waits until the cluster has converged on the last commit. After that,
// no container may start or stop.
func (p *player) settle() {
	p.repair()
	p.move(p.fleet.steps[p.at].commit)
	p.say("all faults have ended")
	wrong, limit := "not checked yet", settleTime
	if p.clients.looped {
		limit += crashRecoveryTime
	}
	for end := time.Now().Add(limit); wrong != "" && time.Now().Before(end) && p.failed() == ""; {
		p.pass(time.Second)
		wrong = p.wrong()
		if p.misplaced() != "" {
			end = p.calm.Add(moveTime)
		}
	}
	if wrong != "" {
		p.fail("not converged %s after the last fault: %s; %s reports: %s", time.Since(p.calm), wrong, p.machines[0].name, p.reasons())
		return
	}
	p.say("the cluster has converged on the last commit")
	p.whole = p.at
	before := p.changes()
	p.pass(stillTime)
	if after := p.changes(); after != before {
		p.fail("containers started or stopped while the cluster was idle")
	}
	if wrong := p.wrong(); wrong != "" {
		p.fail("the cluster did not stay converged: %s", wrong)
	}
	p.prove()
}

// prove exports an audit bundle from each node and verifies it offline.
func (p *player) prove() {
	anchor, err := signing.ParseHash(p.fleet.steps[0].commit)
	if err != nil {
		p.t.Fatal(err)
	}
	for _, m := range p.machines {
		var bundle bytes.Buffer
		if err := m.node.Load().Export(context.Background(), &bundle); err != nil {
			p.fail("export a bundle from %s: %v", m.name, err)
			continue
		}
		report, err := proof.VerifyBundle(&bundle, proof.BundleOptions{Anchor: &anchor})
		if err != nil {
			p.fail("verify the bundle from %s: %v", m.name, err)
		} else if got := report.Accepted.String(); got != p.fleet.steps[p.at].commit {
			p.fail("accepted commit in the bundle from %s = %s, want %s; warnings: %v", m.name, got, p.fleet.steps[p.at].commit, report.Warnings)
		} else if files, _ := filepath.Glob(filepath.Join(m.dir, datadir.AuditDirectory, "*.evidence*")); p.retention == shortRetention && acceptedClaims(report.Claims) > 2 && len(files) == 0 {
			p.fail("%s has no evidence segment after %d claims", m.name, len(report.Claims))
		}
	}
}

// acceptedClaims counts the claims that were not refused. A leader retires evidence only after it has accepted a claim.
func acceptedClaims(claims []proof.BundleClaim) (n int) {
	for _, c := range claims {
		if c.Refused == "" {
			n++
		}
	}
	return n
}

// differs describes how the running containers differ from the last step, or returns "".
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
			return fmt.Sprintf("%d replicas of %s are running, want %d", have[service], service, w.replicas)
		}
		if images[service] != w.image {
			return fmt.Sprintf("%s runs image %s, want %s", service, images[service], w.image)
		}
	}
	return p.misplaced()
}

// reasons returns the deployments' reasons in the first machine's status.
func (p *player) reasons() string {
	text := ""
	if status := p.machines[0].node.Load().Status(); status != nil {
		for i := range status.Deployments {
			text += status.Deployments[i].Reason + "\n"
		}
	}
	return text
}

// misplaced returns a description if the database runs on a different node than the last step
// requires, and otherwise "".
func (p *player) misplaced() string {
	home, holder := p.fleet.steps[p.at].home, p.holder()
	if home == "" || holder == nil || holder.name == home {
		return ""
	}
	return fmt.Sprintf("the database is on %s, want %s", holder.name, home)
}

// wrong describes how the containers, statuses or edges differ from the last step, or returns "".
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
		st := m.node.Load().Status()
		if st == nil {
			return m.name + " has no status"
		}
		for i := range st.Deployments {
			if d := &st.Deployments[i]; d.Sync != status.AxisSynced || d.Health != status.HealthHealthy {
				return fmt.Sprintf("%s reports %s as %s, %s: %s", m.name, d.Name, d.Sync, d.Health, d.Reason)
			}
		}
		if wrong := p.unrotated(m, st); wrong != "" {
			return wrong
		}
		if wrong := p.misled(m, alive); wrong != "" {
			return wrong
		}
		if wrong := p.undrained(m, st); wrong != "" {
			return wrong
		}
	}
	return ""
}

// undrained returns a description if a node that the last step drains still runs a replica without
// volumes, or does not report its drain as done.
func (p *player) undrained(m *machine, st *status.Status) string {
	if m.name != spareNode || p.fleet.steps[p.at].availability != desired.NodeDrain {
		return ""
	}
	for _, c := range m.engine.running() {
		if len(c.volumes) == 0 {
			return fmt.Sprintf("%s should be drained but still runs %s", m.name, c.name)
		}
	}
	i := slices.IndexFunc(st.Nodes, func(n status.Node) bool { return n.Name == m.name })
	if i < 0 {
		return m.name + " does not know yet that it is a member"
	}
	if d := st.Nodes[i].Drain; d == nil || !d.Done {
		return fmt.Sprintf("drain status of %s = %+v, want done", m.name, d)
	}
	return ""
}

// misled returns a description if the ready endpoints on a machine's edge do not match the running
// replicas.
func (p *player) misled(m *machine, alive map[string]bool) string {
	told := m.edge.told()
	if told == nil {
		return "the edge on " + m.name + " has received no configuration"
	}
	for i := range told.Services {
		s := &told.Services[i]
		if s.Name == job { // job runs exit on their own
			continue
		}
		answers := 0
		for _, e := range s.Endpoints {
			if e.Ready && !alive[e.Replica] {
				return fmt.Sprintf("on %s the name %s resolves to replica %s, which is not running", m.name, s.Name, e.Replica)
			}
			if e.Ready {
				answers++
			}
		}
		if want := p.fleet.steps[p.at].wants[s.Deployment+"/"+s.Name]; answers != want.replicas {
			return fmt.Sprintf("on %s the name %s resolves to %d replicas, want %d", m.name, s.Name, answers, want.replicas)
		}
	}
	return ""
}

// changes returns the total number of container starts and exits on all engines.
func (p *player) changes() (n int) {
	for _, m := range p.machines {
		m.engine.mu.Lock()
		n += m.engine.changes
		m.engine.mu.Unlock()
	}
	return n
}

// running describes a running container.
type running struct {
	name, service, replica, image string
	mode                          string // the variable MODE
	volumes                       []string
}

// data lists the volumes that contain data.
func (e *simEngine) data() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Sorted(maps.Keys(e.written))
}

// running lists the running containers.
func (e *simEngine) running() (all []running) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.sortedLocked() {
		if c.Status != engine.StatusRunning {
			continue
		}
		r := running{
			name: c.Name, service: c.Labels[engine.LabelDeployment] + "/" + c.Labels[engine.LabelService], replica: c.Labels[engine.LabelReplica],
			image: strings.TrimPrefix(c.ImageID, "sha256:"), mode: c.spec.Container.Environment["MODE"],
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
