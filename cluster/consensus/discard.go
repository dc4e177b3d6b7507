package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/cluster/diskstore"
)

// A node whose state differs from the majority's cannot know which entry or snapshot is wrong. It removes all of
// them at its next start, and receives the state from the leader again. As after any repair, it keeps its term
// and vote, and remembers where its log ended; see repair.go.

// Keys in raft's stable store. keyDiscard is 1 while the removal is due. keyDiscardedAt is the Unix time of the
// last request for a removal.
const (
	keyDiscard     = "jaco.discard"
	keyDiscardedAt = "jaco.discarded-at"
)

// discardInterval is the shortest time between two removals. A node that diverges again sooner has a fault that
// another removal would not fix.
const discardInterval = time.Hour

// ErrDiverged is the reason for the halt of a node whose state differs from that of a majority of the voters.
var ErrDiverged = errors.New("this node's cluster state differs from that of the other voters")

// Discard halts the state machine, because its state is wrong. It reports whether the caller should restart this
// server, which then fetches the state again.
func (c *Consensus) Discard() (restart bool) {
	c.mu.Lock()
	guard := c.guard
	c.mu.Unlock()
	if guard == nil || !hasOther(Voters(c.Servers()), c.cfg.Node) {
		return false
	}
	now := c.cfg.Clock()
	last, _ := guard.GetUint64([]byte(keyDiscardedAt))              // 0 if it is not set
	if now.Sub(time.Unix(int64(last), 0)).Abs() < discardInterval { //nolint:gosec // a Unix time
		c.fsm.halt(fmt.Errorf("%w, again after a repair: check the machine's memory and disk; %s", ErrDiverged, diskstore.DamageAdvice))
		return false
	}
	if err := errors.Join(guard.SetUint64([]byte(keyDiscard), 1), guard.SetUint64([]byte(keyDiscardedAt), uint64(now.Unix()))); err != nil { //nolint:gosec // a Unix time
		c.fsm.halt(fmt.Errorf("%w, and the repair cannot start: %w, then restart jacod", ErrDiverged, withAdvice(c.cfg.Dir, err)))
		return false
	}
	c.fsm.halt(fmt.Errorf("%w: fetching it again", ErrDiverged))
	return true
}

func hasOther(names []string, self string) bool {
	return len(names) > 1 || len(names) == 1 && names[0] != self
}

// discardIfDue removes the log and the snapshots if Discard has asked for that. It can be repeated after a crash.
func (s *stores) discardIfDue(logger *slog.Logger) error {
	if due, _ := s.bolt.GetUint64([]byte(keyDiscard)); due == 0 {
		return nil
	}
	logger.Warn("removing the raft log and the snapshots, because the state differed from that of the other voters", "file", s.path)
	d, err := s.findDamage()
	if err != nil {
		return err
	}
	if err := s.rememberEnd(d); err != nil {
		return err
	}
	if err := s.bolt.DeleteRange(d.first, d.last); err != nil {
		return err
	}
	snapshots, err := s.snapshots.List()
	for _, snapshot := range snapshots {
		err = errors.Join(err, os.RemoveAll(filepath.Join(filepath.Dir(s.path), snapshotDir, snapshot.ID)))
	}
	if err == nil {
		err = syncDirectory(filepath.Join(filepath.Dir(s.path), snapshotDir))
	}
	if err != nil {
		return err
	}
	return errors.Join(s.setPosition(keyApplied, logPosition{}), s.bolt.SetUint64([]byte(keyDiscard), 0))
}

func syncDirectory(path string) error {
	directory, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(directory.Sync(), directory.Close())
}
