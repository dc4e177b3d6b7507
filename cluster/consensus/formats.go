package consensus

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
)

// formats records a new log format in the data directory before any data of that format is stored.
// An older version then detects at startup that it cannot read the directory, instead of failing
// halfway through the log.
type formats struct {
	raise func(format uint32) error // Config.RaiseFormat
	halt  func(error)               // fsm.halt
}

// recordEntries looks for entries that raise the log format, and records the new format on disk. It
// is called before the entries are stored. Other entries need no check, because data of a new
// format always follows the entry that raises the format.
func (f *formats) recordEntries(entries []*raft.Log) error {
	for _, entry := range entries {
		if entry.Type != raft.LogCommand {
			continue
		}
		if format := cluster.RaisesFormat(entry.Data); format != 0 {
			if err := f.raise(format); err != nil {
				return fmt.Errorf("record log format %d for entry %d: %w", format, entry.Index, err)
			}
		}
	}
	return nil
}

// Create implements raft.SnapshotStore. Raft calls it both for local snapshots and for snapshots
// received from the leader.
func (s snapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, transport raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, transport)
	if err != nil {
		return nil, err
	}
	return &formatSink{SnapshotSink: sink, formats: s.formats}, nil
}

// formatSink buffers the start of a snapshot until the snapshot's format is known.
type formatSink struct {
	raft.SnapshotSink
	formats *formats
	head    []byte
	flushed bool
}

// Write implements io.Writer.
func (s *formatSink) Write(p []byte) (int, error) {
	if s.flushed {
		return s.SnapshotSink.Write(p)
	}
	s.head = append(s.head, p...)
	format, known := cluster.SnapshotFormat(s.head)
	if !known {
		return len(p), nil
	}
	if err := s.flushHead(format); err != nil {
		return 0, err
	}
	return len(p), nil
}

// flushHead records the format and writes the buffered bytes. If this version cannot read the
// format, flushHead halts the state machine and returns an error, so that the snapshot does not
// replace a readable one.
func (s *formatSink) flushHead(format uint32) error {
	if format > cluster.FormatNewest {
		err := fmt.Errorf("the leader's snapshot: %w: the snapshot has log format %d, and this jacod reads up to %d: upgrade jacod on this node to the version of the other nodes",
			cluster.ErrUnknownCommand, format, cluster.FormatNewest)
		s.formats.halt(err)
		return err
	}
	if format > cluster.FormatRelease1 {
		if err := s.formats.raise(format); err != nil {
			return fmt.Errorf("record log format %d for a snapshot: %w", format, err)
		}
	}
	s.flushed = true
	_, err := s.SnapshotSink.Write(s.head)
	s.head = nil
	return err
}

// Close implements io.Closer.
func (s *formatSink) Close() error {
	if !s.flushed { // too short to be a snapshot, which Load will report
		if err := s.flushHead(cluster.FormatRelease1); err != nil {
			return err
		}
	}
	return s.SnapshotSink.Close()
}
