package agent

import (
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// CopyMark is what a node itself knows about a volume. It is stored beside the volume's files, so
// it survives the cluster, and no leader or other node can change it. The zero value describes a
// volume that was never moved or restored.
type CopyMark struct {
	Generation uint64 `json:"generation"` // as cluster.VolumeCopy
	// Partial means that no replica may start on the volume. With Whole, a move has copied
	// everything and only the cluster's confirmation is missing.
	Partial bool `json:"partial,omitempty"`
	Whole   bool `json:"whole,omitempty"`
	// Restoring means, together with Partial, that a restore into the volume has not finished.
	Restoring bool `json:"restoring,omitempty"`
	// Restored means that a restore into the volume succeeded, and Unused that no replica has
	// started on it since.
	Restored bool `json:"restored,omitempty"`
	Unused   bool `json:"unused,omitempty"`
	// HandedOn means that the final pass of a move has read the volume, and that no replica has
	// started on it since.
	HandedOn bool `json:"handed_on,omitempty"`
	// UsedAfter is the commit of the newest Give-Up of the volume that this node knew when a replica
	// last started on it. That Give-Up does not cover the replica's writes.
	UsedAfter string `json:"used_after,omitempty"`
}

// These labels are on volumes that were created for a move or a restore. They keep such a volume
// from being mistaken for complete data before its mark is written.
const (
	LabelCopy      = "sh.jaco.copy"
	LabelRestoring = "sh.jaco.restoring"
)

// MarkOf returns the effective mark of a volume, given its labels and its stored mark.
func MarkOf(labels map[string]string, mark CopyMark) CopyMark {
	if mark == (CopyMark{}) {
		mark.Restoring = labels[LabelRestoring] != ""
		mark.Partial = mark.Restoring || labels[LabelCopy] != ""
	}
	return mark
}

// discardable reports whether the volume holds only the result of a restore that nothing has used.
func (m CopyMark) discardable() bool { return m.Restoring || m.Unused }

// markInUse updates the mark of a volume before a replica starts on it, so that nothing in the mark
// allows discarding the replica's writes. It refuses a volume that is marked Partial, unless the
// copy is Whole and the record has the same generation. The record alone can never override the
// mark. record is nil if the state has none.
func (x *executor) markInUse(ctx context.Context, view *cluster.View, engine string, record *cluster.Volume) error {
	if x.data == nil {
		return nil
	}
	mark, err := x.data.VolumeMark(ctx, engine)
	if err != nil {
		return fmt.Errorf("read the mark of volume %s: %w", engine, err)
	}
	if mark.Partial && (!mark.Whole || record == nil || mark.Generation != record.Generation) {
		return x.retryLater(fmt.Errorf("volume %s is an incomplete copy, and nothing starts on it: see jaco status volumes", engine))
	}
	want := CopyMark{Generation: mark.Generation, Restored: mark.Restored, UsedAfter: giveUpCommit(view, x.cfg.Node, engine)}
	if record != nil {
		want.Generation = max(record.Generation, mark.Generation)
	}
	if mark == want {
		return nil
	}
	if _, err := x.data.VolumePath(ctx, engine); err != nil && mark == (CopyMark{}) && want.Generation == 0 {
		return nil //nolint:nilerr // a volume with a driver has no mark, and no move can overwrite it
	}
	if err := x.data.MarkVolume(ctx, engine, want); err != nil {
		return fmt.Errorf("mark volume %s: %w", engine, err)
	}
	return nil
}

// giveUpCommit returns the commit of the newest Give-Up of a node's volume, or "" if there is none.
func giveUpCommit(view *cluster.View, node, engine string) string {
	for _, g := range slices.Backward(view.GiveUps) {
		if g.Node == node && g.Volume == engine {
			return g.Commit.String()
		}
	}
	return ""
}

// markHandedOn records that the final pass of a move has read the volume. Without this mark a later
// move back to this node does not overwrite it. A failure, as on a full disk, does not stop the move.
func (a *Agent) markHandedOn(ctx context.Context, engine string) {
	mark, err := a.Data.VolumeMark(ctx, engine)
	if err == nil {
		mark.HandedOn = true
		err = a.Data.MarkVolume(ctx, engine, mark)
	}
	if err != nil {
		a.Log.Warn("cannot mark a volume as moved", "volume", engine, "error", err)
	}
}
