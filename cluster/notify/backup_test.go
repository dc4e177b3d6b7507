package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// TestFailoverNotice checks that a failover causes one notice, for the superseded copy. The
// restored copy and a moved volume cause none.
func TestFailoverNotice(t *testing.T) {
	from := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	st := &status.Status{Volumes: []status.Volume{
		{Node: "n1", Deployment: "shop", Name: "data", State: cluster.VolumeSuperseded, RestoredFrom: &from},
		{Node: "n2", Deployment: "shop", Name: "data", State: cluster.VolumePresent, RestoredFrom: &from},
		{Node: "n1", Deployment: "shop", Name: "moved", State: cluster.VolumeSuperseded},
	}}
	facts := channelFacts(input{status: st})
	if len(facts) != 1 || facts[0].subject != "failover/shop/data" || facts[0].notice.Kind != desired.NoticeBackup ||
		!strings.Contains(facts[0].notice.Text, "node n1 was lost, so volume shop/data was restored on another node from its backup of 2026-03-01T12:00:00Z") {
		t.Errorf("got %+v", facts)
	}
}

// TestBackupWarningNotice checks that a warning is reported only once, even though its details
// change with each backup.
func TestBackupWarningNotice(t *testing.T) {
	warned := func(message string) fact {
		f, _ := backupFact(&status.Cluster{}, &status.Backup{Deployment: "shop", Volume: "data", State: status.BackupOK,
			Warnings: []cluster.BackupWarning{{Kind: "files-changed", Message: message, Remedy: "add pause"}}})
		return f
	}
	first, second := warned("2 files changed"), warned("3 files changed")
	if first.healthy || first.recoveryOnly || first.value != second.value || !strings.Contains(first.notice.Text, "2 files changed; add pause") {
		t.Errorf("got %+v, then %+v", first, second)
	}
}
