package protection

import (
	"context"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// markInUse updates a volume's on-disk status (engine.CopyMark) before a replica starts on the
// volume. It clears every flag that would allow the replica's writes to be discarded.
//
// It refuses a volume that is marked Partial. The only exception is a finished copy: the mark must
// be Copied, and must have the same generation as the cluster's record. The record by itself can
// never override the mark. The parameter record is nil if the cluster has no record of the volume.
func (p *preparer) markInUse(ctx context.Context, view *verified.View, engineName string, record *cluster.Volume) error {
	mark, err := p.Data.VolumeMark(ctx, engineName)
	if err != nil {
		return fmt.Errorf("read the copy status of volume %s: %w", engineName, err)
	}
	if mark.Partial && (!mark.Copied || record == nil || mark.Generation != record.Generation) {
		return p.retryLater(fmt.Errorf("volume %s is an incomplete copy, so no container may start on it: see jaco status volumes", engineName))
	}
	want := engine.CopyMark{Generation: mark.Generation, Restored: mark.Restored, UsedAfter: giveUpCommit(view, p.cfg.Node, engineName)}
	if record != nil {
		want.Generation = max(record.Generation, mark.Generation)
	}
	if mark == want {
		return nil
	}
	if _, err := p.Data.VolumePath(ctx, engineName); err != nil && mark == (engine.CopyMark{}) && want.Generation == 0 {
		return nil //nolint:nilerr // a volume with a driver has no mark, and no move can overwrite it
	}
	if err := p.Data.MarkVolume(ctx, engineName, want); err != nil {
		return fmt.Errorf("mark volume %s as in use: %w", engineName, err)
	}
	return nil
}

// giveUpCommit returns the newest commit that discarded a node's copy of a volume with a Give-Up
// trailer, or "" if no commit did.
func giveUpCommit(view *verified.View, node, engineName string) string {
	for _, g := range slices.Backward(view.GiveUps) {
		if g.Node == node && g.Volume == engineName {
			return g.Commit.String()
		}
	}
	return ""
}

// markMovedAway marks a volume as moved to another node, after the final pass has read it. A later
// move back to this node may overwrite the volume only if it has this mark. A failure to write the
// mark, as on a full disk, does not stop the move.
func (s *copySource) markMovedAway(ctx context.Context, engineName string) {
	mark, err := s.Data.VolumeMark(ctx, engineName)
	if err == nil {
		mark.MovedAway = true
		err = s.Data.MarkVolume(ctx, engineName, mark)
	}
	if err != nil {
		s.Log.Warn("cannot mark a volume as moved", "volume", engineName, "error", err)
	}
}
