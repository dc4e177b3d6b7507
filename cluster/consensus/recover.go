package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster"
)

var (
	// ErrCutOff is wrapped by the error of Halted on a server that a recovery has excluded.
	ErrCutOff = errors.New("cut off")
	// ErrReplaced is returned by Run if the leader of a recovered cluster lacks entries that this
	// node has already applied. The daemon should restart, which rebuilds the state.
	ErrReplaced = errors.New("the cluster was recovered on a node that lacks entries that this node has applied")
)

// Recover appends the new raft membership (r.Servers) to the log, as if a leader had just stored
// it. It keeps all existing entries, and does not consult the current voters. Call it before Run.
// It is idempotent, so it can be repeated after a crash.
func (c *Consensus) Recover(r Recovery) error {
	s, err := c.openStores(false)
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if err := errors.Join(withAdvice(c.cfg.Dir, s.recover(r)), s.close()); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}

func (s *stores) recover(r Recovery) error {
	last, err := s.logEnd()
	if err != nil || EpochOf(last.Term) >= r.Epoch {
		return err
	}
	var configuration raft.Configuration
	for _, server := range r.Servers {
		suffrage := raft.Nonvoter
		if server.Voter {
			suffrage = raft.Voter
		}
		configuration.Servers = append(configuration.Servers, raft.Server{
			Suffrage: suffrage, ID: raft.ServerID(server.Name), Address: raft.ServerAddress(server.Address),
		})
	}
	// Write the term first, because no entry may have a later term than the server.
	if err := s.guard.SetUint64([]byte(keyCurrentTerm), r.Term); err != nil {
		return err
	}
	return s.log.StoreLog(&raft.Log{
		Index: last.Index + 1, Term: r.Term, Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(configuration), AppendedAt: time.Now().UTC(),
	})
}

// Restore initializes an empty directory with a snapshot of a state that was saved elsewhere. The
// parameter end identifies the last log entry that the state includes. Call Recover afterwards,
// which sets the new membership and starts a new epoch that excludes the former servers. Restore
// returns ErrBootstrapped if a log already exists.
func (c *Consensus) Restore(end cluster.LogEnd, state io.Reader) error {
	s, err := c.openStores(true)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if err := errors.Join(withAdvice(c.cfg.Dir, c.restore(s, end, state)), s.close()); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

func (c *Consensus) restore(s *stores, end cluster.LogEnd, state io.Reader) error {
	if has, err := s.hasState(); err != nil || has {
		return cmp.Or(err, fmt.Errorf("%s: %w", c.cfg.Dir, ErrBootstrapped))
	}
	address := raft.ServerAddress(c.cfg.Address)
	self := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(c.cfg.Node), Address: address}}}
	_, spelling := raft.NewInmemTransport(address) // Create needs a transport to encode addresses
	sink, err := s.snapshots.Create(raft.SnapshotVersionMax, end.Index, end.Term, self, end.Index, spelling)
	if err != nil {
		return err
	}
	if _, err := io.Copy(sink, state); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	return errors.Join(sink.Close(), s.guard.SetUint64([]byte(keyCurrentTerm), end.Term))
}

// logEnd returns the position of the last entry, which may exist only in a snapshot.
func (s *stores) logEnd() (cluster.LogEnd, error) {
	index, err := s.log.LastIndex()
	if err != nil {
		return cluster.LogEnd{}, err
	}
	snapshots, err := s.snapshots.List()
	if err != nil {
		return cluster.LogEnd{}, err
	}
	if len(snapshots) > 0 && snapshots[0].Index >= index {
		return cluster.LogEnd{Index: snapshots[0].Index, Term: snapshots[0].Term}, nil
	}
	var entry raft.Log
	if err := s.log.GetLog(index, &entry); err != nil {
		return cluster.LogEnd{}, fmt.Errorf("read entry %d of the log: %w", index, err)
	}
	return cluster.LogEnd{Index: index, Term: entry.Term, Time: entry.AppendedAt}, nil
}

// LogEnd returns the position of the last entry in this node's log, committed or not.
func (c *Consensus) LogEnd() (cluster.LogEnd, error) {
	r, err := c.currentRaft()
	if err != nil {
		return cluster.LogEnd{}, err
	}
	stats := r.Stats() // raft exposes these terms only through Stats
	number := func(name string) uint64 {
		n, failed := strconv.ParseUint(stats[name], 10, 64)
		err = errors.Join(err, failed)
		return n
	}
	end, snapshot := cluster.LogEnd{Index: number("last_log_index"), Term: number("last_log_term")}, number("last_snapshot_index")
	if snapshot > end.Index {
		end = cluster.LogEnd{Index: snapshot, Term: number("last_snapshot_term")}
	}
	var entry raft.Log
	if c.guard.store.GetLog(end.Index, &entry) == nil {
		end.Time = entry.AppendedAt
	}
	return end, err
}

// CutOff permanently excludes this node from consensus. The node no longer leads or votes, and its
// state machine is halted. The reason is shown to users. CutOff may be called before Run.
func (c *Consensus) CutOff(reason string) {
	c.fsm.halt(fmt.Errorf("%w: %s", ErrCutOff, reason))
	c.setTimeouts(false)
}

// mayReplace is called before raft overwrites the end of the log, starting at the given index. It
// returns an error if that range includes applied entries. Raft would not apply the replacement
// entries, so this node's state would diverge. This happens only if the cluster was recovered on a
// node that lacked those entries.
//
// If the latest snapshot ends before the range, Run returns and a restart rebuilds the state.
// Otherwise the node halts and has to join again.
func (c *Consensus) mayReplace(first uint64) error {
	r, err := c.currentRaft()
	if err != nil || first > max(r.AppliedIndex(), c.fsm.position().index) {
		return nil
	}
	if first > c.Stats().SnapshotIndex {
		err = fmt.Errorf("%w (from entry %d on): rebuilding this node's state", ErrReplaced, first)
		c.faults.fatal(err)
		return err
	}
	err = fmt.Errorf("%w (from entry %d on), and this node's snapshot already includes them: move the data directory away and join again", ErrReplaced, first)
	if c.Halted() == nil {
		c.fsm.halt(err)
	}
	return err
}
