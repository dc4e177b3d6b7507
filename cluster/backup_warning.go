package cluster

import (
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// BackupWarningKind identifies why restoring a backup might not recover its service.
type BackupWarningKind string

// The kinds of backup warnings. They appear in the log, in JSON and in metrics: never rename them.
const (
	BackupNotVerified   BackupWarningKind = "not-verified"   // the verification could not run
	BackupShrank        BackupWarningKind = "shrank"         // less than half the size of the last good backup
	BackupMissesPath    BackupWarningKind = "misses-path"    // the service writes outside the volume
	BackupLiveDatabase  BackupWarningKind = "live-database"  // database files were read while the service was running
	BackupFilesChanged  BackupWarningKind = "files-changed"  // files changed during the backup
	BackupOlderUnlisted BackupWarningKind = "older-unlisted" // a repository with older backups cannot be read
	BackupLacksHistory  BackupWarningKind = "lacks-history"  // a backup of the cluster's state lacks segments
)

// maxBackupWarnings bounds the warnings of one record.
const maxBackupWarnings = 16

// BackupWarning describes a possible problem with the newest backup of a volume.
type BackupWarning struct {
	Kind    BackupWarningKind `json:"kind"`
	Message string            `json:"message"`
	Remedy  string            `json:"remedy"`
	// Path is the file or directory that caused the warning, if there is one.
	Path string `json:"path,omitempty"`
	// Baseline is the time of the better backup, for BackupShrank and BackupLacksHistory.
	Baseline time.Time `json:"baseline,omitzero"`
}

// String returns the message and the remedy.
func (w BackupWarning) String() string { return w.Message + "; " + w.Remedy }

func (w *encoder) backupWarning(v BackupWarning) *jacov1.BackupWarning {
	return &jacov1.BackupWarning{Kind: w.text(string(v.Kind)), Message: w.text(v.Message), Remedy: w.text(v.Remedy), Path: w.text(v.Path), Baseline: w.time(v.Baseline)}
}

func (r *decoder) backupWarning(m *jacov1.BackupWarning) BackupWarning {
	return BackupWarning{Kind: BackupWarningKind(m.GetKind()), Message: m.GetMessage(), Remedy: m.GetRemedy(), Path: m.GetPath(), Baseline: r.time(m.GetBaseline())}
}
