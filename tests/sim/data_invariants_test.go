package sim

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

const (
	// writeInterval is how often a client writes and the invariants are checked.
	writeInterval = 500 * time.Millisecond
	// adviceInterval is how often the advice in status is checked.
	adviceInterval = 2 * time.Second
	// recordTimeout is how long JACO may take to act on a failed verification. A restore that
	// chose its backup earlier, or a fault in that time, is not held against it.
	recordTimeout = 5 * archiveTime
)

// database is a running container of the db service.
type database struct {
	machine    *machine
	deployment string
	place      place
	started    time.Time
	serving    bool // it is healthy, and its node's edge sends clients to it
	holds      int
}

// pass lets time pass while clients write and the invariants are checked.
func (d *dataRun) pass(duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end) && d.failed() == ""; {
		<-time.After(writeInterval)
		d.otherClusterBacksUp()
		d.checkArchive()
		d.serveClient()
		d.serveWiki()
		d.checkKeptVolumes()
		d.checkCopies()
		d.checkProduction()
		if time.Since(d.adviceChecked) >= adviceInterval {
			d.adviceChecked = time.Now()
			status := d.status()
			d.checkAdvice(status)
			d.checkRollbackCopy(status)
			if reason := d.deployment(status).Reason; strings.Contains(reason, "refuses the scheduler's plan") {
				d.fail("refused plan: %s", reason)
			}
		}
	}
}

// databases lists the running containers that write to a volume, oldest first.
func (d *dataRun) databases() (all []database) {
	for _, m := range d.machines {
		ready := map[string]bool{}
		if state := m.edge.told(); state != nil {
			for _, s := range state.Services {
				for _, e := range s.Endpoints {
					ready[e.Replica] = e.Ready
				}
			}
		}
		m.engine.mu.Lock()
		for _, c := range m.engine.containers {
			if c.Status == engine.StatusRunning && c.Labels[engine.LabelService] == "db" && !d.isProduction(c) {
				volume := c.Mounts[0].Volume
				all = append(all, database{
					machine: m, deployment: c.Labels[engine.LabelDeployment], place: place{m.name, volume}, started: c.StartedAt, holds: m.engine.written[volume],
					serving: c.Health == engine.HealthHealthy && ready[c.Labels[engine.LabelReplica]],
				})
			}
		}
		m.engine.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b database) int { return a.started.Compare(b.started) })
	return all
}

// serveClient checks that there is one writer, and lets a client write to it.
//
// A commit may restore into a new volume while the node with the old volume is cut off, and nothing
// can stop the old container then. Clients stay with the newer replica once they have seen it.
func (d *dataRun) serveClient() {
	all := d.databases()
	var server *database
	for i := range all {
		db := &all[i]
		for _, older := range all[:i] {
			if older.place.volume == db.place.volume || older.serving && db.serving && d.connected(older.machine) && d.connected(db.machine) {
				d.fail("two writers: %s and %s", older.place, db.place)
			}
		}
		if db.serving && !db.started.Before(d.live.started) {
			server = db
		}
	}
	if d.serving = server != nil; !d.serving {
		return
	}
	if d.writes[server.holds].foreign {
		d.fail("other cluster's data: the live copy %s holds writes of the other cluster", server.place)
		return
	}
	if server.place != d.live.place || server.holds != d.live.holds {
		d.checkSwitch(server)
	}
	e := server.machine.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	// checkSwitch takes time, in which the container may have stopped.
	if d.live = *server; e.writingLocked(server.place.volume) {
		d.live.holds = d.writes.add(write{parent: server.holds, at: time.Now()})
		e.written[server.place.volume] = d.live.holds
	}
}

// writingLocked reports whether a running container mounts the volume.
func (e *simEngine) writingLocked(volume string) bool {
	return slices.ContainsFunc(e.usersLocked(volume), func(c *container) bool { return c.Status == engine.StatusRunning })
}

// usersLocked lists the containers that mount the volume.
func (e *simEngine) usersLocked(volume string) []*container {
	return slices.DeleteFunc(e.sortedLocked(), func(c *container) bool {
		return !slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Volume == volume })
	})
}

// announcement is a hiddenWrites that is neither used nor expired.
type announcement struct {
	hiddenWrites
	holds int // the contents of the named copy, as last seen
	// except lists sets of writes that must stay visible.
	except []int
}

func (a announcement) place() place { return place{a.Node, a.Engine} }

// uncovered returns the writes that the announcement does not cover.
func (d *dataRun) uncovered(ids []int, a announcement) []int {
	return slices.DeleteFunc(slices.Clone(ids), func(id int) bool {
		mustStay := len(d.writes.missing(id, a.except...)) == 0
		return !mustStay && !d.writes[id].at.Before(a.Since) && len(d.writes.missing(id, a.holds)) == 0
	})
}

// checkSwitch checks that every write missing from the new live copy was announced, and uses up
// the announcements. It may take several, because a copy can be replaced before it serves a client.
func (d *dataRun) checkSwitch(next *database) {
	from, hidden := d.live.place, d.writes.missing(d.live.holds, next.holds)
	if from == (place{}) {
		return
	}
	d.say("clients: the live copy is %s, was %s; %d writes are no longer visible", next.place, from, len(hidden))
	if len(hidden) > 0 {
		d.lastRewind = time.Now()
	}
	afterLoss := d.liveDestroyed
	hidden = slices.DeleteFunc(hidden, func(id int) bool { return d.writes[id].unrecoverable })
	for _, id := range d.writes.missing(next.holds) {
		d.writes[id].destroyed, d.writes[id].unrecoverable = false, false
	}
	d.liveDestroyed = false
	silent, sameVolume := hidden, next.place.volume == from.volume
	notice, failedOver := d.takeFailoverNotice(next.machine)
	if failedOver {
		silent = d.uncovered(silent, announcement{hiddenWrites: notice, holds: d.live.holds})
		d.count(eventFailover)
	}
	unexplained, planned := silent, slices.Clone(d.announced)
	d.announced = slices.DeleteFunc(d.announced, func(a announcement) bool {
		silent = d.uncovered(silent, a)
		return len(d.uncovered(unexplained, a)) < len(unexplained) || !sameVolume && a.place() == from
	})
	switch {
	case len(silent) > 0 && afterLoss:
		d.fail("incomplete recovery: the service runs on %s, which lacks %s that were in a verified backup or a reachable copy; plan announced %v",
			next.place, d.writes.describe(silent), planned)
	case len(silent) > 0:
		d.fail("silent loss: the live copy changed from %s to %s, which lacks %s; plan announced %v, and the failover notice %v",
			from, next.place, d.writes.describe(silent), planned, notice)
	case afterLoss:
		d.count(eventRecovered)
	case len(unexplained) > 0 || !sameVolume:
		d.countSwitch(next)
	case !failedOver:
		d.count(eventMove)
	}
	// A plan cannot know that the copy will move or fail over before its commit takes effect.
	for i, a := range d.announced {
		if sameVolume && a.place() == from {
			d.announced[i].Node = next.place.node
		}
	}
	d.wasLive[next.place] = true
}

// takeFailoverNotice returns the failover notice for the live copy, if there is an unused notice.
// It consists of a failed-over event and the backup time that status shows on the lost copy.
func (d *dataRun) takeFailoverNotice(m *machine) (notice hiddenWrites, found bool) {
	event, err := m.lastFailover()
	if err != nil {
		d.fail("read the audit log on %s: %v", m.name, err)
	}
	if event.Number <= d.failoverSeen {
		return notice, false
	}
	d.failoverSeen = event.Number
	for _, v := range m.node.Load().Status().Volumes {
		// The copy may have moved to the lost node before it served a client there.
		if v.Node == event.Node && v.Engine == d.live.place.volume && v.RestoredFrom != nil {
			return hiddenWrites{Engine: v.Engine, Node: v.Node, Since: *v.RestoredFrom}, true
		}
	}
	return notice, false
}

// copies returns the set of writes in each volume and backup. Verification volumes, unfinished
// copies and bad backups hold nothing that could be relied on.
func (d *dataRun) copies() map[place]int {
	all := map[place]int{}
	for _, m := range d.machines {
		m.engine.mu.Lock()
		for name, v := range m.engine.volumes {
			if mark := m.engine.marks[name]; v.Labels[engine.LabelScratch] == "" && (!mark.Partial || mark.Copied) {
				all[place{m.name, name}] = m.engine.written[name]
			}
		}
		m.engine.mu.Unlock()
	}
	d.archive.mu.Lock()
	defer d.archive.mu.Unlock()
	for i := range d.archive.saved {
		if b := &d.archive.saved[i]; !b.removed && !b.bad && b.files == nil && !d.writes[b.holds].foreign {
			all[place{volume: b.ID}] = b.holds
		}
	}
	return all
}

// lostWrites returns the writes of a set that none of the copies has, unless they were discarded or a
// fault destroyed them.
func (d *dataRun) lostWrites(set int, copies map[place]int) []int {
	return slices.DeleteFunc(d.writes.missing(set, slices.Collect(maps.Values(copies))...), func(id int) bool {
		return d.writes[id].discarded || d.writes[id].destroyed || d.writes[id].foreign
	})
}

// checkCopies checks that each write in a removed or overwritten copy still exists somewhere.
func (d *dataRun) checkCopies() {
	now := d.copies()
	for at, held := range d.held {
		if now[at] == held {
			continue
		}
		if lost := d.lostWrites(held, now); len(lost) > 0 {
			d.fail("last copy destroyed: JACO removed or overwrote %s, the last copy of %s", at, d.writes.describe(lost))
		}
	}
	d.held = now
	for i, a := range d.announced {
		if holds, exists := now[a.place()]; exists {
			d.announced[i].holds = holds
		}
	}
}

// removeCommand matches advice to remove a volume. Some messages omit the name.
var removeCommand = regexp.MustCompile(`docker volume rm(?: (jaco[\w.-]*\w))?`)

// removalAdvice maps each volume that status advises removing to the text of the advice.
func removalAdvice(st *status.Status) map[place]string {
	advice := map[place]string{}
	read := func(text string, meant func(*status.Volume) bool) {
		for _, command := range removeCommand.FindAllStringSubmatch(text, -1) {
			for i := range st.Volumes {
				if v := &st.Volumes[i]; meant(v) && (command[1] == "" || command[1] == v.Engine) {
					advice[place{v.Node, v.Engine}] = text
				}
			}
		}
	}
	for i := range st.Volumes {
		read(st.Volumes[i].Reason, func(v *status.Volume) bool { return v == &st.Volumes[i] })
	}
	// Other messages do not always name the node. They refer to an old copy of the volume in use.
	for _, deployment := range st.Deployments {
		for _, s := range deployment.Services {
			read(s.Reason+"\n"+s.Note, func(v *status.Volume) bool {
				old := v.State == cluster.VolumeSuperseded || v.GivenUp != ""
				return old && !v.Orphan && (strings.Contains(s.Reason+s.Note, "node "+v.Node) || strings.Contains(s.Reason, "cannot place a replica:"))
			})
			for _, r := range s.Replicas {
				read(r.Reason, func(v *status.Volume) bool { return v.Node == r.Node })
			}
		}
	}
	return advice
}

// checkAdvice checks that running every `docker volume rm` in status would lose no write.
func (d *dataRun) checkAdvice(st *status.Status) {
	advice := removalAdvice(st)
	if len(advice) == 0 {
		return
	}
	before := d.copies()
	after := maps.Clone(before)
	maps.DeleteFunc(after, func(at place, _ int) bool { return advice[at] != "" })
	for at, text := range advice {
		if lost := d.lostWrites(before[at], after); len(lost) > 0 {
			d.fail("dangerous advice: %s is the last copy of %s, but status advises: %s", at, d.writes.describe(lost), text)
		}
	}
}

// checkRollbackCopy checks that status offers no Give-Up for the only current copy during a restore.
func (d *dataRun) checkRollbackCopy(st *status.Status) {
	restoring := slices.ContainsFunc(st.Volumes, func(v status.Volume) bool {
		return v.State == cluster.VolumePlanned && len(v.UsedBy) > 0 && v.Engine != d.rollbackCopy.volume
	})
	if !restoring || d.live.place != d.rollbackCopy || !d.connected(d.live.machine) {
		return
	}
	for _, v := range st.Volumes {
		if (place{v.Node, v.Engine}) == d.rollbackCopy && v.State == cluster.VolumePresent && strings.Contains(v.Reason, "Give-Up: ") {
			d.fail("dangerous advice: a rollback needs %s, but status advises: %s", d.rollbackCopy, v.Reason)
		}
	}
}

// checkArchive checks the restores and removals of backups since the last call.
func (d *dataRun) checkArchive() {
	d.archive.mu.Lock()
	defer d.archive.mu.Unlock()
	for _, use := range d.archive.uses {
		b := &d.archive.saved[use.backup]
		if b.files != nil {
			continue
		}
		switch use.kind {
		case backupRestored:
			d.say("archive: backup %s of %s is restored into %s", b.ID, clockTime(b.At), use.into)
			d.restoredInto[use.into] = true
			d.checkRestoredBackup(use.into, b)
			failed := !b.failedAt.IsZero() && time.Since(b.failedAt) > recordTimeout
			if failed && !d.askedByTime(use.into.volume, b.At) {
				d.fail("failed backup restored: backup %s failed verification at %s, and %s was restored from it", b.ID, clockTime(b.failedAt), use.into)
			}
		case backupRestoreFailed:
			d.say("archive: the restore of backup %s into %s fails", b.ID, use.into)
			d.count(eventRestoreFailed)
		case backupVerified:
			d.say("archive: backup %s of %s passes verification", b.ID, clockTime(b.At))
			d.newestVerified = max(d.newestVerified, use.backup)
		case backupFailedVerification:
			d.say("archive: backup %s of %s fails verification", b.ID, clockTime(b.At))
			d.count(eventVerificationFailed)
		case backupRemoved:
			d.say("archive: backup %s is removed", b.ID)
			d.count(eventRetention)
			if isResultLost := b.interrupted && b.passedAt.IsZero(); use.backup == d.newestVerified && !isResultLost {
				d.fail("verified backup deleted: backup %s of %s was the newest verified backup", b.ID, clockTime(b.At))
			}
		}
	}
	d.archive.uses = nil
}

var minutePattern = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d`)

// askedByTime reports whether a commit asked for this volume by a time that selects the backup.
func (d *dataRun) askedByTime(volume string, taken time.Time) bool {
	return slices.ContainsFunc(d.commits, func(c composeFile) bool {
		minute, err := time.Parse(minuteFormat, minutePattern.FindString(c.restore))
		return err == nil && strings.Contains(volume, minute.Format(".20060102T1504")) && taken.Before(minute.Add(time.Minute))
	})
}

// excuseUnrecordedResults excuses the results of verifications that a fault keeps JACO from recording.
func (d *dataRun) excuseUnrecordedResults() {
	d.archive.mu.Lock()
	defer d.archive.mu.Unlock()
	for i := range d.archive.saved {
		b := &d.archive.saved[i]
		b.interrupted = b.passedAt.IsZero()
		if time.Since(b.failedAt) <= recordTimeout && b.Verification != cluster.VerificationFailed {
			b.failedAt = time.Time{}
		}
	}
}
