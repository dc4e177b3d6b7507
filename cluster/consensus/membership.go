package consensus

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// Server is a node in the raft membership.
type Server struct {
	// Name and Address are the node's name and control address.
	Name    string
	Address string
	// Voter is true if the server counts in elections and commits. Non-voters still receive the
	// log.
	Voter bool
}

// members holds the last applied raft configuration and the index of its log entry. A membership
// change passes that index to raft, which rejects the change if the configuration has changed
// since.
type members struct {
	mu            sync.Mutex // guards the fields below
	index         uint64
	configuration raft.Configuration
	nonvoters     map[raft.ServerID]bool // built on first use after a change
	changed       wait.Signal
}

// ServersChanged returns a channel that is closed when this node next applies a membership change.
func (c *Consensus) ServersChanged() <-chan struct{} { return c.fsm.members.changed.Changed() }

func (m *members) set(index uint64, configuration raft.Configuration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.index, m.configuration, m.nonvoters = index, configuration.Clone(), nil
	m.changed.Broadcast()
}

// isNonvoter reports whether id is a member without a vote.
func (m *members) isNonvoter(id raft.ServerID) bool {
	nonvoter, _ := m.lookUp(id)
	return nonvoter
}

func (m *members) isVoter(id raft.ServerID) bool {
	nonvoter, member := m.lookUp(id)
	return member && !nonvoter
}

func (m *members) lookUp(id raft.ServerID) (nonvoter, member bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.nonvoters == nil {
		m.nonvoters = map[raft.ServerID]bool{}
		for _, s := range m.configuration.Servers {
			m.nonvoters[s.ID] = s.Suffrage != raft.Voter
		}
	}
	nonvoter, member = m.nonvoters[id]
	return nonvoter, member
}

func (m *members) get() (uint64, []Server) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.index, servers(m.configuration)
}

func (m *members) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.configuration.Servers)
}

func (m *members) countNonvoters() (count int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.configuration.Servers {
		if s.Suffrage != raft.Voter {
			count++
		}
	}
	return count
}

// voters returns the number of voters.
func (m *members) voters() int {
	_, present := m.get()
	return countVoters(present)
}

// servers converts a raft configuration to Servers, sorted by name.
func servers(configuration raft.Configuration) []Server {
	out := make([]Server, 0, len(configuration.Servers))
	for _, s := range configuration.Servers {
		out = append(out, Server{Name: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b Server) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func countVoters(present []Server) int {
	count := 0
	for _, s := range present {
		if s.Voter {
			count++
		}
	}
	return count
}

// find returns the server with the given name.
func find(present []Server, name string) (Server, bool) {
	for _, s := range present {
		if s.Name == name {
			return s, true
		}
	}
	return Server{}, false
}

// Servers returns the current membership sorted by name, including a change that is not committed
// yet. It returns nil if Run is not running or this node has not received the membership yet.
func (c *Consensus) Servers() []Server {
	r, err := c.currentRaft()
	if err != nil {
		return nil
	}
	if present := servers(r.GetConfiguration().Configuration()); len(present) > 0 {
		return present
	}
	return nil
}

// submitFunc submits one membership change to raft. The change fails if index is no longer the
// index of the current configuration.
type submitFunc func(r *raft.Raft, index uint64) raft.Future

// AddNonvoter adds a node that receives the log but does not vote. If the server already exists, as
// a voter or not, only its address is updated.
//
// AddNonvoter, Promote, Demote and Remove must be called on the leader, and return once the change
// is committed. They are idempotent. If several changes are made concurrently, one succeeds and the
// others return ErrMembershipChanged. They can also return any error that Propose returns.
func (c *Consensus) AddNonvoter(ctx context.Context, name, address string) error {
	err := c.change(ctx, func(present []Server) (submitFunc, error) {
		if s, found := find(present, name); found && s.Address == address {
			return nil, nil
		}
		return func(r *raft.Raft, index uint64) raft.Future {
			return r.AddNonvoter(raft.ServerID(name), raft.ServerAddress(address), index, c.cfg.ApplyTimeout)
		}, nil
	})
	if err != nil {
		return fmt.Errorf("add server %s at %s: %w", name, address, err)
	}
	return nil
}

// Promote makes a server a voter. It returns ErrUnknownServer if the server has not been added.
func (c *Consensus) Promote(ctx context.Context, name string) error {
	err := c.change(ctx, func(present []Server) (submitFunc, error) {
		s, found := find(present, name)
		switch {
		case !found:
			return nil, ErrUnknownServer
		case s.Voter:
			return nil, nil
		}
		return func(r *raft.Raft, index uint64) raft.Future {
			return r.AddVoter(raft.ServerID(name), raft.ServerAddress(s.Address), index, c.cfg.ApplyTimeout)
		}, nil
	})
	if err != nil {
		return fmt.Errorf("promote server %s: %w", name, err)
	}
	return nil
}

// Demote makes a server a non-voter. It returns ErrLastVoter for the only voter, and ErrLeads for
// the leader.
func (c *Consensus) Demote(ctx context.Context, name string) error {
	err := c.change(ctx, func(present []Server) (submitFunc, error) {
		if s, _ := find(present, name); !s.Voter {
			return nil, nil
		}
		if err := c.mayLoseVote(present, name); err != nil {
			return nil, err
		}
		return func(r *raft.Raft, index uint64) raft.Future {
			return r.DemoteVoter(raft.ServerID(name), index, c.cfg.ApplyTimeout)
		}, nil
	})
	if err != nil {
		return fmt.Errorf("demote server %s: %w", name, err)
	}
	return nil
}

// Remove removes a server from the membership. It returns ErrLastVoter for the only voter, and
// ErrLeads for the leader.
func (c *Consensus) Remove(ctx context.Context, name string) error {
	err := c.change(ctx, func(present []Server) (submitFunc, error) {
		s, found := find(present, name)
		if !found {
			return nil, nil
		}
		if s.Voter {
			if err := c.mayLoseVote(present, name); err != nil {
				return nil, err
			}
		}
		return func(r *raft.Raft, index uint64) raft.Future {
			return r.RemoveServer(raft.ServerID(name), index, c.cfg.ApplyTimeout)
		}, nil
	})
	if err != nil {
		return fmt.Errorf("remove server %s: %w", name, err)
	}
	return nil
}

func (c *Consensus) mayLoseVote(present []Server, name string) error {
	switch {
	case countVoters(present) == 1:
		return ErrLastVoter
	case name == c.cfg.Node: // this node is the leader, as only the leader changes the membership
		return ErrLeads
	}
	return nil
}

// change passes the current membership to the function decide, and submits the change that it
// returns. A nil result means that no change is needed. Before submitting, change checks that the
// disk has free space; see changeFuture for the reason.
func (c *Consensus) change(ctx context.Context, decide func([]Server) (submitFunc, error)) error {
	r, err := c.currentRaft()
	if err != nil {
		return err
	}
	if r.State() != raft.Leader {
		return notLeader(r)
	}
	index, present := c.fsm.members.get()
	if index == 0 {
		return fmt.Errorf("%w: this node has not applied the current membership yet", ErrMembershipChanged)
	}
	alter, err := decide(present)
	if err != nil || alter == nil {
		return err
	}
	_, err = c.await(ctx, func(r *raft.Raft) raft.Future {
		if err := c.guard.probe(probeSize); err != nil {
			return failedFuture{fmt.Errorf("%w: %w", ErrDisk, withAdvice(c.cfg.Dir, err))}
		}
		return changeFuture{alter(r, index), c}
	})
	return err
}

// failedFuture is the raft.Future of an operation that failed before it was submitted.
type failedFuture struct{ err error }

// Error implements raft.Future.
func (f failedFuture) Error() error { return f.err }

// changeFuture is the raft.Future of a membership change. If the change cannot be written to disk,
// it makes Run return an error, so that the daemon restarts.
//
// Raft activates a new configuration before it writes the entry, and keeps it in memory if the
// write fails. No other node knows that configuration, and the next change would build on it. The
// cluster would then see two changes at once, which is unsafe. Only a restart discards the
// configuration.
type changeFuture struct {
	raft.Future
	consensus *Consensus
}

// Error implements raft.Future.
func (f changeFuture) Error() error {
	err := f.Future.Error()
	if refusedByDisk(err) {
		f.consensus.faults.fatal(fmt.Errorf("%w: a membership change could not be stored; restart jacod: %w",
			ErrDisk, f.consensus.faults.lastLogError(err)))
	}
	return err
}

// Make carries out a change that NextChange has returned.
func (c *Consensus) Make(ctx context.Context, change Change) error {
	switch change.Kind {
	case ChangeAdd:
		return c.AddNonvoter(ctx, change.Node, change.Address)
	case ChangePromote:
		return c.Promote(ctx, change.Node)
	case ChangeDemote:
		return c.Demote(ctx, change.Node)
	case ChangeRemove:
		return c.Remove(ctx, change.Node)
	case ChangeTransfer:
		return c.LeadershipTransferTo(ctx, change.Node)
	}
	return fmt.Errorf("unknown membership change %q", change.Kind)
}
