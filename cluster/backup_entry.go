package cluster

import (
	"hash/fnv"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// DataName is the name under which the backups of a volume are stored.
type DataName struct{ Deployment, Volume string }

// String returns the name as DEPLOYMENT/VOLUME.
func (n DataName) String() string { return n.Deployment + "/" + n.Volume }

// LogName returns the replica name under which a node keeps the output of the volume's last failed backup command.
func (n DataName) LogName() string { return "backup-" + n.Volume }

// Jitter returns the delay that is added to each scheduled backup of the volume, below a limit. It is
// constant for a volume, so that the interval between backups matches the schedule.
func (n DataName) Jitter(limit time.Duration) time.Duration {
	if limit <= 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(n.String())) // cannot fail
	return time.Duration(h.Sum64() % uint64(limit)).Truncate(time.Second)
}

// Verification is the result of verifying a backup.
type Verification string

// The results of verification. They are stored in the log and in repositories: never rename them.
const (
	NotVerified        Verification = ""
	VerifiedReadBack   Verification = "read-back" // restored completely, but no check ran
	VerifiedChecked    Verification = "checked"   // the service started on it and the check passed
	VerificationFailed Verification = "failed"
	// VerificationPending is stored with a new backup, until its node has verified it or decided not to.
	VerificationPending Verification = "pending"
)

// Passed reports whether the backup was verified successfully.
func (v Verification) Passed() bool { return v == VerifiedReadBack || v == VerifiedChecked }

// Doubtful reports whether a restore needs the backup's exact time, because the backup has failed
// verification or may still fail it.
func (v Verification) Doubtful() bool { return v == VerificationFailed || v == VerificationPending }

// Describe returns the result as human-readable text.
func (v Verification) Describe() string {
	switch v {
	case NotVerified:
		return "not verified"
	case VerifiedReadBack:
		return "read back"
	case VerifiedChecked:
		return "started and checked"
	default:
		return string(v)
	}
}

// BackupEntry describes one backup in a repository.
type BackupEntry struct {
	At      time.Time // when it started
	Size    int64     // bytes of data
	Cluster string    // the id of the cluster that made it; "" means this cluster
	// Branch is Lineage.Branch of the copy that was saved; 0 means unknown. For a backup of the cluster's
	// state, it is a fingerprint of the cluster's keys and of the data in use.
	Branch       uint64
	Verification Verification
	// KeepUntil exempts the backup from retention until that time.
	KeepUntil time.Time
	// Reason is why a backup was made outside its schedule; "" for a scheduled one.
	Reason string
	// FormerName is the DEPLOYMENT/VOLUME under which a backup from before a rename is stored.
	FormerName string
	// DockerName is the Docker name of the volume that was saved. Only ReportBackupList sets it.
	DockerName string
	// Environment is the environment in which another cluster saved the volume, or "" if it is unknown or that
	// cluster had none.
	Environment string
}

func (w *encoder) backupEntry(v BackupEntry) *jacov1.BackupEntry {
	return &jacov1.BackupEntry{
		At: w.time(v.At), Size: v.Size, Cluster: w.text(v.Cluster), Branch: v.Branch, Verification: w.text(string(v.Verification)),
		KeepUntil: w.time(v.KeepUntil), Reason: w.text(v.Reason), FormerName: w.text(v.FormerName), Engine: w.text(v.DockerName),
		Environment: w.text(v.Environment),
	}
}

func (r *decoder) backupEntry(m *jacov1.BackupEntry) BackupEntry {
	return BackupEntry{
		At: r.time(m.GetAt()), Size: m.GetSize(), Cluster: m.GetCluster(), Branch: m.GetBranch(), Verification: Verification(m.GetVerification()),
		KeepUntil: r.time(m.GetKeepUntil()), Reason: m.GetReason(), FormerName: m.GetFormerName(), DockerName: m.GetEngine(),
		Environment: m.GetEnvironment(),
	}
}
