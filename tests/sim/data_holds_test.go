package sim

import (
	"testing"
	"time"
)

// TestHoldOutlastsFailover reverts a restore, which is held, and then loses the node. The failover must restore the
// copy that was in use, and must not end the hold.
func TestHoldOutlastsFailover(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 1, func(d *dataRun) {
		first := composeFile{folder: folders[0], web: "web:0", keep: 3}
		d.deploy(first)
		c := first
		c.restore = "latest"
		d.submit(c, "Restore")
		d.await(effectTimeout, d.settled)
		d.awaitVerifiedBackup()
		restored := d.live.place
		d.submit(first, "Revert")
		d.pause()
		d.lose(d.live.machine)
		d.await(failoverTimeout, func() bool { return d.live.place != restored })
		if d.live.place.volume != restored.volume || d.live.place == restored {
			d.fail("after the loss of %s, the service runs on %s", restored, d.live.place)
		}
		d.finish()
	})
}

// TestRenameIsNoRequestToRestore renames a deployment whose restore has not run yet. The restore line is not new, so the
// new deployment waits for its data.
func TestRenameIsNoRequestToRestore(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 1, func(d *dataRun) {
		c := composeFile{folder: folders[0], web: "web:0", node: "n3", keep: 3}
		d.deploy(c)
		c.restore = "latest"
		d.submit(c, "Restore")
		d.lose(d.machine("n3"))
		c.folder = folders[1]
		d.submit(c, "Rename")
		d.pause()
		if len(d.deployment(d.status()).DataWaits) == 0 {
			d.fail("the renamed deployment does not wait: %s", d.reasons())
		}
	})
}

// TestRenameDuringARestore checks that the renamed folder still waits once the old folder's restore has completed.
func TestRenameDuringARestore(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 1, func(d *dataRun) {
		c := composeFile{folder: folders[0], web: "web:0", keep: 3}
		d.deploy(c)
		c.restore = "latest"
		d.submit(c, "Restore")
		d.pass(2 * time.Second)
		c.folder = folders[1]
		d.submit(c, "Rename")
		d.pass(time.Minute)
		if len(d.deployment(d.status()).DataWaits) == 0 {
			d.fail("the renamed deployment does not wait: %s", d.reasons())
		}
	})
}
