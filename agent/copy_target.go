package agent

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// checkTarget checks that a move may overwrite this node's copy of a volume. The cluster's record
// of the move is not enough. No container may be able to write to the volume, and one of these
// conditions must hold:
//   - The volume is absent, empty or an incomplete copy.
//   - No replica has used the volume since it was restored or moved away.
//   - No replica has used the volume since a signed commit discarded it.
//
// The caller holds the volume's lock.
func (a *Agent) checkTarget(ctx context.Context, engineName string) error {
	if err := a.Engine.FindVolume(ctx, engineName); errors.Is(err, engine.ErrNotFound) {
		return nil
	} else if err != nil {
		return fmt.Errorf("look up volume %s: %w", engineName, err)
	}
	if writer, _, err := a.writerOf(ctx, engineName); err != nil {
		return err
	} else if writer != "" {
		return fmt.Errorf("container %s on node %s can write to volume %s, which the move would overwrite", writer, a.cfg.Node, engineName)
	}
	mark, err := a.Data.VolumeMark(ctx, engineName)
	if err != nil {
		return fmt.Errorf("read the copy status of volume %s: %w", engineName, err)
	}
	giveUp := giveUpCommit(a.Views.View(), a.cfg.Node, engineName)
	if mark.Partial || mark.MovedAway || mark.Unused || giveUp != "" && giveUp != mark.UsedAfter {
		return nil
	}
	if path, err := a.Data.VolumePath(ctx, engineName); err == nil {
		if files, err := os.ReadDir(path); err == nil && len(files) == 0 {
			return nil
		}
	}
	existing := cluster.Volume{Node: a.cfg.Node, DockerName: engineName}
	return fmt.Errorf("volume %s on node %s holds data that was never moved away, and the move would overwrite it: to discard that data, %s",
		engineName, a.cfg.Node, verified.GiveUpAdvice(&existing, a.Views.View()))
}
