package reposync

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/gitsync"
)

// errNoSync is returned while no node polls the repository.
var errNoSync = errors.New("no node is polling the repository right now")

// PollingNode returns the node that polls the repository, or "".
func (s *Service) PollingNode() string {
	meta := s.State.Read().Meta()
	if meta != nil && meta.Repo.Owner != "" {
		return meta.Repo.Owner
	}
	leader, _ := s.Consensus.Leader()
	return leader
}

// Poke wakes the sync on whichever node runs it. It does not block.
func (s *Service) Poke() {
	if syncer := s.syncer.Load(); syncer != nil {
		syncer.Poke()
		return
	}
	wait.Wake(s.pokes)
}

// pokeTimeout bounds the forwarding of a poke, which is a request to fetch the repository now. If
// forwarding fails, the next poll finds the change.
const pokeTimeout = 5 * time.Second

// ForwardPokes forwards requests for an immediate fetch to the node that polls the repository.
func (s *Service) ForwardPokes(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.pokes:
			s.forwardPoke(ctx)
		}
	}
}

func (s *Service) forwardPoke(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pokeTimeout)
	defer cancel()
	retry := s.RaftLog.NewRetry()
	for {
		if syncer := s.syncer.Load(); syncer != nil {
			syncer.Poke()
			return
		}
		if node := s.PollingNode(); node != "" && node != s.Node {
			err := s.Peers.Poke(ctx, node)
			if err == nil {
				return
			}
			s.Logger.Debug("cannot ask the node that polls the repository to fetch now", "node", node, "error", err)
		}
		if !retry.Pause(ctx) {
			return
		}
	}
}

// Refresh makes the node that polls the repository fetch now. It retries until ctx is done, because
// no node polls during a change of leader.
func (s *Service) Refresh(ctx context.Context, revision string) (head string, contains bool, err error) {
	retry := s.RaftLog.NewRetry()
	for {
		node := s.PollingNode()
		switch node {
		case "":
			err = errNoSync
		case s.Node:
			head, contains, err = s.refreshLocal(ctx, revision)
		default:
			head, contains, err = s.Peers.Refresh(ctx, node, revision)
		}
		if !raftlog.IsTransient(err) && !errors.Is(err, errNoSync) && !errors.Is(err, gitsync.ErrNotRunning) {
			return head, contains, err
		}
		if !retry.Pause(ctx) {
			return "", false, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// refreshLocal makes this node's own sync fetch now.
func (s *Service) refreshLocal(ctx context.Context, revision string) (string, bool, error) {
	syncer := s.syncer.Load()
	if syncer == nil {
		return "", false, s.notLeaderOrOwner()
	}
	head, err := syncer.Refresh(ctx)
	if err != nil {
		return "", false, err
	}
	contains := false
	if revision != "" {
		if contains, err = syncer.Contains(ctx, head, revision); err != nil {
			return "", false, err
		}
	}
	return head.String(), contains, nil
}

// notLeaderOrOwner returns the error for a node that runs no sync. The error makes the caller retry
// with the right node.
func (s *Service) notLeaderOrOwner() error {
	if s.PollingNode() == s.Node {
		return errNoSync // the sync is about to start
	}
	return s.RaftLog.NotLeader()
}

// PeerService serves other nodes' requests to this node's sync. It never forwards a request.
type PeerService struct{ Service *Service }

// Poke implements rpc.PeerSync.
func (n PeerService) Poke(context.Context) error {
	if syncer := n.Service.syncer.Load(); syncer != nil {
		syncer.Poke()
		return nil
	}
	return fmt.Errorf("node %s: %w", n.Service.Node, errNoSync)
}

// Refresh implements rpc.PeerSync.
func (n PeerService) Refresh(ctx context.Context, revision string) (string, bool, error) {
	head, contains, err := n.Service.refreshLocal(ctx, revision)
	if errors.Is(err, errNoSync) || errors.Is(err, gitsync.ErrNotRunning) {
		// A new leader starts polling the repository shortly, so return an error that the caller
		// retries. The original errors would reach the caller as plain text, and end the request.
		err = &rpc.NotLeaderError{}
	}
	return head, contains, err
}
