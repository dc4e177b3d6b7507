package sim

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

const (
	// backupEvery is how often the database is backed up.
	backupEvery = 5 * time.Minute
	backedUp    = `x-jaco-backup: {schedule: "*/5 * * * *"}`
	somewhere   = "backup: {targets: {main: {path: /backups}}}\n"
	// restoredVolume is the database's volume after a commit that restores it.
	restoredVolume = "jaco_shop_data.latest"
)

// retryTime is the longest delay before a failed backup is retried.
const retryTime = 15 * time.Minute

// awaitBackups checks that an undisturbed cluster makes exactly one backup per scheduled time.
func (p *player) awaitBackups() {
	<-time.After(retryTime)
	calm := p.backups()
	<-time.After(3 * backupEvery)
	if made := p.backups() - calm; made != 3 {
		p.fail("got %d backups in %s, want one every %s", made, 3*backupEvery, backupEvery)
	}
}

func (p *player) until(otherwise string, holds func() bool) {
	for end := time.Now().Add(settleTime); !holds(); p.pass(time.Second) {
		if p.failed() != "" {
			return
		}
		if time.Now().After(end) {
			p.fail("%s: %s\nstatus: %s", otherwise, p.differs(), p.reasons())
		}
	}
}

func (p *player) reachArchive(on bool) {
	p.archive.mu.Lock()
	defer p.archive.mu.Unlock()
	p.archive.away = !on
}

func (p *player) backups() int {
	p.archive.mu.Lock()
	defer p.archive.mu.Unlock()
	return len(p.archive.ofVolumesLocked())
}

// ofVolumesLocked returns the saved backups, without the backups of the cluster's state.
func (a *archive) ofVolumesLocked() []savedBackup {
	isOfState := func(b savedBackup) bool { return b.Name.Deployment == cluster.StateBackup }
	return slices.DeleteFunc(slices.Clone(a.saved), isOfState)
}

// holder returns the machine that runs the database, or nil.
func (p *player) holder() *machine {
	for _, m := range p.machines {
		if slices.ContainsFunc(m.engine.running(), func(c running) bool { return c.service == "shop/db" }) {
			return m
		}
	}
	return nil
}

// restore restores the database from its newest backup, usually after its machine was lost
// permanently. It checks that the restore happens only once.
func (p *player) restore() {
	if p.await(func() bool { return p.backups() > 0 }); p.backups() == 0 {
		p.fail("no backup was made")
		return
	}
	lost := p.holder()
	p.calm = time.Now()
	if len(p.machines) >= fewMachines && lost.name != restoreNode {
		p.say("%s: loses power permanently", lost.name)
		lost.engine.power(false)
		lost.crash()
		p.pass(time.Duration(p.dice.IntN(60)) * time.Second)
		p.machines = slices.DeleteFunc(slices.Clone(p.machines), func(m *machine) bool { return m == lost })
	}
	requested := time.Now()
	p.say("git: request a restore of the database from its newest backup")
	p.move(p.fleet.steps[p.at].restored)
	if p.dice.IntN(2) == 0 { // kill the leader during the restore
		p.pass(time.Duration(p.dice.IntN(30)) * time.Second)
		p.killLeader()
		p.pass(10 * time.Second)
		for _, m := range p.machines {
			if !m.up {
				m.start()
			}
		}
	}
	p.until("the database was not restored", func() bool { return p.restored() })
	if p.failed() != "" {
		return
	}
	p.archive.mu.Lock()
	began, restores := p.archive.restored, p.archive.restores
	// After a move, the old node may finish its backup last, so compare the starts. The value latest skips a backup whose
	// verification has not finished.
	var last time.Time
	saved := p.archive.ofVolumesLocked()
	for _, b := range saved {
		if wasVerified := !b.passedAt.IsZero() && !b.passedAt.After(requested); wasVerified && b.At.After(last) {
			last = b.At
		}
	}
	known := slices.ContainsFunc(saved, func(b savedBackup) bool { return b.holds == began && !b.At.Before(last) })
	p.archive.mu.Unlock()
	if !known {
		p.fail("the database was restored with %d writes, which does not match the newest backup", began)
	}
	holder := p.holder()
	p.say("the database was restored on %s", holder.name)
	p.calm = time.Now()
	holder.crash()
	holder.start()
	p.pass(time.Minute)
	p.archive.mu.Lock()
	defer p.archive.mu.Unlock()
	if p.archive.restores != restores {
		p.fail("the database was restored more than once")
	}
}

// restored reports whether the database runs on the restored volume.
func (p *player) restored() bool {
	holder := p.holder()
	return holder != nil && slices.ContainsFunc(holder.engine.running(), func(c running) bool { return slices.Contains(c.volumes, restoredVolume) })
}
