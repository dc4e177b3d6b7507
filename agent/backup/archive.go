// Package backup decides which backups a node makes and keeps: the schedule, requested backups, a
// volume's history, retention, and the warnings that the history implies. It also defines Archive,
// the contract with the backup store, and prepares dump commands.
//
// The package never writes or deletes a backup, and never calls the container engine. Package
// protection carries out its decisions.
package backup

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

var (
	// ErrTargetUnavailable is wrapped by an Archive when the operation may succeed later: the
	// target is unreachable, or its repository is missing, as when a file server is not mounted.
	ErrTargetUnavailable = errors.New("the backup target is unavailable")
	// ErrDamaged is wrapped by an Archive when stored data is missing or wrong. A network
	// error is never reported as damage.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrListIncomplete is wrapped by Archive.List when some repositories of a volume could not be
	// read. Along with the error, List returns the backups from the readable repositories.
	ErrListIncomplete = errors.New("some backups could not be listed")
	// ErrTargetUnused is wrapped together with ErrTargetUnavailable if the target's directory does not
	// exist yet, and no backup is known to be there. The first backup creates that directory.
	ErrTargetUnused = errors.New("the backup target has never been used")
	// ErrNoPassword is wrapped together with ErrListIncomplete if no known password opens a repository.
	ErrNoPassword = errors.New("no known password opens a repository")
)

// Archive stores backups of volumes outside this node. It is safe for concurrent use. Its errors
// include a remedy and can be shown to the operator.
type Archive interface {
	// Save backs up a directory, or a stream up to io.EOF. A failed Save leaves no backup.
	Save(ctx context.Context, to *desired.BackupTarget, of cluster.DataName, from Contents) (Info, error)
	// Draft begins a backup of files that are in use. The caller must close the result.
	Draft(ctx context.Context, to *desired.BackupTarget, of cluster.DataName, from Contents) (Draft, error)
	// List returns the backups of a volume made by any cluster, oldest first.
	List(ctx context.Context, at *desired.BackupTarget, of cluster.DataName) ([]Info, error)
	// Locked returns the repositories of a volume's deployment that no known password opens.
	Locked(ctx context.Context, at *desired.BackupTarget, of cluster.DataName) ([]LockedRepository, error)
	// Restore writes a backup to an empty directory or to a stream. After an error the
	// destination is incomplete.
	Restore(ctx context.Context, at *desired.BackupTarget, id string, to Destination) error
	// Compare verifies that a directory matches a backup of files.
	Compare(ctx context.Context, at *desired.BackupTarget, id, directory string) error
	// SetVerification stores a backup's verification result in the repository. The backup keeps
	// its ID.
	SetVerification(ctx context.Context, at *desired.BackupTarget, id string, v cluster.Verification) error
	// Remove deletes the given backups of a volume. It skips unknown IDs and the backups of other
	// volumes and clusters. Remove also runs repository maintenance when that is due, so call it
	// even if there are no backups to delete.
	Remove(ctx context.Context, at *desired.BackupTarget, of cluster.DataName, ids []string) error
}

// Draft is an upload of files that were in use. It is not a backup, and is never listed.
type Draft interface {
	// Capture records on the local disk how the files differ from the draft, and replaces the previous capture. It
	// does not use the target, and returns context.Cause(ctx) as soon as ctx is done.
	Capture(ctx context.Context) (Changes, error)
	// Save stores the files as the last Capture found them, in a backup with the given start time.
	Save(ctx context.Context, at time.Time) (Info, error)
	// Close deletes the capture.
	Close()
}

// Changes describes how files differ from their Draft.
type Changes struct {
	// Any is false if no file has changed since the draft began. The capture is then consistent without a pause.
	Any bool
	// Copied is the number of bytes that were copied, even if the capture failed. A newer draft reduces it.
	Copied int64
}

// LockedRepository is a repository that no known password opens.
type LockedRepository struct {
	Folder  string // in the target
	Changed time.Time
}

// Contents is the input of a backup: a stream if Stream is set, otherwise a local directory.
type Contents struct {
	// Directory may also be a regular file. The backup then holds only that file, under the name FileName. With
	// Stream, Directory is optional, and only names the disk that a path target must not share.
	Directory string
	FileName  string
	Stream    io.Reader
	// WritersStopped is set if no container writes to the directory, and a service is down until Save returns. Save
	// then skips the steps that only running writers need.
	WritersStopped bool
	// Urgent is set if a rollout waits for the backup, which then runs at normal priority.
	Urgent bool
	// Repair makes Save check the stored data that it would reuse, and upload the damaged parts
	// again. Set it when the previous backup failed verification. A repair reads the whole previous
	// backup.
	Repair bool
	// KeysChanged is set for a node's first backup of the cluster's state with the current keys and passwords.
	KeysChanged bool

	// The fields below are stored with the backup; see Info.
	At          time.Time // the backup's start time; zero means now
	Engine      string
	Environment string
	Branch      uint64
	Generation  uint64
	KeepUntil   time.Time
	Reason      string
	Gaps        int
	// Pending gives the backup the result cluster.VerificationPending, until SetVerification replaces it.
	Pending bool
}

// Destination is the output of a restore: a stream if Stream is set, otherwise a local directory.
type Destination struct {
	Directory string
	Stream    io.Writer
}

// Info describes one backup.
type Info struct {
	ID      string
	Name    cluster.DataName
	Cluster string    // ID of the cluster that made the backup
	At      time.Time // when the backup started
	Size    int64     // bytes of data
	Added   int64     // bytes that were new to the repository
	Files   int       // number of regular files; 1 for a stream
	Stream  bool      // the backup holds the output of a dump command

	Engine       string // the engine's name of the saved volume; "" for the cluster's state and for older backups
	Environment  string // of the volume's deployment; "" without environments, and for older backups
	Branch       uint64 // Volume.Branch of the saved copy; 0 if unknown
	Generation   uint64 // Volume.Generation of the saved copy; 0 if unknown
	Verification cluster.Verification
	KeepUntil    time.Time // retention does not delete the backup before this time
	Reason       string    // what requested the backup; "" for a scheduled backup
	Gaps         int       // number of history files that a backup of the cluster's state lacks

	// These fields record where the backup is stored, and only Save sets them:
	//   - Repository is the identity of the backup target.
	//   - Place is a fingerprint of the target's location.
	//   - Folder is the location of the backup's repository within the target.
	Repository, Place, Folder string
	// Warnings lists the problems that did not prevent the backup. Only Save sets it.
	Warnings []cluster.BackupWarning
}

// Parent returns the value of cluster.Lineage.Parent for a volume that is restored from the backup.
func (b *Info) Parent(self string) string {
	if b.Cluster != self {
		return b.Name.String() + " of cluster " + b.Cluster
	}
	return b.Name.String()
}
