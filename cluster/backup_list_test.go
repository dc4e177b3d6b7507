package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"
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
	if len(b.Entries) != MaxKeptBackups+maxForeignBackups || !slices.Contains(b.Entries, verified) || !slices.Contains(b.Entries, held) {
		t.Errorf("%d entries; verified %t, held %t", len(b.Entries), slices.Contains(b.Entries, verified), slices.Contains(b.Entries, held))
	}
	if len(b.Kept) != MaxKeptBackups || !b.Kept[0].Equal(now.Add(-time.Hour)) {
		t.Errorf("Kept is not this cluster's backups, newest first: %v", b.Kept)
	}
}

func backupReport(s *rig, node, engine, deployment string) *ReportBackup {
	return &ReportBackup{Node: node, DockerName: engine, Backup: Backup{
		Deployment: deployment, Volume: "data", Target: "main", Began: s.now, Ended: s.now, Saved: s.now, Proved: s.now, Kept: []time.Time{s.now},
	}}
}

// TestBackupRecordOwner checks that only the node with the live copy of a volume can write its
// backup record.
func TestBackupRecordOwner(t *testing.T) {
	for name, other := range map[string]VolumeReport{
		"an unrelated volume":           {DockerName: "own"},
		"another volume of the service": {DockerName: "jaco_shop_files", Deployment: "shop", Name: "files"},
		"a volume with the same labels": {DockerName: "own", Deployment: "shop", Name: "data"},
		"a restore that nobody planned": {DockerName: "jaco_shop_data.latest", Deployment: "shop", Name: "data"},
		"a stale copy":                  {DockerName: "jaco_shop_data", Deployment: "shop", Name: "data"},
	} {
		s := initialized(t)
		s.must(&ApplyPlan{Volumes: []Volume{{
			Node: "node-1", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", State: VolumePresent, HasData: true, UsedAt: s.now, Lineage: Lineage{Origin: OriginEmpty, Written: true},
		}}})
		s.must(&ReportVolumes{Node: "node-2", Volumes: []VolumeReport{other}, Complete: true})
		for _, when := range []string{"before", "after"} {
			if err := s.apply(backupReport(s, "node-2", other.DockerName, "shop")).Err; !errors.Is(err, ErrConflict) {
				t.Errorf("%s, %s the first backup: %v", name, when, err)
			}
			s.must(backupReport(s, "node-1", "jaco_shop_data", "shop"))
		}
		s.must(&ApplyPlan{Volumes: []Volume{{
			Node: "node-2", DockerName: "jaco_shop_data.20261219T0315", Deployment: "shop", Name: "data", State: VolumePresent, HasData: true, UsedAt: s.now, Lineage: Lineage{Origin: OriginBackup},
		}}})
		s.must(backupReport(s, "node-2", "jaco_shop_data.20261219T0315", "shop"))
	}
}
