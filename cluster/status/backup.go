package status

import (
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Backup describes the backups of one volume. Each voter also backs up the cluster's own state. For
// those backups, Deployment is cluster.StateBackup and Volume is the node's name.
type Backup struct {
	Deployment string `json:"deployment"`
	Volume     string `json:"volume"`
	// HostPath is set if a host path is backed up under the name Volume.
	HostPath string `json:"host_path,omitempty"`
	File     bool   `json:"file,omitempty"` // the host path is a single file; see FileAdvice
	// Service and Path are the owner and the mount point of an unnamed volume.
	Service  string     `json:"service,omitempty"`
	Path     string     `json:"path,omitempty"`
	Node     string     `json:"node"`   // the node with the copy that services use, or ""
	Target   string     `json:"target"` // the name in cluster.yaml
	Schedule string     `json:"schedule"`
	Next     *time.Time `json:"next"`
	// BeganAt and EndedAt describe the last run, successful or not; null before the first.
	BeganAt *time.Time `json:"began_at"`
	EndedAt *time.Time `json:"ended_at"`
	// SavedAt is when the newest backup started. Later writes are not backed up.
	SavedAt *time.Time `json:"saved_at"`
	Size    int64      `json:"size"`  // bytes of data in the newest backup
	Added   int64      `json:"added"` // bytes that were new to the target
	// ProvedAt is when the newest verified backup started, and Verification is how it was verified.
	ProvedAt     *time.Time           `json:"proved_at"`
	Verification cluster.Verification `json:"verification"`
	Kept         []time.Time          `json:"kept"` // this cluster's backups, newest first
	State        BackupState          `json:"state"`
	Reason       string               `json:"reason"`
	Code         Code                 `json:"code,omitempty"`
	// Warnings lists possible problems with the newest backup. Only cluster.BackupNotVerified
	// affects State.
	Warnings []cluster.BackupWarning `json:"warnings"`
	// Entries lists the backups of all clusters in the repository, newest first.
	Entries []BackupEntry `json:"entries"`
	// CopyOf is set if each replica has its own copy. It names the volume, and this backup is of the copy on Node.
	CopyOf string `json:"copy_of,omitempty"`
	// RestoreSteps describes what a restore needs besides its x-jaco-restore line.
	RestoreSteps string `json:"restore_steps,omitempty"`
	// MissingAfter is set during a warning about missing URLs. A later backup may not have their data.
	MissingAfter *time.Time `json:"missing_after,omitempty"`
	// Lost is set if no member of the cluster has the volume's data.
	Lost *LostVolume `json:"lost,omitempty"`
}

// Label is like Unprotected.Label.
func (s *Backup) Label() string { return Unprotected{Volume: s.Volume, HostPath: s.HostPath}.Label() }

// FileAdvice describes how to restore a single file, which a volume cannot replace. It takes the deployment's display
// name.
func (s *Backup) FileAdvice(deployment string) string {
	return "a volume cannot replace a single file; extract it with `jaco bootstrap restore files " +
		ShellQuote(deployment+s.Label()) + " --target FILE --to DIR`, and copy it to its node " +
		"(docs/data/host-paths.md#mounted-files)"
}

// CopyAdvice describes how to restore a backup of one replica's copy, which cannot be restored in place.
func (s *Backup) CopyAdvice(at time.Time) string {
	line := desired.VolumeRestore{Started: at, Exact: true, Volume: s.Deployment + "/" + s.Volume}
	return "use the line `x-jaco-restore: " + line.Setting() + "`; " + s.RestoreSteps
}

// OtherWarnings returns the warnings that State and Reason do not already report.
func (s *Backup) OtherWarnings() []cluster.BackupWarning {
	return slices.DeleteFunc(slices.Clone(s.Warnings), func(w cluster.BackupWarning) bool { return strings.HasPrefix(s.Reason, w.Message) })
}

// LostVolume describes how to restore a volume whose data no member has.
type LostVolume struct {
	// Listed is false until JACO has read the volume's backups from the target.
	Listed bool `json:"listed"`
	// Restore is the value of x-jaco-restore that restores the newest good backup, in YAML's flow style.
	// It is "" if no backup is known.
	Restore string `json:"restore"`
	// BackupAt and Verification describe that backup. If no backup is good, it is the newest backup.
	BackupAt     *time.Time           `json:"backup_at"`
	Verification cluster.Verification `json:"verification"`
	// Remove lists the volume's settings that would keep the restore from running.
	Remove []string `json:"remove"`
	// Local is set if the data is known to have been in Docker's own directory, and not on other storage.
	Local bool `json:"local,omitempty"`
	// Locked is the folder of a repository that no known password opens and that may hold a newer
	// backup, or "".
	Locked string `json:"locked"`
	// LaterCopy is a node whose copy of the volume may be newer than the backup, or "".
	LaterCopy string `json:"later_copy,omitempty"`
	// Note names a good backup of another copy that may be the better choice, or is "".
	Note   string `json:"note,omitempty"`
	Advice string `json:"advice"`
}

// BackupEntry describes one backup. It is the JSON form of cluster.BackupEntry.
type BackupEntry struct {
	At           time.Time            `json:"at"`
	Size         int64                `json:"size"`
	Cluster      string               `json:"cluster"` // "" for this cluster
	Verification cluster.Verification `json:"verification"`
	KeepUntil    *time.Time           `json:"keep_until"` // null unless the backup is currently exempt from retention
	Reason       string               `json:"reason,omitempty"`
	Code         Code                 `json:"code,omitempty"`
	FormerName   string               `json:"former_name,omitempty"`
	// NeedsFormerName is true if x-jaco-restore must have FormerName in its field `volume` to select the backup.
	NeedsFormerName bool `json:"needs_former_name,omitempty"`
	// OtherCopy is true if the backup was not made from the live copy, for example after an undone restore.
	// Writes from before the backup's time may then be missing from it.
	OtherCopy bool `json:"other_copy,omitempty"`
	// Target is set if the backup is in the volume's previous target.
	Target string `json:"target,omitempty"`
	// Restore is the compose file line that restores this backup. Only jaco status backups fills it
	// in.
	Restore string `json:"restore,omitempty"`
}

// RestoreVolume returns the value for the field `volume` of x-jaco-restore, or "" if the backup needs none.
func (e *BackupEntry) RestoreVolume() string {
	if e.NeedsFormerName {
		return e.FormerName
	}
	return ""
}

// BackupState summarizes the backups of a volume.
type BackupState string

// The backup states. If several apply, the first is reported.
const (
	BackupFailed   BackupState = "failed"   // the last run failed
	BackupOverdue  BackupState = "overdue"  // a backup that was due has not been made
	BackupUnproved BackupState = "unproved" // the last verification failed or could not run
	BackupQueued   BackupState = "queued"   // a backup is due, and waits for another backup to finish
	BackupWaits    BackupState = "waits"    // there is no backup yet, and none is overdue
	BackupOK       BackupState = "ok"
)
