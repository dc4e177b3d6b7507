package consensus

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// A node repairs a damaged log at startup by removing the damaged entry and all later entries, which
// the leader then sends again. The node may have acknowledged those entries, so it must not forget that
// it had them. It stores the previous end of its log. Until its log is that long again, it does not
// run for leader, and votes only for candidates whose log is at least as long.

// keyLostEnd is the key of the previous end of a repaired log in raft's stable store.
const keyLostEnd = "jaco.lost-end"

// logPosition identifies a log entry.
type logPosition struct{ term, index uint64 }

// isBefore reports whether a log that ends at p is less up to date than a log that ends at other, as
// raft defines that for elections.
func (p logPosition) isBefore(other logPosition) bool {
	return cmp.Or(cmp.Compare(p.term, other.term), cmp.Compare(p.index, other.index)) < 0
}

// lostEntries tracks the entries that a repair has removed. It is safe for concurrent use, and the zero
// value has lost no entries.
type lostEntries struct{ end atomic.Pointer[logPosition] }

// errRepairing is the fault of a node that has not received its lost entries again.
var errRepairing = errors.New("this node removed damaged entries from its raft log, and waits for a leader to send them again")

// check returns errRepairing unless a log that ends at the given position has all lost entries.
func (l *lostEntries) check(at logPosition) error {
	if end := l.end.Load(); end != nil && at.isBefore(*end) {
		return errRepairing
	}
	return nil
}

// received records that this node has stored the log up to a position.
func (l *lostEntries) received(at logPosition) {
	if l.check(at) == nil {
		l.end.Store(nil)
	}
}

// logDamage is the result of reading a whole log.
type logDamage struct {
	first, last uint64 // the range of the log
	// covered is the last damaged entry that the newest snapshot includes, and needed is the first damaged
	// entry after that snapshot. Each is 0 if there is no such entry.
	covered, needed uint64
	cause           error // of the entry "needed"
	// intact is the position before the entry "needed", or the end of the log.
	intact logPosition
	// membership is the raft membership at that position, and newest is the last membership that can be read.
	membership, newest raft.Configuration
}

// findDamage reads every entry of the log.
func (s *stores) findDamage() (d logDamage, err error) {
	snapshots, err := s.snapshots.List()
	if err != nil {
		return d, err
	}
	if len(snapshots) > 0 {
		d.intact, d.membership = logPosition{snapshots[0].Term, snapshots[0].Index}, snapshots[0].Configuration
	}
	if d.first, err = s.guard.FirstIndex(); err != nil {
		return d, err
	}
	if d.last, err = s.guard.LastIndex(); err != nil {
		return d, err
	}
	snapshot := d.intact.index
	d.newest = d.membership
	for index := max(d.first, 1); index <= d.last; index++ {
		var entry raft.Log
		err := s.guard.GetLog(index, &entry)
		missing := errors.Is(err, raft.ErrLogNotFound)
		switch {
		case index <= snapshot:
			if err != nil && !missing { // an installed snapshot leaves a gap
				d.covered = index
			}
			continue
		case err != nil && d.needed == 0:
			d.needed, d.cause = index, err
		case missing:
			return d, nil
		case err == nil && entry.Type == raft.LogConfiguration:
			d.newest = raft.DecodeConfiguration(entry.Data)
		}
		if d.needed == 0 {
			d.intact, d.membership = logPosition{entry.Term, index}, d.newest
		}
	}
	return d, nil
}

// repair removes damaged entries from the log, and records them in "lost". It returns ErrDamaged if no
// other voter can have the entries.
func (s *stores) repair(self string, lost *lostEntries, logger *slog.Logger) (err error) {
	defer func() {
		if p := recover(); p != nil { // raft.DecodeConfiguration panics on an old entry without a checksum
			err = fmt.Errorf("%w: %v", ErrDamaged, p)
		}
	}()
	if err := s.discardIfDue(logger); err != nil {
		return fmt.Errorf("remove the raft log in %s: %w", s.path, err)
	}
	d, err := s.findDamage()
	if err != nil {
		return err
	}
	if d.needed != 0 {
		// If the shortened log named this node as the only voter, the node would elect itself.
		if !hasOtherVoter(d.newest, self) || !hasOtherVoter(d.membership, self) {
			return fmt.Errorf("%w: entry %d in %s: %w", ErrDamaged, d.needed, s.path, d.cause)
		}
		logger.Error("an entry of the raft log is damaged; fetching the rest of the log from the leader again; check the disk",
			"file", s.path, "entry", d.needed, "error", d.cause)
		if err := s.truncate(d); err != nil {
			return fmt.Errorf("remove the damaged entry %d from %s: %w", d.needed, s.path, err)
		}
	}
	if d.covered != 0 {
		logger.Error("an old entry of the raft log is damaged; removing it, because a snapshot has its content; check the disk", "file", s.path, "entry", d.covered)
		if err := s.bolt.DeleteRange(d.first, d.covered); err != nil {
			return fmt.Errorf("remove the damaged entry %d from %s: %w", d.covered, s.path, err)
		}
	}
	end := s.position(keyLostEnd)
	lost.end.Store(&end)
	lost.received(d.intact)
	return nil
}

// truncate removes the entries from d.needed on.
func (s *stores) truncate(d logDamage) error {
	if err := s.rememberEnd(d); err != nil {
		return err
	}
	return s.bolt.DeleteRange(d.needed, d.last)
}

// rememberEnd stores the end of the log under keyLostEnd, unless a later position is stored there.
func (s *stores) rememberEnd(d logDamage) error {
	end := d.intact
	if d.needed != 0 {
		end = logPosition{s.guard.term.Load(), d.last} // no entry has a later term than the node
		var entry raft.Log
		if s.guard.GetLog(d.last, &entry) == nil {
			end.term = entry.Term
		}
	}
	if !s.position(keyLostEnd).isBefore(end) {
		return nil
	}
	return s.setPosition(keyLostEnd, end)
}

// setPosition stores a position in raft's stable store.
func (s *stores) setPosition(key string, p logPosition) error {
	return s.bolt.Set([]byte(key), binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, p.term), p.index))
}

// position returns what setPosition has stored, or zero.
func (s *stores) position(key string) logPosition {
	value, err := s.bolt.Get([]byte(key))
	if err != nil || len(value) != 16 {
		return logPosition{}
	}
	return logPosition{binary.BigEndian.Uint64(value), binary.BigEndian.Uint64(value[8:])}
}

func hasOtherVoter(membership raft.Configuration, self string) bool {
	for _, server := range membership.Servers {
		if server.Suffrage == raft.Voter && server.ID != raft.ServerID(self) {
			return true
		}
	}
	return false
}
