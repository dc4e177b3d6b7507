package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diskstore"
)

const (
	logFile       = "raft.db"
	snapshotDir   = "snapshots" // created below Config.Dir by raft's file snapshot store
	snapshotsKept = 2
	cachedEntries = 512
	// openTimeout is how long to wait for another process's lock on the log.
	openTimeout = time.Second
)

// disk stores the raft log, the current term and the last vote.
type disk interface {
	raft.LogStore
	raft.StableStore
}

// stores holds raft's open on-disk stores.
type stores struct {
	path      string // of the log
	bolt      *boltLog
	guard     *guard
	log       raft.LogStore
	snapshots raft.SnapshotStore
}

// openStores opens the log and the snapshot store in Config.Dir. A missing log is an error unless
// the parameter create is true, in which case the log is created.
func (c *Consensus) openStores(create bool) (*stores, error) {
	cfg, path := c.cfg, filepath.Join(c.cfg.Dir, logFile)
	err := checkLog(cfg.Dir, path)
	if create && errors.Is(err, ErrNoState) {
		err = withAdvice(cfg.Dir, os.MkdirAll(cfg.Dir, 0o700))
	}
	if err != nil {
		return nil, err
	}
	bolt, err := openBoltLog(path)
	if err != nil {
		return nil, withAdvice(cfg.Dir, fmt.Errorf("open %s: %w", path, err))
	}
	formats := &formats{raise: cfg.RaiseFormat, halt: c.fsm.halt}
	var log disk = checkedLog{bolt}
	if cfg.Disk != nil {
		log = injectedDisk{log, cfg.Disk}
	}
	s := &stores{path: path, bolt: bolt, guard: newGuard(c.wrap(log), c.faults, formats.recordEntries)}
	s.guard.beforeTruncate = c.mayReplace
	if s.log, err = raft.NewLogCache(cachedEntries, s.guard); err == nil {
		var files *raft.FileSnapshotStore
		files, err = raft.NewFileSnapshotStoreWithLogger(cfg.Dir, snapshotsKept, newLogger(cfg.Logger))
		s.snapshots = snapshotStore{newTidyStore(files, filepath.Join(cfg.Dir, snapshotDir), cfg.Logger), formats}
	}
	if err != nil {
		return nil, withAdvice(cfg.Dir, errors.Join(fmt.Errorf("open snapshots in %s: %w", cfg.Dir, err), bolt.Close()))
	}
	return s, nil
}

// checkLog returns an error if the log is missing or damaged. Raft would replace a missing log with
// an empty one, and forget this node's vote.
func checkLog(dir, path string) error {
	err := diskstore.CheckBolt(path, openTimeout)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		if kept, err := os.ReadDir(filepath.Join(dir, snapshotDir)); err == nil && len(kept) > 0 {
			return withAdvice(dir, fmt.Errorf("%s is missing, although snapshots exist: %w", path, ErrDamaged))
		}
		return fmt.Errorf("%s: %w", dir, ErrNoState)
	case errors.Is(err, cluster.ErrCorrupt):
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return withAdvice(dir, fmt.Errorf("open %s: %w", path, err))
}

func (s *stores) hasState() (bool, error) {
	return raft.HasExistingState(s.log, s.guard, s.snapshots)
}

// firstIndex returns the index of the log's first entry, or 0 if the log is empty. It returns
// ErrDamaged if the log was compacted and no snapshot exists, because raft would then apply the
// remaining entries to an empty state.
func (s *stores) firstIndex() (uint64, error) {
	first, err := s.log.FirstIndex()
	if err != nil || first <= 1 {
		return first, err
	}
	kept, err := s.snapshots.List()
	if err == nil && len(kept) == 0 {
		err = fmt.Errorf("%w: the first entry is %d, and there is no snapshot of the earlier entries", ErrDamaged, first)
	}
	return first, err
}

func (s *stores) close() error { return s.bolt.Close() }
