package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// backUpStateOnce enables backups of the cluster's state, and makes them fail after the first scheduled time. They
// fail on the given nodes, or on all nodes if none is given.
func (d *dataRun) backUpStateOnce(nodes ...string) {
	d.git.stateSchedule = "1 * * * *"
	d.archive.set(func() {
		d.archive.stateStuck = func(node string) bool {
			return time.Since(simStart) > 110*time.Second && (len(nodes) == 0 || slices.Contains(nodes, node))
		}
	})
}

// backUpState enables backups of the cluster's state. They usually begin to fail, so that the newest is
// out of date. Sometimes the first deployment follows the only backup.
func (d *dataRun) backUpState() {
	if d.git.stateSchedule = "1-59/3 * * * *"; d.dice.IntN(3) < 2 {
		d.backUpStateOnce()
	}
	if d.dice.IntN(3) == 0 {
		d.pushFiles(d.git.baseFiles(), "Back up the cluster's state")
		d.pass(effectTimeout) // until after the first scheduled time
		d.await(backupTimeout, d.stateIsBackedUp)
	}
}

func (d *dataRun) stateIsBackedUp() (found bool) {
	d.archive.set(func() {
		found = slices.ContainsFunc(d.archive.saved, func(b savedBackup) bool { return b.files != nil && b.Name.Volume == d.machines[0].name })
	})
	return found
}

// rotateKeys rotates the cluster secret, which changes the target's password. Often all nodes are lost
// soon afterwards.
func (d *dataRun) rotateKeys() {
	if len(d.git.previousPasswords) > 0 { // they would have to be encrypted again
		return
	}
	d.returnNode()
	before := d.status().Keys.Secret.Generation
	d.git.rotations++
	d.pushTrust("Rotate the cluster secret")
	if d.await(effectTimeout, func() bool { return d.status().Keys.Secret.Generation > before }) {
		d.count(eventKeyRotation)
	}
	if d.dice.IntN(3) > 0 {
		d.loseAllNodes()
	}
}

// pushTrust pushes the changes to trust.yaml as a commit of their own.
func (d *dataRun) pushTrust(message string) {
	d.say("git: %q", message)
	d.git.trustEdits++
	files := maps.Clone(d.git.files)
	files["trust.yaml"] = d.git.baseFiles()["trust.yaml"]
	d.pushFiles(files, message)
}

// prepareLoss ends other faults, and usually waits for a new verified backup. It reports whether the
// service has a live copy to lose.
func (d *dataRun) prepareLoss() bool {
	d.returnNode()
	if !d.obey() {
		return false
	}
	if began := time.Now(); d.dice.IntN(3) > 0 {
		d.await(backupTimeout, func() (verified bool) {
			d.archive.set(func() { verified = d.archive.saved[d.newestVerified].passedAt.After(began) })
			return verified
		})
		d.pause()
	}
	return d.failed() == "" && d.serving
}

// reportTime is how long a node takes to start and report its volumes.
const reportTime = 5 * time.Second

// loseDisk replaces the disk that holds the Docker data of the live copy's node.
func (d *dataRun) loseDisk() {
	if !d.prepareLoss() {
		return
	}
	m := d.live.machine
	d.say("%s: loses its disk", m.name)
	d.count(eventDiskLost)
	d.excuseUnrecordedResults()
	m.engine.power(false)
	m.crash()
	d.destroy(m)
	m.engine.power(true)
	m.start()
	d.returned[m] = time.Now()
	d.adviceChecked = time.Now().Add(reportTime) // status cannot know of the loss before the node reports it
	d.pass(reportTime)
	d.recoverService()
}

// destroy erases the containers and volumes of machines without power, and records which writes are
// gone.
func (d *dataRun) destroy(machines ...*machine) {
	d.checkArchive()
	d.checkCopies()
	before := d.held
	for _, m := range machines {
		m.engine.mu.Lock()
		clear(m.engine.containers)
		for name := range m.engine.volumes {
			if err := m.engine.removeVolumeLocked(name); err != nil {
				d.t.Fatal(err)
			}
			maps.DeleteFunc(d.promised.kept, func(at place, _ bool) bool { return at.volume == name }) // it may have moved since the plan
		}
		m.engine.mu.Unlock()
	}
	d.held, d.liveDestroyed, d.serving, d.rollbackCopy = d.copies(), true, false, place{}
	volumes := maps.Clone(d.held)
	maps.DeleteFunc(volumes, func(at place, _ int) bool { return at.node == "" })
	var verified []int
	d.archive.set(func() {
		for i := range d.archive.saved {
			if b := &d.archive.saved[i]; !b.removed && b.Verification.Passed() {
				verified = append(verified, b.holds)
			}
		}
	})
	for _, holds := range before {
		for _, id := range d.writes.missing(holds, slices.Collect(maps.Values(volumes))...) {
			d.writes[id].destroyed, d.writes[id].unrecoverable = true, len(d.writes.missing(id, verified...)) > 0
		}
	}
}

// recoverService follows status until the service runs again. Sometimes the operator first gives up
// the lost copy.
func (d *dataRun) recoverService() {
	if lost := d.live.place; d.dice.IntN(3) == 0 {
		d.pass(effectTimeout)
		if d.obeying = true; d.liveDestroyed && d.submit(d.file(), "Give up the lost data\n\nGive-Up: "+d.giveUpValue(lost)) {
			d.count(eventLostGivenUp)
			d.pass(effectTimeout)
		}
	}
	d.obey()
}

// loseAllNodes loses all nodes with their disks.
func (d *dataRun) loseAllNodes() {
	if d.await(backupTimeout, d.stateIsBackedUp) && d.prepareLoss() {
		d.replaceAllNodes(nil)
	}
}

// loseAllNodesAfterMove moves the volume, and loses all nodes once the new copy has a verified backup.
// Only the disk with the outdated copy survives, and x-jaco-node still names the later node.
func (d *dataRun) loseAllNodesAfterMove() {
	if !d.await(backupTimeout, d.stateIsBackedUp) || !d.prepareLoss() {
		return
	}
	before := d.live
	d.moveVolume()
	moved := func() bool {
		return d.settled() && d.live.machine != before.machine && d.live.place.volume == before.place.volume
	}
	if !d.await(effectTimeout, moved) {
		return
	}
	if d.awaitVerifiedBackup() {
		d.pause()
		d.count(eventOutdatedCopySurvived)
		d.replaceAllNodes(before.machine)
	}
}

// replaceAllNodes follows "All nodes are lost" in docs/operate/disaster-recovery.md. The new machines have the old names
// or new names, and the operator may have only the first password at hand. The survivor, which may be
// nil, keeps its name and its volumes.
func (d *dataRun) replaceAllNodes(survivor *machine) {
	if d.loseNodes(survivor) {
		d.recoverService()
	}
}

// loseNodes is replaceAllNodes without the steps that follow `jaco bootstrap restore`. It reports whether that succeeded.
func (d *dataRun) loseNodes(survivor *machine) bool {
	d.say("all nodes are lost")
	d.excuseUnrecordedResults()
	old := d.machines
	for _, m := range old {
		m.engine.power(false)
		m.crash()
	}
	d.destroy(slices.DeleteFunc(slices.Clone(old), func(m *machine) bool { return m == survivor })...)
	if d.machines = nil; d.wiki != nil {
		d.wiki = &wiki{writes: map[*machine]int{}}
	}
	renamed := d.dice.IntN(2) == 0
	for i, m := range old {
		name := m.name
		if i > 0 && renamed && m != survivor {
			name = fmt.Sprintf("n%d", d.machinesMade+1)
		}
		d.machines = append(d.machines, d.newMachine(d.machinesMade, name))
		d.machinesMade++
		if e := d.machines[i].engine; m == survivor {
			d.say("%s: keeps its volumes", name)
			m.engine.mu.Lock()
			e.volumes, e.written, e.marks = maps.Clone(m.engine.volumes), maps.Clone(m.engine.written), maps.Clone(m.engine.marks)
			e.CopyFrom(&m.engine.SyncMarks)
			m.engine.mu.Unlock()
		}
	}
	d.console, d.failoverSeen, d.recoveredAt = d.machines[0], 0, time.Now()
	if err := d.restoreCluster(); err != nil {
		d.fail("restore the cluster: %v", err)
		return false
	}
	if event, err := d.console.lastFailover(); err == nil {
		d.failoverSeen = event.Number
	}
	d.countRecovery()
	return true
}

// restoreCluster runs `jaco bootstrap restore` on the first machine, and joins the others.
func (d *dataRun) restoreCluster() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	var passwords []string
	d.archive.set(func() { passwords = slices.Clone(d.archive.passwords) })
	request := &rpc.RestoreRequest{Confirmed: true}
	switch d.dice.IntN(3) {
	case 0:
		passwords = passwords[:1]
	case 1:
		if !d.restoresNewestState {
			request.Before = dataStart.Add(time.Minute)
		}
	}
	slices.Reverse(passwords)
	request.Target = fmt.Appendf(nil, "path: /backups\npassword: %s\nprevious_passwords: [%s]\n", passwords[0], strings.Join(passwords[1:], ", "))
	d.console.start()
	<-time.After(time.Millisecond) // virtual time passes once the node has cleaned its directory and is idle
	result, err := d.console.node.Load().Restore(ctx, "uid:0", request)
	if err != nil {
		return err
	}
	d.say("operator: jaco bootstrap restore with %d passwords: %s", len(passwords), result.Lines[0])
	return d.joinInGroups(ctx, 1)
}

// countRecovery counts the kinds of changes that the restored state lacks.
func (d *dataRun) countRecovery() {
	d.archive.mu.Lock()
	defer d.archive.mu.Unlock()
	state := d.archive.restoredState
	for kind, happened := range map[event]bool{
		eventAllNodesLost:    true,
		eventNewerCommit:     d.pushed.After(state.At),
		eventNewerDeployment: d.deployed.After(state.At),
		eventNewerRestore:    d.lastRewind.After(state.At) && d.restoredInto[d.live.place],
		eventNewerBackup:     d.archive.saved[d.newestVerified].At.After(state.At.Add(time.Second)),
		eventNewerPassword:   d.archive.saved[d.newestVerified].password != state.password,
	} {
		if happened {
			d.count(kind)
		}
	}
}

// restoreDuringVerification restores `latest` while a backup that will fail is being verified.
func (d *dataRun) restoreDuringVerification() {
	d.say("archive: the next backup will be corrupt, and its verification slow")
	d.archive.set(func() { d.archive.spoilNext, d.archive.slowFailure = true, true })
	defer d.archive.set(func() { d.archive.slowFailure = false })
	unverified := func() (found bool) {
		d.archive.set(func() {
			found = slices.ContainsFunc(d.archive.saved, func(b savedBackup) bool {
				return b.bad && b.failedAt.IsZero() && b.Verification != cluster.VerificationFailed && time.Since(b.At) < slowFailureTime
			})
		})
		return found
	}
	if !d.await(backupTimeout, unverified) {
		return
	}
	c := d.edit()
	c.restore, c.home = "latest", ""
	before := d.live.place
	if d.submit(c, "Restore latest") && d.await(effectTimeout, func() bool { return d.live.place != before }) && unverified() {
		d.count(eventLatestDuringVerification)
	}
}
