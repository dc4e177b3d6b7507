package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// TestDataSafety mixes everything that changes which copy of a volume is live, while clients write.
// It reads only what an operator sees (status, plan and the audit log), and checks that
//
//   - a write leaves the live copy only if the plan of a pushed commit or the failover notice said so;
//   - neither JACO nor its advice destroys the last copy of a write without a signed Give-Up;
//   - status never offers a Give-Up for the copy that a failed restore would return to;
//   - the state machine never refuses a plan that was computed from its current state;
//   - the live copy never holds the writes of another cluster;
//   - a backup that failed verification is restored only when a commit asks for it by time;
//   - the newest verified backup is never deleted;
//   - there is one writer at a time;
//   - the plan's statement about each volume and backup comes true, unless the service waits with a
//     reason;
//   - an operator who applies the first remedy in status ends with a serving service, and with every
//     unannounced write that was in a verified backup or a reachable copy;
//   - advice for another environment never changes production's volume;
//   - a service with a writable host path runs only on the node that has its writes.
func TestDataSafety(t *testing.T) {
	counts := &eventCounts{counts: map[event]int{}}
	t.Cleanup(func() { counts.report(t) })
	playData(t, counts, 6, (*dataRun).play)
}

// TestRecoveryWithOutdatedCopy checks that the remedy in status brings back the writes since a move
// that the restored state lacks.
func TestRecoveryWithOutdatedCopy(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 3, func(d *dataRun) {
		d.backUpStateOnce()
		d.deploy(composeFile{folder: folders[0], web: "web:0", node: "n2", keep: 3})
		d.loseAllNodesAfterMove()
		if d.finish(); !d.restoredInto[d.live.place] {
			d.fail("the service runs on %s, which was not restored", d.live.place)
		}
	})
}

// TestRecoveryKnowsLastMove checks that a move starts a backup of the cluster's state, and that a restore uses that
// backup although only other voters have made it.
func TestRecoveryKnowsLastMove(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 1, func(d *dataRun) {
		d.backUpStateOnce("n1")
		d.restoresNewestState = true
		c := composeFile{folder: folders[0], web: "web:0", node: "n2", keep: 3}
		d.deploy(c)
		d.pass(2 * time.Minute)
		c.node = "n3"
		d.submit(c, "Move")
		d.pass(2 * time.Minute)
		d.loseNodes(nil)
		d.pass(reportTime)
		if volumes := d.status().Volumes; !slices.ContainsFunc(volumes, func(v status.Volume) bool { return v.Node == "n3" && v.Origin == cluster.OriginMove }) {
			d.fail("the restored state lacks the move: %+v", volumes)
		}
		d.recoverService()
		d.finish()
	})
}

// TestRecoveryAfterSkippedRenames loses all nodes with a state backup that is older than the deployment and its renames.
func TestRecoveryAfterSkippedRenames(t *testing.T) {
	for name, from := range map[string]string{"the last rename waits": "", "both renames took effect": folders[0] + "/data"} {
		t.Run(name, func(t *testing.T) {
			playData(t, &eventCounts{counts: map[event]int{}}, 2, func(d *dataRun) {
				d.backUpStateOnce()
				d.pushFiles(d.git.baseFiles(), "Back up the cluster's state")
				d.pass(effectTimeout)
				d.await(backupTimeout, d.stateIsBackedUp)
				c := composeFile{folder: folders[0], web: "web:0", keep: 3}
				d.deploy(c)
				c.folder, c.from = folders[1], folders[0]+"/data"
				d.submit(c, "Rename")
				d.await(effectTimeout, d.runs)
				d.awaitVerifiedBackup()
				c.folder, c.from = folders[2], from
				d.submit(c, "Rename again")
				d.pause()
				d.replaceAllNodes(nil)
				if d.finish(); !d.restoredInto[d.live.place] {
					d.fail("the service runs on %s, which was not restored", d.live.place)
				}
			})
		})
	}
}

// TestRecoveryAfterRevertedRename checks that a recovery finds the backups that were made under a name which
// neither the restored state nor the last commit has.
func TestRecoveryAfterRevertedRename(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 2, func(d *dataRun) {
		d.backUpStateOnce()
		first := composeFile{folder: folders[0], web: "web:0", keep: 3}
		d.deploy(first)
		c := first
		c.folder, c.from = folders[1], folders[0]+"/data"
		d.submit(c, "Rename")
		d.await(effectTimeout, d.runs)
		d.awaitVerifiedBackup()
		d.submit(first, "Revert")
		d.pause()
		d.replaceAllNodes(nil)
		d.finish()
	})
}

// TestReturnToFormerFolderWaits renames a deployment with new data, and then returns to the first folder.
func TestReturnToFormerFolderWaits(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 2, func(d *dataRun) {
		first := composeFile{folder: folders[0], web: "web:0", keep: 3}
		d.deploy(first)
		c := first
		c.folder, c.from = folders[1], "none"
		d.submit(c, "Rename, and start empty")
		d.await(effectTimeout, d.runs)
		d.pause()
		later := d.live.place.volume
		d.submit(first, "Revert")
		if d.finish(); d.live.place.volume != later {
			d.fail("the service runs on %s, although %s has newer data", d.live.place, later)
		}
	})
}

// TestRecoveryAfterUndoneRestore checks that a recovery prefers the copy that the compose file selects to a later backup of
// the copy that the service has left.
func TestRecoveryAfterUndoneRestore(t *testing.T) {
	t.Run("undone", func(t *testing.T) { playUndoneRestore(t, false, false) })
	t.Run("undone, and the line removed", func(t *testing.T) { playUndoneRestore(t, false, true) })
	t.Run("rolled back", func(t *testing.T) { playUndoneRestore(t, true, false) })
}

func playUndoneRestore(t *testing.T, fails, removesLine bool) {
	playData(t, &eventCounts{counts: map[event]int{}}, 2, func(d *dataRun) {
		d.backUpStateOnce()
		c := composeFile{folder: folders[0], web: "web:0", keep: 5}
		d.deploy(c)
		d.awaitVerifiedBackup()
		c.restore = dataStart.Add(10 * time.Second).Format(minuteFormat)
		d.submit(c, "Restore the first backup")
		d.awaitCommit()
		d.awaitVerifiedBackup()
		if c.restore = "none"; fails {
			c.db = "db:2-sick"
		}
		d.submit(c, "Undo the restore")
		if d.awaitCommit(); fails && (!d.awaitVerifiedBackup() || !d.restoredInto[d.live.place]) {
			d.fail("the service was not rolled back to the restored copy: %s", d.reasons())
		}
		if removesLine {
			c.restore = ""
			d.submit(c, "Remove the line")
			d.awaitCommit()
		}
		d.replaceAllNodes(nil)
		d.finish()
	})
}

// TestRecoveryAfterHostPathMove checks that a service waits if only a superseded commit has named another node for its
// host path. That must also hold if the recovered cluster delays the deployment's removal as a mass deletion.
func TestRecoveryAfterHostPathMove(t *testing.T) {
	for name, removes := range map[string]bool{"kept": false, "removed": true} {
		t.Run(name, func(t *testing.T) {
			playData(t, &eventCounts{counts: map[event]int{}}, 2, func(d *dataRun) { d.recoverAfterHostPathMove(removes) })
		})
	}
}

func (d *dataRun) recoverAfterHostPathMove(removes bool) {
	d.backUpStateOnce()
	d.wiki = &wiki{writes: map[*machine]int{}}
	c := composeFile{folder: folders[0], web: "web:0", keep: 3}
	d.deploy(c)
	d.await(backupTimeout, d.stateIsBackedUp)
	target := d.machines[(slices.Index(d.machines, d.wiki.last)+1)%len(d.machines)].name
	c.wikiTag = "-next" // otherwise a rollback would have nothing to undo
	for _, c.wikiNode = range []string{target, ""} {
		d.submit(c, "Change the wiki's node")
		d.awaitCommit()
	}
	if removes { // each commit removes one folder, but the recovered cluster sees both at once
		d.wiki = nil
		d.submit(c, "Remove the wiki")
		c.folder, c.from = folders[1], folders[0]+"/data"
		d.submit(c, "Rename")
		d.awaitCommit()
	}
	d.loseNodes(nil)
	if !d.await(effectTimeout, func() bool {
		return slices.ContainsFunc(d.status().Deployments, func(wiki status.Deployment) bool {
			return strings.Contains(fmt.Sprint(wiki.Services), "host path /srv/wiki may have moved to node "+target)
		})
	}) {
		d.fail("the wiki does not wait for a choice between its copies: %v", d.status().Deployments)
	}
	for _, wiki := range d.status().Deployments {
		if wiki.Name == "wiki" && !removes && (wiki.Rollback == nil || !strings.Contains(wiki.Rollback.Reason, "from before the recovery")) {
			d.fail("status does not refuse a rollback to the revision in the state backup: %+v", wiki.Rollback)
		}
	}
}

// TestRecoveryKeepsVolumeThatLostItsPruneOption removes x-jaco-prune and then the deployment, both after the state backup.
func TestRecoveryKeepsVolumeThatLostItsPruneOption(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 2, func(d *dataRun) {
		d.backUpStateOnce()
		d.wiki = &wiki{writes: map[*machine]int{}}
		c := composeFile{folder: folders[0], web: "web:0", keep: 3, prune: true}
		d.deploy(c)
		d.await(backupTimeout, d.stateIsBackedUp)
		c.prune = false
		d.submit(c, "Keep the volume")
		d.awaitCommit()
		files, live := d.files(c), d.live
		delete(files, "deployments/"+c.folder+"/compose.yaml")
		d.pushFiles(files, "Remove the deployment")
		d.pass(effectTimeout)
		d.loseNodes(live.machine)
		if d.pass(effectTimeout); d.copies()[live.place] == 0 {
			d.fail("%s was deleted", live.place)
		}
	})
}

// awaitVerifiedBackup waits until a backup that begins after this call has been verified.
func (d *dataRun) awaitVerifiedBackup() bool {
	began := time.Now()
	return d.await(2*backupTimeout, func() (verified bool) {
		d.archive.set(func() { verified = d.archive.saved[d.newestVerified].At.After(began) })
		return verified
	})
}

// playData plays one history per seed on three machines.
func playData(t *testing.T, counts *eventCounts, seeds int, play func(*dataRun)) {
	t.Helper()
	size := func(*rand.Rand) int {
		<-time.After(time.Until(dataStart)) // advancing virtual time is cheap before the machines start
		return 3
	}
	playSeeds(t, newAnchorFleet(t), 9, seeds, size, func(p *player) {
		d := &dataRun{
			world: p.world, dice: p.dice, eventCounts: counts, console: p.machines[0],
			git:    &repository{t: p.t, dir: p.repo, key: rootKey(p.t), head: p.fleet.steps[0].commit},
			writes: newHistory(), newestVerified: -1, wasLive: map[place]bool{}, restoredInto: map[place]bool{},
			returned: map[*machine]time.Time{}, machinesMade: len(p.machines),
		}
		d.git.files = d.git.baseFiles()
		d.archive.set(func() { d.archive.encrypted = true })
		play(d)
	})
}

// dataStart is when a history begins: shortly before the first backup is due.
var dataStart = simStart.Add(50 * time.Second)

const (
	// dataSteps is the number of random steps in a history.
	dataSteps = 6
	// effectTimeout is how long the operator waits for a commit before going on.
	effectTimeout = 30 * time.Second
	// failoverTimeout is how long the operator waits for a failover before going on.
	failoverTimeout = 120 * time.Second
	// backupTimeout is the time from one backup to the verification of the next.
	backupTimeout = 80 * time.Second
	// reconnectTimeout is how long a node that has returned may take to catch up.
	reconnectTimeout = 30 * time.Second
)

// dataRun is one history of TestDataSafety. Only the test's goroutine uses it.
type dataRun struct {
	*world
	*eventCounts
	dice *rand.Rand

	git      *repository
	pushed   time.Time // when the last commit was pushed
	deployed time.Time // when the first deployment was pushed
	commits  []composeFile
	console  *machine // where the operator runs jaco

	lost        *machine  // the node that is cut off or without power
	recoveredAt time.Time // when all nodes were last lost
	returned    map[*machine]time.Time
	// restoresNewestState keeps the operator from choosing an earlier backup of the cluster's state.
	restoresNewestState bool
	// otherDue is when the other cluster makes its next backup, zero if there is no such cluster.
	otherDue time.Time

	writes         history
	wiki           *wiki // nil in a history without a host path
	promised       promises
	liveDestroyed  bool // a fault has destroyed the live copy, and no other copy has served yet
	obeying        bool // the operator applies a remedy, and does not read the plan
	machinesMade   int
	live           database  // the replica that last served a client
	serving        bool      // it still does
	lastRewind     time.Time // when writes last left the live copy
	announced      []announcement
	failoverSeen   uint64        // number of the last failed-over record that was used or has expired
	held           map[place]int // the copies at the last check
	newestVerified int           // index in the archive
	adviceChecked  time.Time
	rollbackCopy   place // the live copy of a converged revision, if the last commit restores it

	// wasLive and restoredInto only serve to count events.
	wasLive, restoredInto map[place]bool
}

func (d *dataRun) play() {
	d.count(eventHistory)
	if d.dice.IntN(2) == 0 {
		d.otherDue = time.Now()
	}
	first := composeFile{folder: folders[0], web: "web:0", node: "n2", keep: 1 + d.dice.IntN(4)}
	if d.dice.IntN(5) == 0 {
		d.declareEnvironments()
		first.environment = environments[0]
	}
	if d.dice.IntN(2) == 0 {
		d.backUpState()
	}
	if d.dice.IntN(5) == 0 {
		d.wiki = &wiki{writes: map[*machine]int{}}
	}
	d.deploy(first)
	steps := []func(){
		d.restore, d.restore, d.abandonRestore, d.revert, d.revert, d.rename, d.rename, d.breakWeb, d.breakWeb, d.moveVolume, d.moveVolume,
		d.chooseHome, d.chooseHome, d.loseNode, d.loseNode, d.loseNode, d.spoilBackup, d.spoilBackup, d.failRestore, d.giveUp, d.giveUp,
		d.interrupt, d.interrupt, d.loseDisk, d.loseDisk, d.restoreDuringVerification, d.downgrade, d.downgrade,
	}
	if d.git.stateSchedule != "" {
		steps = append(steps, d.loseAllNodes, d.loseAllNodes, d.loseAllNodes,
			d.loseAllNodesAfterMove, d.loseAllNodesAfterMove, d.rotateKeys, d.rotateKeys, d.rotateKeys)
	}
	if first.environment != "" {
		steps = append(steps, d.rename, d.rename)
	}
	if d.wiki != nil {
		steps = append(steps, d.loseWikiNode, d.loseWikiNode, d.loseWikiNode)
	}
	for range dataSteps {
		if d.failed() != "" {
			return
		}
		steps[d.dice.IntN(len(steps))]()
		if d.dice.IntN(4) > 0 { // otherwise the next step overlaps with this step
			d.awaitCommit()
		}
		d.pause()
		if d.lost != nil && d.dice.IntN(2) == 0 {
			d.returnNode()
			d.pause()
		}
		if d.dice.IntN(4) == 0 {
			d.cleanUp()
		}
	}
	d.finish()
}

// deploy pushes the first commit, and waits for a verified backup.
func (d *dataRun) deploy(first composeFile) {
	d.submit(first, "Deploy")
	if !d.await(3*backupTimeout, func() bool { return d.settled() && d.newestVerified >= 0 }) {
		d.fail("the first commit was not deployed and backed up: %s", d.reasons())
	}
}

// pause lets clients write for a few seconds. Announcements expire once the cluster has settled.
func (d *dataRun) pause() {
	d.pass(time.Duration(1+d.dice.IntN(12)) * time.Second)
	if d.lost != nil || !d.connected(d.live.machine) || !d.settled() {
		return
	}
	d.announced = nil
	d.checkLiveVolume()
	if event, err := d.console.lastFailover(); err == nil {
		d.failoverSeen = max(d.failoverSeen, event.Number)
	}
}

// finish ends all faults, and applies remedies until the service runs.
func (d *dataRun) finish() {
	if d.failed() != "" {
		return
	}
	d.returnNode()
	d.say("all faults have ended")
	d.await(2*effectTimeout, func() bool { return d.settled() && d.connected(d.live.machine) })
	d.pause()
	d.cleanUp()
	d.pause()
	if d.obey() {
		d.count(eventEndedServing)
	}
	d.awaitWiki()
}

// machine returns the machine of that name, or nil if it is lost for ever.
func (d *dataRun) machine(name string) *machine {
	if i := slices.IndexFunc(d.machines, func(m *machine) bool { return m.name == name }); i >= 0 {
		return d.machines[i]
	}
	return nil
}

// connected reports whether the machine is up and has had time to catch up with the cluster.
func (d *dataRun) connected(m *machine) bool {
	return m != d.lost && time.Since(d.returned[m]) > reconnectTimeout
}

// loseNode loses the node of the live copy. Usually that happens after a backup, and the operator
// waits for the failover and may return to the old copy afterwards. Otherwise the next step or the
// node's return interferes with the failover.
func (d *dataRun) loseNode() {
	if d.lost != nil {
		d.returnNode()
		return
	}
	timeout := time.Duration(d.dice.Int64N(int64(failoverTimeout)))
	if d.dice.IntN(4) > 0 && d.file().home == "" && d.await(backupTimeout, d.backedUp) {
		timeout = failoverTimeout
	}
	m := d.live.machine
	d.lose(m)
	if d.await(timeout, func() bool { return d.live.machine != m }) && d.dice.IntN(3) == 0 {
		d.pause()
		d.returnNode()
		d.pause()
		d.chooseHome()
	}
}

// interrupt loses any node in the middle of a move or a restore.
func (d *dataRun) interrupt() {
	d.returnNode()
	if d.dice.IntN(2) == 0 {
		d.moveVolume()
	} else {
		d.restore()
		d.pass(time.Duration(d.dice.Int64N(int64(2 * archiveTime))))
	}
	d.pass(time.Duration(d.dice.IntN(4)) * writeInterval)
	if !d.settled() {
		d.count(eventInterrupted)
	}
	d.lose(d.machines[d.dice.IntN(len(d.machines))])
}

// lose cuts the power or the network of a machine.
func (d *dataRun) lose(m *machine) {
	d.lost = m
	if d.console == m {
		d.console = d.machines[(slices.Index(d.machines, m)+1)%len(d.machines)]
	}
	d.excuseUnrecordedResults()
	if d.dice.IntN(2) == 0 {
		d.say("%s: loses power", m.name)
		m.engine.power(false)
		m.crash()
	} else {
		d.say("%s: is cut off from the other nodes", m.name)
	}
	for _, other := range d.machines {
		if other != m {
			d.network.set(way{m.address, other.address}, false)
			d.network.set(way{other.address, m.address}, false)
		}
	}
}

// backedUp reports whether status shows a verified backup that was taken since the last restore.
func (d *dataRun) backedUp() bool {
	return slices.ContainsFunc(d.status().Backups, func(b status.Backup) bool {
		return b.Deployment == d.file().name() && b.ProvedAt != nil && b.ProvedAt.After(d.lastRewind)
	})
}

func (d *dataRun) returnNode() {
	m := d.lost
	if m == nil {
		return
	}
	d.say("%s: returns", m.name)
	d.count(eventNodeReturn)
	d.lost, d.returned[m] = nil, time.Now()
	d.network.heal()
	if !m.up {
		m.engine.power(true)
		m.start()
	}
}

// spoilBackup makes the next backup fail its verification. Often something needs a backup right then.
func (d *dataRun) spoilBackup() {
	d.say("archive: the next backup will be corrupt")
	d.archive.set(func() { d.archive.spoilNext = true })
	d.await(backupTimeout, func() (failed bool) {
		d.archive.set(func() {
			failed = !d.archive.spoilNext && slices.ContainsFunc(d.archive.saved, func(b savedBackup) bool { return time.Since(b.failedAt) < recordTimeout })
		})
		return failed
	})
	if d.dice.IntN(3) > 0 {
		d.pass(recordTimeout)
		d.needBackup()
	}
}

// failRestore makes restores fail during a restore by commit or a failover.
func (d *dataRun) failRestore() {
	d.say("archive: restores fail")
	d.archive.set(func() { d.archive.restoresFail = true })
	d.needBackup()
	d.awaitCommit()
	if d.dice.IntN(2) == 0 {
		d.returnNode()
		d.pause()
	}
	d.say("archive: restores work again")
	d.archive.set(func() { d.archive.restoresFail = false })
}

// needBackup causes a restore, by a commit or by a failover.
func (d *dataRun) needBackup() {
	if d.lost == nil && d.dice.IntN(2) == 0 {
		d.loseNode()
	} else {
		d.restore()
	}
}

// otherClusterBacksUp adds the backups of a second cluster, which has the same names and target.
func (d *dataRun) otherClusterBacksUp() {
	if d.otherDue.IsZero() || time.Now().Before(d.otherDue) {
		return
	}
	d.otherDue = time.Now().Add(time.Minute)
	holds := d.writes.add(write{at: time.Now(), foreign: true})
	d.archive.set(func() {
		for _, folder := range folders {
			b := d.archive.addLocked("staging", cluster.DataName{Deployment: folder, Volume: "data"}, time.Now(), holds)
			b.Verification = cluster.VerifiedReadBack
		}
	})
	d.count(eventOtherCluster)
}
