package consensus

import (
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// HasState reports whether the directory contains a log that Run can resume from. It must not be
// called while Run is running.
func (c *Consensus) HasState() (bool, error) {
	err := checkLog(c.cfg.Dir, filepath.Join(c.cfg.Dir, logFile))
	if errors.Is(err, ErrNoState) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	s, err := c.openStores(false)
	if err != nil {
		return false, err
	}
	has, err := s.hasState()
	return has, errors.Join(err, s.close())
}

// IsLeader reports whether this node considers itself the leader.
func (c *Consensus) IsLeader() bool {
	r, err := c.currentRaft()
	return err == nil && r.State() == raft.Leader
}
