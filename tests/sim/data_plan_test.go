package sim

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// promises holds the statements of plans that the cluster must keep.
type promises struct {
	// backups has the newest plan's backup for each restore, by Docker volume name.
	backups map[string]plannedBackup
	// The fields below are from the plan of the last commit.
	kept map[place]bool // the copies of the volumes that it keeps
	live plannedVolume  // the volume that the service will use; zero if the plan names none
}

// plannedBackup is the backup that a plan named for a restore.
type plannedBackup struct {
	unverified bool      // the plan named a backup whose verification had not finished, so a later one needs none either
	at         time.Time // zero if the plan knew no matching backup
	latest     bool      // the plan allows a later backup
	// verified is the newest backup that status showed as verified at the time of the plan.
	verified time.Time
	// made is the time of the plan.
	made time.Time
}

var (
	namedBackup   = regexp.MustCompile(`will be restored into the new volume (\S+) from the backup of ([\dT:-]+Z)`)
	unknownBackup = regexp.MustCompile(`will be restored(, but|; from which backup was not checked)`)
)

// expect records the statements of the plan for a commit that is about to be pushed.
func (d *dataRun) expect(c composeFile, plan planOutput) {
	for _, h := range plan.HiddenWrites {
		// A remedy must bring back all that it can, so its plan excuses only writes that stay in a copy.
		if holds, exists := d.held[place{h.Node, h.Engine}]; exists || !d.obeying {
			d.announced = append(d.announced, announcement{hiddenWrites: h, holds: holds})
		}
	}
	p := &d.promised
	if p.kept, p.live = map[place]bool{}, (plannedVolume{}); p.backups == nil {
		p.backups, d.deployed = map[string]plannedBackup{}, time.Now()
	}
	for _, v := range plan.Volumes {
		if v.Deployment == c.name() && (v.Action == "make" || v.Action == "use" || v.Action == "move") {
			p.live = v
		}
		for at, holds := range d.held {
			switch {
			case at.volume != v.Engine:
			case v.Action == "keep" && at == d.live.place:
				p.kept[at] = true
			case v.Action == "prune":
				for _, id := range d.writes.missing(holds) {
					d.writes[id].discarded = true
				}
			}
		}
	}
	planned := plannedBackup{latest: c.restore == "latest", made: time.Now()}
	for _, b := range d.status().Backups {
		if b.Deployment == c.name() && b.ProvedAt != nil {
			planned.verified = *b.ProvedAt
		}
	}
	for _, warning := range plan.Warnings {
		if match := namedBackup.FindStringSubmatch(warning); match != nil {
			at, err := time.Parse(time.RFC3339, match[2])
			if err != nil {
				d.t.Fatal(err)
			}
			planned.at, planned.latest = at, planned.latest || strings.Contains(warning, "the line also matches later backups")
			planned.unverified = strings.Contains(warning, "whose verification has not finished")
			p.backups[match[1]] = planned
		} else if unknownBackup.MatchString(warning) && p.live.Restored {
			p.backups[p.live.Engine] = planned
		}
	}
}

// checkRestoredBackup checks that a restore uses the backup that the plan named. If the plan allows it, it may
// use a newer verified backup whose result had not reached status at the time of the plan. A recovered
// cluster must know all results from before its recovery. A failover has no plan.
func (d *dataRun) checkRestoredBackup(into place, b *savedBackup) {
	for at := range d.held {
		if at.volume == into.volume && at.node != into.node {
			return
		}
	}
	if d.liveDestroyed && into.volume == d.live.place.volume && into.node != d.live.place.node {
		return // a failover may follow the loss too; checkSwitch checks its result
	}
	planned, found := d.promised.backups[into.volume]
	if !found && d.lost != nil && slices.ContainsFunc(d.status().Volumes, func(v status.Volume) bool {
		return v.Engine == into.volume && v.Node == d.lost.name && strings.Contains(v.Reason, "failover")
	}) {
		return // the failover of a copy that was missing already
	}
	resultAt := b.passedAt
	if b.Verification == cluster.NotVerified && b.Reason == cluster.BeforeUpdate {
		resultAt = b.At // the last pass of an update is complete without a verification
	}
	predatesRecovery := planned.made.Before(d.recoveredAt)
	resultWasUnknown := b.At.After(planned.verified) && (resultAt.After(d.recoveredAt) || predatesRecovery)
	switch {
	case !found:
		d.fail("plan not kept: no plan announced a restore into %s, which got the backup of %s", into, clockTime(b.At))
	case planned.at.Equal(b.At.Truncate(time.Second)):
		d.count(eventPlannedBackup)
	case planned.at.IsZero():
	case planned.latest && b.At.After(planned.at) && (resultWasUnknown || planned.unverified):
		planned.at = b.At.Truncate(time.Second) // a recovery may repeat this restore
		d.promised.backups[into.volume] = planned
	default:
		d.fail("plan not kept: it named the backup of %s, but %s got the backup of %s (verification: %q)", clockTime(planned.at), into, clockTime(b.At), b.Verification)
	}
}

// checkKeptVolumes checks that the volumes which the plan keeps still exist.
func (d *dataRun) checkKeptVolumes() {
	for kept := range d.promised.kept {
		exists := false
		for at := range d.copies() {
			exists = exists || at.volume == kept.volume
		}
		if !exists {
			d.fail("plan not kept: it said that %s is kept, but JACO removed it", kept)
		}
	}
}

// checkLiveVolume checks that a settled service uses the volume that the plan named.
func (d *dataRun) checkLiveVolume() {
	planned, live := d.promised.live, d.live.place
	if planned.Engine == "" || d.deployment(d.status()).Sync != status.AxisSynced {
		return
	}
	d.promised.live = plannedVolume{}
	restored := false
	for at := range d.restoredInto {
		restored = restored || at.volume == live.volume
	}
	if planned.Engine != live.volume || planned.To != "" && planned.To != live.node || planned.Restored && !restored {
		d.fail("plan not kept: it said %+v, but the service runs on %s (restored: %t)", planned, live, restored)
	}
	d.count(eventPlannedVolume)
}
