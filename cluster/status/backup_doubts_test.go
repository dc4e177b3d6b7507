package status

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

func TestBackupThatShrankIsDoubted(t *testing.T) {
	before := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	b := &Backup{
		Entries:  []BackupEntry{{At: before.Add(time.Hour), Size: 10}, {At: before, Size: 5000}},
		Warnings: []cluster.BackupWarning{{Kind: cluster.BackupShrank, Baseline: before, Message: "the backup shrank"}},
	}
	if doubts := b.Doubts(&b.Entries[0], true); len(doubts) != 1 || !doubts[0].Instead.Equal(before) {
		t.Errorf("the doubts about the small backup are %+v", doubts)
	}
	if doubts := b.Doubts(&b.Entries[1], false); len(doubts) != 0 {
		t.Errorf("the doubts about the large backup are %+v", doubts)
	}
}
