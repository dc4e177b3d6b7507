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
