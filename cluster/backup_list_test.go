package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

func TestSetEntriesKeepsWhatMatters(t *testing.T) {
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	verified := BackupEntry{At: now.AddDate(-1, 0, 0), Verification: VerifiedChecked}
	held := BackupEntry{At: now.AddDate(-2, 0, 0), KeepUntil: now.Add(time.Hour)}
	all := []BackupEntry{verified, held}
	for i := range time.Duration(200) {
		all = append(all, BackupEntry{At: now.Add(-i * time.Second), Cluster: "staging", Verification: VerifiedChecked}, BackupEntry{At: now.Add(-time.Hour - i*time.Minute)})
	}
	var b Backup
	b.SetEntries(all, now)
	if len(b.Entries) != maxKeptBackups+maxForeignBackups || !slices.Contains(b.Entries, verified) || !slices.Contains(b.Entries, held) {
		t.Errorf("%d entries; verified %t, held %t", len(b.Entries), slices.Contains(b.Entries, verified), slices.Contains(b.Entries, held))
	}
	if len(b.Kept) != maxKeptBackups || !b.Kept[0].Equal(now.Add(-time.Hour)) {
		t.Errorf("Kept is not this cluster's backups, newest first: %v", b.Kept)
	}
}

func backupReport(s *rig, node, engine, deployment string) *ReportBackup {
	return &ReportBackup{Node: node, Engine: engine, Backup: Backup{
		Deployment: deployment, Volume: "data", Target: "main", Began: s.now, Ended: s.now, Saved: s.now, Proved: s.now, Kept: []time.Time{s.now},
	}}
}

// TestBackupRecordOwner checks that only the node with the live copy of a volume can write its
// backup record.
func TestBackupRecordOwner(t *testing.T) {
	for name, other := range map[string]VolumeReport{
		"an unrelated volume":           {Engine: "own"},
		"another volume of the service": {Engine: "jaco_shop_files", Deployment: "shop", Name: "files"},
		"a volume with the same labels": {Engine: "own", Deployment: "shop", Name: "data"},
		"a restore that nobody planned": {Engine: "jaco_shop_data.latest", Deployment: "shop", Name: "data"},
		"a stale copy":                  {Engine: "jaco_shop_data", Deployment: "shop", Name: "data"},
	} {
		s := initialized(t)
		s.must(&SetFormat{Format: FormatLineage})
		s.must(&ApplyPlan{Volumes: []Volume{{
			Node: "node-1", Engine: "jaco_shop_data", Deployment: "shop", Name: "data", State: VolumeHeld, Begun: true, UsedAt: s.now, Lineage: Lineage{Origin: OriginEmpty, Written: true},
		}}})
		s.must(&ReportVolumes{Node: "node-2", Volumes: []VolumeReport{other}, Complete: true})
		for _, when := range []string{"before", "after"} {
			if err := s.apply(backupReport(s, "node-2", other.Engine, "shop")).Err; !errors.Is(err, ErrConflict) {
				t.Errorf("%s, %s the first backup: %v", name, when, err)
			}
			s.must(backupReport(s, "node-1", "jaco_shop_data", "shop"))
		}
		s.must(&ApplyPlan{Volumes: []Volume{{
			Node: "node-2", Engine: "jaco_shop_data.20261219T0315", Deployment: "shop", Name: "data", State: VolumeHeld, Begun: true, UsedAt: s.now, Lineage: Lineage{Origin: OriginBackup},
		}}})
		s.must(backupReport(s, "node-2", "jaco_shop_data.20261219T0315", "shop"))
	}
}

// TestBackupStatusFollowsVolume checks which record status shows for shop/data after its name on the engine changed.
func TestBackupStatusFollowsVolume(t *testing.T) {
	for _, test := range []struct {
		name, recordOf, recordEngine, engine string
		want                                 []string // the former name of each entry
	}{
		{"same volume", "shop", "jaco_shop_data", "", []string{""}},
		{"restored", "shop", "jaco_shop_data", "jaco_shop_data.latest", []string{""}},
		{"renamed", "store", "jaco_store_data", "jaco_store_data", []string{"store/data"}},
		{"record of another volume", "shop", "own", "", nil},
	} {
		s := initialized(t)
		s.must(&SetFormat{Format: FormatLineage})
		s.must(&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{Engine: test.recordEngine}}, Complete: true})
		report := backupReport(s, "node-1", test.recordEngine, test.recordOf)
		report.Backup.Warnings = []BackupWarning{{Kind: BackupNotVerified, Message: "no space"}, {Kind: BackupShrank, Message: "it shrank", Remedy: "restore it"}}
		s.must(report)
		view := &View{Deployments: map[string]*Accepted{"shop": {Name: "shop", Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{{
			Name: "data", Engine: test.engine, Backup: &desired.VolumeBackup{Schedule: desired.Schedule{Cron: "15 3 * * *", Timezone: "UTC"}},
		}}}}}}
		view.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main", Path: "/b"}}}
		in := StatusInput{Snapshot: s.state.Read(), View: view, Now: s.now}
		status := backupStatuses(in)[0]
		var got []string
		for _, e := range status.Entries {
			got = append(got, e.FormerName)
		}
		if record := view.BackupsOf(in.Snapshot.Backups(), DataName{"shop", "data"}); len(record.Listed()) != len(test.want) {
			t.Errorf("%s: a failover would choose from %+v", test.name, record)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: entries %q, want %q", test.name, got, test.want)
		}
		if warnings := backupWarnings(in); test.want != nil && (status.State != BackupUnproved || status.Verification != VerifiedReadBack ||
			len(warnings) != 2 || !strings.HasSuffix(warnings[0], "no space") || !strings.HasSuffix(warnings[1], "it shrank; restore it")) {
			t.Errorf("%s: status %+v, warnings %q", test.name, status, warnings)
		}
	}
}
