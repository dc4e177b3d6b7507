package consensus

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// unfinishedSuffix ends the name of a snapshot's folder until the snapshot is complete.
const unfinishedSuffix = ".tmp"

// tidyStore removes the folders of unfinished snapshots. Raft's file store leaves them behind after a crash, and
// after a write to a full disk.
type tidyStore struct {
	raft.SnapshotStore
	dir    string
	logger *slog.Logger

	mu      sync.Mutex      // guards the field below, and serializes Create with the removal
	writing map[string]bool // the IDs of the snapshots in progress
}

// newTidyStore wraps the file store of the directory dir, and removes the leftovers of earlier processes.
func newTidyStore(files raft.SnapshotStore, dir string, logger *slog.Logger) *tidyStore {
	s := &tidyStore{SnapshotStore: files, dir: dir, logger: logger, writing: map[string]bool{}}
	s.removeUnfinishedLocked()
	return s
}

// Create implements raft.SnapshotStore.
func (s *tidyStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, transport raft.Transport,
) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, transport)
	if err != nil {
		s.removeUnfinishedLocked()
		return nil, err
	}
	s.writing[sink.ID()] = true
	return tidySink{sink, s}, nil
}

// finish removes the folder of a snapshot that has ended, unless the snapshot is complete.
func (s *tidyStore) finish(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.writing, id)
	s.removeUnfinishedLocked()
}

func (s *tidyStore) removeUnfinishedLocked() {
	entries, err := os.ReadDir(s.dir)
	for _, entry := range entries {
		if id, unfinished := strings.CutSuffix(entry.Name(), unfinishedSuffix); unfinished && !s.writing[id] {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, entry.Name())))
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.logger.Warn("cannot remove the folders of unfinished raft snapshots", "error", err)
	}
}

// tidySink is a snapshot in progress in a tidyStore.
type tidySink struct {
	raft.SnapshotSink
	store *tidyStore
}

// Close implements io.Closer.
func (s tidySink) Close() error {
	defer s.store.finish(s.ID())
	return s.SnapshotSink.Close()
}

// Cancel implements raft.SnapshotSink.
func (s tidySink) Cancel() error {
	defer s.store.finish(s.ID())
	return s.SnapshotSink.Cancel()
}
