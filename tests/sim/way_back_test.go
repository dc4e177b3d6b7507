package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
)

// TestWayBack checks guarantee G12. A good release is followed by a long run of commits that fail or
// wait, with builds, reboots, drains and other teams' rollback floors in between. The good release must
// keep running with all its writes, and must still be backed up. Finally a tag rolls a release back,
// which must last through further builds. Another tag downgrades a web service with uploads.
func TestWayBack(t *testing.T) {
	size := func(dice *rand.Rand) int { return []int{1, 3, 3}[dice.IntN(3)] }
	playSeeds(t, newAnchorFleet(t), 12, 9, size, func(p *player) {
		w := &wayBack{player: p, git: &repository{t: p.t, dir: p.repo, key: rootKey(p.t), head: p.fleet.steps[0].commit}}
		w.branch = shopRelease{dbMode: "good", webMode: "good", network: "back", volume: "data", memory: "1M", failure: "rollback"}
		w.deploy()
		w.endure(w.obstacles()[p.dice.IntN(len(w.obstacles()))])
		w.awaitBackup()
		w.rollBackByTag()
		w.downgradeByTag()
		p.blameless()
	})
}

// shopRelease holds the parts of a compose file that TestWayBack changes.
type shopRelease struct {
	dbMode, webMode string
	tag             int // of web's image
	network, volume string
	memory, failure string // the reservation and the failure_action of both services
	beforeUpdate    bool
	uploads         bool // web has a volume and a route
}

func (r shopRelease) compose() string {
	var mounts, uploads string
	if r.uploads {
		mounts = "uploads:/uploads"
		uploads = ", uploads: {}"
	}
	return fmt.Sprintf(`x-common: &common
  healthcheck: {test: [CMD, "true"], interval: 2s}
  stop_grace_period: 1s
  networks: [%[1]s]
  deploy: {update_config: {failure_action: %[2]s, monitor: 3s}, resources: {reservations: {memory: %[3]s}}}
services:
  db: {<<: *common, image: "db:1", environment: {MODE: %[4]s}, volumes: ["%[5]s:/data"]}
  web: {<<: *common, image: "web:%[6]d", environment: {MODE: %[7]s}, volumes: [%[9]s]}
networks: {%[1]s: {}}
volumes: {%[5]s: {x-jaco-backup: {schedule: "*/5 * * * *", before_update: %[8]t}}%[10]s}
`, r.network, r.failure, r.memory, r.dbMode, r.volume, r.tag, r.webMode, r.beforeUpdate, mounts, uploads)
}

// wayBack is one run of TestWayBack.
type wayBack struct {
	*player
	git          *repository
	branch, good shopRelease
	commits      int
	drained      string // a node, or ""
}

// obstacle is a reason for which a run of commits does not converge.
type obstacle struct {
	name   string
	change func(r *shopRelease, n int)
	// inPlace is set if the newest revision stays in force. Its rollout then keeps a drain waiting.
	inPlace bool
}

func (w *wayBack) obstacles() []obstacle {
	crash := func(n int) string { return fmt.Sprint("crash", n) }
	return []obstacle{
		{name: "db crashes", change: func(r *shopRelease, n int) { r.dbMode = crash(n) }},
		{name: "web crashes on a new network", change: func(r *shopRelease, n int) { r.webMode, r.network = crash(n), fmt.Sprint("net", n) }},
		{name: "the volume is renamed", change: func(r *shopRelease, n int) { r.volume = fmt.Sprint("data", n) }},
		{name: "the backup before the update fails", change: func(r *shopRelease, n int) {
			w.reachArchive(false)
			r.beforeUpdate, r.dbMode = true, crash(n)
		}},
		{name: "the rollout pauses", inPlace: true, change: func(r *shopRelease, n int) {
			r.failure, r.dbMode, r.webMode, r.network = "pause", crash(n), crash(n), fmt.Sprint("net", n)
		}},
		{name: "no node has enough memory", inPlace: true, change: func(r *shopRelease, n int) { r.memory = fmt.Sprint(9000+n, "G") }},
	}
}

// endure pushes a run of commits with an obstacle. Some follow before the previous commit has failed.
func (w *wayBack) endure(o obstacle) {
	for n := range 6 + w.dice.IntN(7) {
		if n == 0 || w.dice.IntN(2) == 0 {
			o.change(&w.branch, n)
			w.commitShop(o.name)
		} else {
			w.build()
		}
		if w.dice.IntN(3) > 0 {
			w.wantGood()
			w.disturbOnce(!o.inPlace)
		}
	}
	w.wantGood()
	w.reboot(w.machines...)
}

func (w *wayBack) disturbOnce(mayDrain bool) {
	if w.failed() != "" {
		return
	}
	switch m := w.machines[w.dice.IntN(len(w.machines))]; w.dice.IntN(8) {
	case 0:
		w.reboot(m)
	case 1:
		w.commit("Fix another deployment\n\nRollback-Floor: true")
		w.wantGood()
	case 2:
		if mayDrain && len(w.machines) > 1 {
			w.drained = w.hostOf("shop/web").name
			w.commit("Drain " + w.drained)
			w.wantGood()
			w.drained = ""
			w.commit("End the drain")
		}
	case 3:
		if len(w.machines) > 1 && m != w.machines[0] { // the first machine has the repository
			w.say("%s: misses some builds", m.name)
			m.stop()
			for range 5 {
				w.build()
			}
			m.start()
			w.wantGood()
		}
	}
}

func (w *wayBack) reboot(machines ...*machine) {
	for _, m := range machines {
		unpowered(w.player, m, nil)
	}
	w.elapse(time.Duration(1+w.dice.IntN(30)) * time.Second)
	for _, m := range machines {
		m.engine.power(true)
		m.start()
	}
	w.wantGood()
}

// rollBackByTag deploys a wrong setting and some builds, and returns to the good release.
func (w *wayBack) rollBackByTag() {
	w.branch = w.good
	w.deploy()
	good, commit := w.good, w.git.head
	w.branch.webMode = "wrong"
	for range 1 + w.dice.IntN(5) {
		w.deploy()
		w.branch.tag++
	}
	w.say("git: roll back to the good release")
	w.git.tag("rollback/shop/1", commit, "Roll back", time.Now())
	w.good = good
	w.wantGood()
	before := w.changes()
	for range 5 {
		w.build()
	}
	if w.wantGood(); w.changes() != before {
		w.fail("containers started or stopped while the rollback held")
	}
	w.disturbOnce(true)
	w.branch.webMode = "fixed"
	w.deploy()
}

// downgradeByTag gives web a volume, deploys new images, and returns to the image before them.
func (w *wayBack) downgradeByTag() {
	w.branch.uploads = true
	w.deploy()
	good := w.good
	commit := w.git.head
	for range 1 + w.dice.IntN(2) {
		w.branch.tag++
		w.deploy()
	}
	w.say("git: downgrade to the good release")
	w.git.tag("rollback/shop/hold/downgrade/web/2", commit, "Roll back", time.Now())
	w.good = good
	if w.dice.IntN(2) == 0 { // a fault during the downgrade
		w.elapse(time.Duration(w.dice.IntN(12)) * time.Second)
		w.reboot(w.machines[w.dice.IntN(len(w.machines))])
	}
	w.wantGood()
	w.reboot(w.machines...)
	w.branch.tag++
	w.deploy()
}

func (w *wayBack) awaitBackup() {
	before := w.backups()
	w.reachArchive(true)
	w.eventually(retryTime+backupEvery, func() string {
		if w.backups() == before {
			return "the good release is not backed up"
		}
		return ""
	})
}

// deploy commits a release that converges, and makes it the good release.
func (w *wayBack) deploy() {
	w.commitShop("Release " + w.branch.webMode)
	w.good = w.branch
	w.eventually(settleTime, func() string {
		if d := w.shop(); d.Revision != w.git.head {
			return "the release has not converged"
		}
		return w.differsFromGood()
	})
}

func (w *wayBack) build() {
	w.branch.tag++
	w.commitShop(fmt.Sprint("Build ", w.branch.tag))
}

// commitShop commits a new revision of shop.
func (w *wayBack) commitShop(message string) {
	w.commits++
	w.commit(message)
}

// commit pushes the current files, and waits until the first machine has accepted them.
func (w *wayBack) commit(message string) {
	if w.failed() != "" {
		return
	}
	files := w.git.baseFiles()
	files["cluster.yaml"] += "sync: {interval: 5s}\n"
	if w.drained != "" {
		files["cluster.yaml"] += "nodes: {" + w.drained + ": {availability: drain}}\n"
	}
	files["deployments/shop/compose.yaml"] = fmt.Sprintf("# revision %d\n%s", w.commits, w.branch.compose())
	if w.branch.uploads {
		files["deployments/shop/jaco.yaml"] = webRoute
	}
	w.say("git: %q", message)
	w.git.commit(files, message, time.Now())
	w.eventually(settleTime, func() string {
		if st := w.machines[0].node.Load().Status(); st == nil || st.Sync.Accepted != w.git.head {
			return "the commit is not accepted"
		}
		return ""
	})
}

// steadyTime is longer than the pause between two attempts of a failing rollout.
const steadyTime = 15 * time.Second

// wantGood waits until only the good release has run for steadyTime.
func (w *wayBack) wantGood() {
	since := time.Now()
	w.eventually(settleTime, func() string {
		wrong := w.differsFromGood()
		if wrong != "" {
			since = time.Now()
		}
		if time.Since(since) < steadyTime {
			return cmp.Or(wrong, "the good release does not stay up")
		}
		return ""
	})
}

// differsFromGood describes how the containers and their DNS names differ from the good release, or returns "".
func (w *wayBack) differsFromGood() string {
	var have []string
	for _, m := range w.machines {
		for _, c := range m.engine.running() {
			have = append(have, strings.Join(append([]string{c.image, c.mode}, c.volumes...), " "))
			if m.name == w.drained && len(c.volumes) == 0 {
				return c.name + " has not left the drained node"
			}
			if !m.resolvesTo(c.replica) {
				return c.name + " is not in DNS"
			}
		}
	}
	want := []string{"db:1 " + w.good.dbMode + " jaco_shop_data", fmt.Sprintf("web:%d %s", w.good.tag, w.good.webMode)}
	if w.good.uploads {
		want[1] += " jaco_shop_uploads"
	}
	if slices.Sort(have); !slices.Equal(have, want) {
		return fmt.Sprintf("the containers are %q, want %q", have, want)
	}
	return ""
}

// resolvesTo reports whether a replica is a ready endpoint on the machine's edge.
func (m *machine) resolvesTo(replica string) bool {
	told := m.edge.told()
	for i := 0; told != nil && i < len(told.Services); i++ {
		for _, e := range told.Services[i].Endpoints {
			if e.Replica == replica && e.Ready {
				return true
			}
		}
	}
	return false
}

// shop returns the deployment's status on the first machine, or the zero value.
func (w *wayBack) shop() status.Deployment {
	if st := w.machines[0].node.Load().Status(); st != nil && len(st.Deployments) > 0 {
		return st.Deployments[0]
	}
	return status.Deployment{}
}

// eventually fails unless problem returns "" within the timeout.
func (w *wayBack) eventually(timeout time.Duration, problem func() string) {
	for end := time.Now().Add(timeout); w.failed() == ""; w.elapse(time.Second) {
		wrong := problem()
		if wrong == "" {
			return
		}
		if time.Now().After(end) {
			w.fail("%s; status: %s", wrong, w.shop().Reason)
		}
	}
}

// elapse advances time, while a client writes to the database once a second.
func (w *wayBack) elapse(d time.Duration) {
	for range d / time.Second {
		<-time.After(time.Second)
		for _, m := range w.machines {
			for _, c := range m.engine.running() {
				for _, volume := range c.volumes {
					w.write(m, c, volume)
				}
			}
		}
	}
}
