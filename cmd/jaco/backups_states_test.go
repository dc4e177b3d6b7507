package main

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// withBackups adds backups of the cluster's state, a volume whose backups have a warning, a
// volume whose backup failed, and data without backups.
func withBackups(s *status.Status) {
	at := func(d time.Duration) *time.Time { t := signedlog.Noon.Add(d); return &t }
	s.Unprotected = []status.Unprotected{{Deployment: "shop", HostPath: "/srv/db", Nodes: []string{"node-1"}}, {Deployment: "blog", Volume: "posts", SavedAt: at(0)}}
	s.Backups = []status.Backup{
		{
			Deployment: cluster.StateBackup, Volume: "node-1", Node: "node-1", Target: "main", Schedule: "0 * * * * UTC", Next: at(time.Hour), State: status.BackupOK,
			BeganAt: at(0), EndedAt: at(3 * time.Second), SavedAt: at(0), Size: 5 << 20, Added: 40 << 10, ProvedAt: at(-3 * time.Hour), Kept: []time.Time{*at(0)},
		},
		{
			Deployment: "shop", Volume: "data", Node: "node-1", Target: "main", Schedule: "15 * * * * UTC", Next: at(15 * time.Minute), State: status.BackupOK,
			BeganAt: at(-45 * time.Minute), EndedAt: at(-44 * time.Minute), SavedAt: at(-45 * time.Minute), Size: 1610612736, Added: 12 << 20, ProvedAt: at(-45 * time.Minute),
			Kept: []time.Time{*at(-45 * time.Minute), *at(-105 * time.Minute)}, Verification: cluster.VerifiedChecked,
			Warnings: []cluster.BackupWarning{{Kind: cluster.BackupShrank, Message: "the backup shrank\x1b[2J", Remedy: "restore an earlier one"}},
			Entries: []status.BackupEntry{
				{At: *at(-45 * time.Minute), Size: 1610612736, Verification: cluster.VerifiedChecked, KeepUntil: at(48 * time.Hour), Reason: "before update"},
				{At: *at(-50 * time.Minute), Size: 1 << 20, Cluster: "0123456789abcdef", Verification: cluster.VerifiedReadBack},
				{At: *at(-105 * time.Minute), Size: 4 << 30, Verification: cluster.VerificationFailed, FormerName: "store/data"},
			},
		},
		{Deployment: "shop", Volume: "files", Target: "nas", Schedule: "0 3 * * * UTC", Next: at(15 * time.Hour), State: status.BackupFailed, Reason: "target nas: the target is full\x1b[2J", Kept: []time.Time{}},
	}
}

// failedBackupStart is when the backup of withFailedVerification began.
var failedBackupStart = signedlog.Noon.Add(-7 * time.Second)

func withFailedVerification(s *status.Status) {
	s.Backups = []status.Backup{{Deployment: "shop", Volume: "data", State: status.BackupUnproved, Reason: "pg_restore: exit status 1", BeganAt: &failedBackupStart}}
}
