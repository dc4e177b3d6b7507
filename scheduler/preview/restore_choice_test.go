package preview

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TestPlanAdmitsBackupInProgress restores by a minute in which a backup that is not recorded yet may have started.
func TestPlanAdmitsBackupInProgress(t *testing.T) {
	for name, test := range map[string]struct {
		line   string
		later  bool // a backup from after that minute is recorded
		unsure bool
	}{
		"a minute":              {line: `"2026-12-20T13:00"`, unsure: true},
		"a second":              {line: `"2026-12-20T13:00:00"`},
		"before a later backup": {line: `"2026-12-20T13:00"`, later: true},
	} {
		h := newHistory(t, database(1, ""))
		h.backUp(cluster.VerifiedChecked)
		first := h.backups[0]
		if test.later {
			h.backUp(cluster.VerifiedChecked)
		}
		warnings := strings.Join(h.push(database(1, "x-jaco-restore: "+test.line)).Warnings, "\n")
		if strings.Contains(warnings, "also matches later backups") != test.unsure {
			t.Errorf("%s: the warnings are %s", name, warnings)
		}
		if !test.unsure {
			continue
		}
		line := strings.Trim(advisedLine.FindString(warnings), "`")
		entries := []cluster.BackupEntry{{At: first.At.Add(55 * time.Second)}, first}
		if i, err := cluster.ChooseRestore(entries, mustCompile(t, "shop", database(1, line)).Volumes[0].Restore, "self", h.world.now); i != 1 {
			t.Errorf("%s selects backup %d (%v), want the backup that the plan named", line, i, err)
		}
	}
}
