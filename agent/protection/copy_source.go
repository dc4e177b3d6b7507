package protection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// ErrMoveNotAccepted is returned when a node requests a volume that no accepted revision moves to
// that node.
var ErrMoveNotAccepted = errors.New("no accepted revision moves the volume to that node")

const (
	// catchUpTimeout is how long the source of a volume copy waits to learn of the move. Its
	// cluster state and verified revisions may lag behind those of the requesting node.
	catchUpTimeout = 5 * time.Second
	// writerExitTimeout is how long the final pass waits for a volume's writers to end before it
	// fails.
	writerExitTimeout = 5 * time.Minute
	// writerPollInterval is the interval between checks for writers.
	writerPollInterval = 100 * time.Millisecond
)

// copySource sends the volumes that are moving away from this node.
type copySource struct {
	*node
	locks   *volumeLocks
	checker *copyChecker
}

// serve implements Keeper.ServeVolume.
func (s *copySource) serve(ctx context.Context, node, engineName string, generation uint64, last bool, give func(directory string) error) error {
	if err := s.awaitCopy(ctx, node, engineName, generation, last); err != nil {
		return err
	}
	if err := s.checker.checkCopy(ctx, engineName); err != nil {
		return err
	}
	if writer, ours, err := s.writerOf(ctx, engineName); err != nil {
		return err
	} else if writer != "" && !ours {
		return fmt.Errorf("container %s, which JACO did not create, can write to volume %s: stop and remove it (docker rm -f %s)", writer, engineName, writer)
	}
	if last {
		unlock, err := s.lockWithoutWriters(ctx, node, engineName, generation)
		if err != nil {
			return err
		}
		defer unlock()
	}
	path, err := s.Data.VolumePath(ctx, engineName)
	if err != nil {
		return fmt.Errorf("volume %s: %w", engineName, err)
	}
	if err := give(path); err != nil || !last {
		return err
	}
	writer, _, err := s.writerOf(ctx, engineName)
	if err == nil && writer != "" {
		err = fmt.Errorf("container %s started with write access to volume %s during the final pass of the move", writer, engineName)
	}
	if err == nil {
		s.markMovedAway(ctx, engineName)
	}
	return err
}

// awaitCopy waits up to catchUpTimeout for authorizeCopy to allow a volume copy.
func (s *copySource) awaitCopy(ctx context.Context, node, engineName string, generation uint64, last bool) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for {
		changed := s.State.Changed()
		err := s.authorizeCopy(node, engineName, generation, last)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-changed:
		case <-s.Views.Changed():
		}
	}
}

// authorizeCopy checks that a volume may be sent to another node. The cluster state must record the
// copy, and a revision that this node has verified must declare the move.
func (s *copySource) authorizeCopy(node, engineName string, generation uint64, last bool) error {
	snapshot := s.State.Read()
	view := s.Views.View()
	if view != nil {
		view = view.InForce(snapshot.DeploymentStatuses())
	}
	for _, v := range snapshot.Volumes() {
		if v.Node != node || v.DockerName != engineName {
			continue
		}
		switch {
		case !movesTo(view, &v, node):
			return fmt.Errorf("refusing to send volume %s to node %s: %w", engineName, node, ErrMoveNotAccepted)
		case !v.IsFollowing() || v.Source != s.cfg.Node || v.Generation != generation || last && v.Step != cluster.CopyLast:
			return fmt.Errorf("copy %d of volume %s to node %s is no longer in progress", generation, engineName, node)
		}
		return nil
	}
	return fmt.Errorf("refusing to send volume %s to node %s: %w", engineName, node, ErrMoveNotAccepted)
}

// lockWithoutWriters waits until no container can write to a volume. It returns with the volume's
// lock, so the agent starts no new writer.
//
// It releases the lock while it waits. A start that needs the lock then finds that the volume is
// being moved, and removes its container.
func (s *copySource) lockWithoutWriters(ctx context.Context, node, engineName string, generation uint64) (unlock func(), err error) {
	ticker := time.NewTicker(writerPollInterval)
	defer ticker.Stop()
	for end := time.Now().Add(writerExitTimeout); ; {
		if unlock, err = s.locks.lock(ctx, []string{engineName}); err != nil {
			return nil, err
		}
		var writer string
		if err = s.authorizeCopy(node, engineName, generation, true); err == nil {
			writer, err = s.anyWriterOf(ctx, engineName)
		}
		if err == nil && writer == "" {
			return unlock, nil
		}
		unlock()
		if err != nil {
			return nil, err
		}
		if time.Now().After(end) {
			return nil, fmt.Errorf("container %s can still write to volume %s: stop it (docker stop %s)",
				writer, engineName, writer)
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-ticker.C:
		}
	}
}

// movedAway returns the reason why no container may start on the volumes, or "" if a container may
// start. A start is refused if the local copy of a volume is incomplete, has been replaced by
// another copy, or is being handed over to another node. To rely on the result for a start, the
// caller must hold the volumes' locks.
func (p *preparer) movedAway(volumes []string) string {
	for _, v := range p.State.Read().Volumes() {
		switch here := v.Node == p.cfg.Node; {
		case !slices.Contains(volumes, v.DockerName):
		case here && (v.State == cluster.VolumeSuperseded || v.FailingOver()):
			return fmt.Sprintf("volume %s on this node is not the live copy", v.DockerName)
		case here && v.State == cluster.VolumeCopying:
			return fmt.Sprintf("volume %s is incomplete: it is still being copied to this node", v.DockerName)
		case v.IsFollowing() && v.Source == p.cfg.Node && (v.Step == cluster.CopyLast || v.Step == cluster.CopyWhole):
			return fmt.Sprintf("volume %s is being moved to node %s", v.DockerName, v.Node)
		}
	}
	return ""
}
