package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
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

// ServeVolume serves one pass of a volume copy to another node. It passes the volume's directory to
// the callback give. A revision that this node has accepted must place the volume on the requesting
// node.
//
// For the final pass, ServeVolume waits until the volume has no writer. The agent then starts no
// new writer until the callback returns.
func (a *Agent) ServeVolume(ctx context.Context, node, engineName string, generation uint64, last bool, give func(directory string) error) error {
	if err := a.awaitCopy(ctx, node, engineName, generation, last); err != nil {
		return err
	}
	if err := a.checker.checkCopy(ctx, engineName); err != nil {
		return err
	}
	if writer, ours, err := a.writerOf(ctx, engineName); err != nil {
		return err
	} else if writer != "" && !ours {
		return fmt.Errorf("container %s, which JACO did not create, can write to volume %s: stop and remove it (docker rm -f %s)", writer, engineName, writer)
	}
	if last {
		unlock, err := a.volumes.lock(ctx, []string{engineName})
		if err != nil {
			return err
		}
		defer unlock()
		if err := a.awaitWriters(ctx, node, engineName, generation); err != nil {
			return err
		}
	}
	path, err := a.Data.VolumePath(ctx, engineName)
	if err != nil {
		return fmt.Errorf("volume %s: %w", engineName, err)
	}
	if err := give(path); err != nil || !last {
		return err
	}
	writer, _, err := a.writerOf(ctx, engineName)
	if err == nil && writer != "" {
		err = fmt.Errorf("container %s started with write access to volume %s during the final pass of the move", writer, engineName)
	}
	if err == nil {
		a.markMovedAway(ctx, engineName)
	}
	return err
}

// awaitCopy waits up to catchUpTimeout for authorizeCopy to allow a volume copy.
func (a *Agent) awaitCopy(ctx context.Context, node, engineName string, generation uint64, last bool) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for {
		changed := a.State.Changed()
		err := a.authorizeCopy(node, engineName, generation, last)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-changed:
		case <-a.Views.Changed():
		}
	}
}

// authorizeCopy checks that a volume may be sent to another node. The cluster state must record the
// copy, and a revision that this node has verified must declare the move.
func (a *Agent) authorizeCopy(node, engineName string, generation uint64, last bool) error {
	snapshot := a.State.Read()
	view := a.Views.View()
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
		case !v.IsFollowing() || v.Source != a.cfg.Node || v.Generation != generation || last && v.Step != cluster.CopyLast:
			return fmt.Errorf("copy %d of volume %s to node %s is no longer in progress", generation, engineName, node)
		}
		return nil
	}
	return fmt.Errorf("refusing to send volume %s to node %s: %w", engineName, node, ErrMoveNotAccepted)
}

// awaitWriters waits until no container can write to a volume. The caller holds the volume's lock,
// so the agent starts no new writer.
func (a *Agent) awaitWriters(ctx context.Context, node, engineName string, generation uint64) error {
	ticker := time.NewTicker(writerPollInterval)
	defer ticker.Stop()
	for end := time.Now().Add(writerExitTimeout); ; {
		if err := a.authorizeCopy(node, engineName, generation, true); err != nil {
			return err
		}
		writer, _, err := a.writerOf(ctx, engineName)
		if err != nil || writer == "" {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("container %s can still write to volume %s: stop it (docker stop %s)", writer, engineName, writer)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}

// writerOf returns the name of a container that can write to a volume, or "" if no container can.
// The result ours is true if all writers are replicas of this cluster. Such replicas are stopped
// before the final pass of a move.
func (a *Agent) writerOf(ctx context.Context, engineName string) (name string, ours bool, err error) {
	all, err := engine.Call(ctx, a.cfg.CallTimeout, a.Engine.ListAll)
	if err != nil {
		return "", false, fmt.Errorf("list the containers that use volume %s: %w", engineName, err)
	}
	for i := range all {
		c := &all[i]
		replica := c.Labels[engine.LabelCluster] == a.cfg.Cluster && c.Labels[engine.LabelReplica] != ""
		// A replica that was created but never started is not a writer, because it cannot start
		// without the volume's lock. An exited replica is a writer until it is removed, because it
		// may be in the middle of a restart.
		ended := c.Status == engine.StatusRemoving || c.Dead || c.Status == engine.StatusCreated || c.Status == engine.StatusExited && !replica
		if ended || !c.WritesTo(engineName) {
			continue
		}
		if !replica {
			return c.Name, false, nil
		}
		name, ours = c.Name, true
	}
	return name, ours, nil
}

// movedAway returns the reason why no container may start on the volumes, or "" if a container may
// start. A start is refused if the local copy of a volume is incomplete, has been replaced by
// another copy, or is being handed over to another node. To rely on the result for a start, the
// caller must hold the volumes' locks.
func (x *executor) movedAway(volumes []string) string {
	for _, v := range x.state.Read().Volumes() {
		switch here := v.Node == x.cfg.Node; {
		case !slices.Contains(volumes, v.DockerName):
		case here && (v.State == cluster.VolumeSuperseded || v.FailingOver()):
			return fmt.Sprintf("volume %s on this node is not the live copy", v.DockerName)
		case here && v.State == cluster.VolumeCopying:
			return fmt.Sprintf("volume %s is incomplete: it is still being copied to this node", v.DockerName)
		case v.IsFollowing() && v.Source == x.cfg.Node && (v.Step == cluster.CopyLast || v.Step == cluster.CopyWhole):
			return fmt.Sprintf("volume %s is being moved to node %s", v.DockerName, v.Node)
		}
	}
	return ""
}
