package engine

import (
	"context"
	"io"
	"time"
)

// DataEngine is the part of a container engine that backups and copies need in addition to Engine.
type DataEngine interface {
	// VolumePath returns the directory of a volume's files on this node. It returns ErrNotFound if
	// the volume does not exist, and another error if its files are not accessible.
	VolumePath(ctx context.Context, name string) (string, error)
	// VolumeMark reads a volume's CopyMark, and MarkVolume writes it. The mark is removed with the
	// volume.
	VolumeMark(ctx context.Context, name string) (CopyMark, error)
	MarkVolume(ctx context.Context, name string, mark CopyMark) error
	// Pause freezes a container, and Unpause resumes it. Unpause succeeds if the container is not
	// paused.
	Pause(ctx context.Context, id string) error
	Unpause(ctx context.Context, id string) error
	// Pipe runs a command in a container, with the given reader as standard input and the given
	// writer as standard output. Either may be nil. Pipe returns the exit status and the end of the
	// command's standard error.
	Pipe(ctx context.Context, id string, command []string, in io.Reader, out io.Writer) (status int, problems string, err error)
}

// HostDirectory is a directory of the node that a revision may mount.
type HostDirectory struct {
	Path string
	// Root is the directory that symbolic links must not leave, or ""; see ContainerSpec.HostRoots.
	Root       string
	Privileges []string // of the revision
	MayBeFile  bool     // a regular file is accepted too
	// Volume, if set, replaces the other fields. It selects the mount point of a volume that a container is using.
	Volume string
}

// DirectoryOpener reads the directories of an engine's host.
type DirectoryOpener interface {
	// OpenDirectory fails unless the privileges allow mounting the directory. Otherwise it returns a path
	// at which this process and its children can read the directory, until release is called.
	OpenDirectory(ctx context.Context, d HostDirectory) (path string, release func(), err error)
}

// CopyMark is a node's own record of whether a volume's data is complete, and whether it was moved
// or restored. The mark is stored beside the volume's files, so it survives the loss of the
// cluster, and no leader or other node can change it. The zero value describes a volume that was
// never moved or restored.
type CopyMark struct {
	Generation uint64 `json:"generation"` // see cluster.VolumeCopy
	// Partial means that the data may be incomplete, so no replica may start on the volume.
	Partial bool `json:"partial,omitempty"`
	// Copied means that a move has copied all data, and only the cluster's confirmation is missing.
	Copied bool `json:"whole,omitempty"`
	// Restoring means that a restore into the volume has not finished. Partial is then set too.
	Restoring bool `json:"restoring,omitempty"`
	// Restored means that a restore into the volume succeeded.
	Restored bool `json:"restored,omitempty"`
	// Unused means that no replica has started on the volume since it was restored.
	Unused bool `json:"unused,omitempty"`
	// MovedAway means that the final pass of a move has read the volume, and that no replica has
	// started on it since.
	MovedAway bool `json:"handed_on,omitempty"`
	// UsedAfter protects data that was written after a commit discarded the volume with a Give-Up
	// trailer. It is the newest such commit that this node knew when a replica last started on the
	// volume. That commit does not permit discarding the replica's writes.
	UsedAfter string `json:"used_after,omitempty"`
}

// SyncMarks stores for each volume a time up to which the volume has all its data. The time is on the
// volume's disk, so that it is reverted together with the data.
type SyncMarks interface {
	// SyncMark returns the zero time if the volume has no mark.
	SyncMark(ctx context.Context, name string) (time.Time, error)
	// SetSyncMark removes the mark if it cannot write it, as on a full disk, because an outdated mark
	// would block the volume.
	SetSyncMark(ctx context.Context, name string, at time.Time) error
}

// These labels are set on volumes that are created for a move or a restore. They prevent such a
// volume from being mistaken for complete data before its CopyMark is written.
const (
	LabelCopy      = "sh.jaco.copy"
	LabelRestoring = "sh.jaco.restoring"
)

// LabelRestored is on volumes that were created from a backup. Its value is the backup's time.
const LabelRestored = "sh.jaco.restored"

// EffectiveMark returns the CopyMark that applies to a volume. If no mark is stored yet, a volume
// labelled as the destination of a move or a restore is treated as incomplete.
func EffectiveMark(labels map[string]string, mark CopyMark) CopyMark {
	if mark == (CopyMark{}) {
		mark.Restoring = labels[LabelRestoring] != ""
		mark.Partial = mark.Restoring || labels[LabelCopy] != ""
	}
	return mark
}

// Discardable reports whether the volume can be deleted without losing data, because it holds only
// a restored backup that no replica has used.
func (m CopyMark) Discardable() bool { return m.Restoring || m.Unused }

// Inspector examines volumes and containers for the safety checks of backups and restores.
type Inspector interface {
	// DiskSpace returns the free and total bytes of the file system that holds a directory.
	DiskSpace(directory string) (free, total int64, err error)
	// Memory returns the bytes of memory that the machine can provide without swapping, and its total memory.
	Memory() (available, total int64, err error)
	// ScanFiles summarizes the files below a directory. See FileScan.Written for the time.
	ScanFiles(ctx context.Context, directory string, since time.Time) (FileScan, error)
	// LayerWrites returns the size of a container's writable layer and the paths added to it.
	LayerWrites(ctx context.Context, id string) (size int64, added []string, err error)
	// Initializing reports whether a container's entrypoint script has yet to start the real server.
	Initializing(ctx context.Context, id string) (bool, error)
	// Idle reports whether a container runs only shells and programs that just wait, such as sleep.
	// It returns false if the processes cannot be listed.
	Idle(ctx context.Context, id string) bool
}

// FileScan summarizes the regular files of a directory tree.
type FileScan struct {
	Bytes int64
	// Database is the product whose files were found, such as "PostgreSQL", or "".
	Database string
	// Written is the size of the files that were created or changed after the time passed to ScanFiles, even if they
	// got an older date.
	Written int64
}

// MountPreparer is implemented by an Engine that can access the files behind a container's mounts.
type MountPreparer interface {
	// PrepareMounts makes repository files and data folders behave like the directories of a
	// checkout under Docker Compose: the container's user can write to them, and other mounts can
	// be nested in them. It never changes the owner of existing data. The container's volumes and
	// files must exist. PrepareMounts may change the spec's mount options, and is safe to repeat.
	// The keys of folders are the volume names in the spec's mounts.
	PrepareMounts(ctx context.Context, spec *ContainerSpec, folders map[string]DataFolder) error
}

// DataFolder describes a volume that replaces a relative bind mount such as ./data.
type DataFolder struct {
	// OtherUsers holds the `user` of each other service that writes to the volume. An empty string
	// means the user of that service's image.
	OtherUsers []string
}
