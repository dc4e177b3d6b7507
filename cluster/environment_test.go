package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

func TestRenamingWithEnvironments(t *testing.T) {
	for _, c := range []struct {
		before, after []string
		want          []string
	}{
		{[]string{"old:1 data", "old--staging:2 data"}, []string{"new:3 data", "new--staging:4 data"}, []string{"new old", "new--staging old--staging"}},
		{[]string{"old--staging:1 data"}, []string{"new:1 data"}, nil},
		{[]string{"a--staging:1 data", "b--staging:1 data"}, []string{"a--qa:2 data", "b--qa:2 data"}, []string{"a--qa a--staging", "b--qa b--staging"}},
		{[]string{"old:1 data", "old--staging:2 data"}, []string{"new:3 data", "new--qa:4 data"}, []string{"new old", "new--qa old--staging"}},
	} {
		r := Renaming{Environments: []string{"prod", "staging", "qa"}}
		var old, next map[string]*desired.Deployment
		r.Before, old = fleetOf(c.before...)
		r.After, next = fleetOf(c.after...)
		r.Old, r.New = func(name string) *desired.Deployment { return old[name] }, func(name string) *desired.Deployment { return next[name] }
		var got []string
		for _, l := range r.Left(nil) {
			got = append(got, l.Deployment+" "+l.From)
		}
		if strings.Join(got, "; ") != strings.Join(c.want, "; ") {
			t.Errorf("%q to %q: got %q, want %q", c.before, c.after, got, c.want)
		}
	}
}

// A new staging cluster has no backups of its own, and must not get production's from a shared
// target.
func TestRestoreDoesNotFallBackAcrossEnvironments(t *testing.T) {
	now := time.Date(2026, 12, 19, 3, 15, 0, 0, time.UTC)
	entries, volume := []BackupEntry{{At: now, Cluster: "production"}}, &desired.Volume{Restore: &desired.VolumeRestore{}}
	if _, err := ChooseRestore(entries, (&View{}).RestoreOf(volume, "self"), "self", now); err != nil {
		t.Errorf("a rebuilt cluster without environments: %v", err)
	}
	view := &View{Environments: []string{"staging"}}
	if _, err := ChooseRestore(entries, view.RestoreOf(volume, "self"), "self", now); err == nil {
		t.Error("staging restores production's backup")
	}
	if _, err := ChooseRestore(append(entries, BackupEntry{At: now}), view.RestoreOf(volume, "self"), "self", now); err != nil {
		t.Errorf("staging's own backup: %v", err)
	}
}
