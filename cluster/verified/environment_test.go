package verified

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A new staging cluster has no backups of its own, and must not get production's from a shared
// target.
func TestRestoreDoesNotFallBackAcrossEnvironments(t *testing.T) {
	now := time.Date(2026, 12, 19, 3, 15, 0, 0, time.UTC)
	entries, latest, era := []cluster.BackupEntry{{At: now, Cluster: "production"}}, &desired.VolumeRestore{}, cluster.Era{ID: "self", Since: now.Add(time.Hour)}
	if _, err := new(View).ChooseRestore("shop", latest, entries, era, now); err != nil {
		t.Errorf("a rebuilt cluster without environments: %v", err)
	}
	view := &View{Environments: []string{"staging"}}
	if _, err := view.ChooseRestore("shop", latest, entries, era, now); err == nil {
		t.Error("staging restores production's backup")
	}
	if _, err := view.ChooseRestore("shop", latest, append(entries, cluster.BackupEntry{At: now}), era, now); err != nil {
		t.Errorf("staging's own backup: %v", err)
	}
}
