// Package reposync connects package gitsync to the cluster. It polls the repository on the leader, or on
// the node that holds the embedded repository, and writes the approved commits and the signed request
// tags to the raft log. It also moves the cluster to another repository or anchor commit.
package reposync

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// Deps holds the dependencies of a Service.
type Deps struct {
	Node       string // this node's name
	DataDir    string
	PollOnly   bool // file change notifications are unavailable
	State      *cluster.State
	Objects    signing.Source // the git objects in the raft log
	Verifier   *verifier.Verifier
	Identity   *identity.Identity
	Consensus  *consensus.Consensus
	Peers      *rpc.Peers
	RaftLog    *raftlog.Client
	Recipients rpc.Recipients
	// LeaderStatus returns the named leader's soft state, or nil if the leader does not respond.
	LeaderStatus func(leader string) *liveness.LeaderStatus
	// CheckReplay returns an error if a tag that was signed at the given time may have taken effect before this
	// machine was restored from a snapshot.
	CheckReplay func(signed time.Time) error
	Clock       func() time.Time
	Logger      *slog.Logger
}

// Service runs the repository sync when it is this node's turn, and otherwise forwards requests to the
// node that runs it.
type Service struct {
	Deps
	reviews    reviewCache
	syncer     atomic.Pointer[gitsync.Syncer]
	pokes      chan struct{} // wakes ForwardPokes
	trialFetch sync.Mutex    // guards trialDirectory
}

// New returns a Service. It does nothing until SyncRemote or SyncOwn is called.
func New(deps Deps) *Service { return &Service{Deps: deps, pokes: make(chan struct{}, 1)} }

// Syncer returns the running sync, or nil if this node does not poll the repository.
func (s *Service) Syncer() *gitsync.Syncer { return s.syncer.Load() }

// SyncRemote polls a remote repository during one term of this leader.
func (s *Service) SyncRemote(ctx context.Context) error { return s.runSync(ctx, "") }

// SyncOwn polls a repository that is on this machine, even if another node is the leader. That is
// safe, because every node verifies each proposed commit, whichever node proposed it. The state
// must have caught up first.
func (s *Service) SyncOwn(ctx context.Context) error { return s.runSync(ctx, s.Node) }

// runSync polls the repository whenever its owner equals the parameter owner, and waits at other
// times. The owner is the node that holds the embedded repository, or "" for a remote repository.
// runSync restarts the polling when the repository's location or credential changes.
func (s *Service) runSync(ctx context.Context, owner string) error {
	if err := s.RaftLog.WaitInitialized(ctx); err != nil {
		return nil // ctx ended first
	}
	for ctx.Err() == nil {
		snapshot := s.State.Read()
		if snapshot.Meta().Repo.Owner != owner {
			s.RaftLog.AwaitState(ctx, func(now *cluster.Snapshot) bool { return now.Meta().Repo.Owner == owner })
			continue
		}
		repository, err := s.repository(snapshot)
		if err != nil {
			return err
		}
		here, leave := context.WithCancel(ctx)
		var watch sync.WaitGroup
		watch.Go(func() {
			defer leave()
			s.RaftLog.AwaitState(here, s.repositoryChanged(snapshot, repository))
		})
		err = s.syncRepository(here, repository)
		leave()
		watch.Wait()
		if err != nil {
			return err
		}
	}
	return nil
}

// syncRepository runs the sync for one repository until ctx ends.
func (s *Service) syncRepository(ctx context.Context, repository gitsync.Repository) error {
	settings := gitsync.DefaultConfig()
	settings.Repository = repository
	settings.Directory = filepath.Join(s.DataDir, datadir.MirrorDirectory)
	settings.Logger = s.Logger.With("component", "sync")
	settings.Partial, settings.Accepted, settings.Stored = true, s.acceptedCommit, s.Objects
	settings.Interval, settings.PollOnly = s.syncInterval, s.PollOnly
	syncer, err := gitsync.New(settings, Evaluator{s.Verifier, s.misdated, s.Recipients}, &syncLog{Service: s, refusals: map[string]*rate.Limiter{}})
	if err != nil {
		return err
	}
	s.syncer.Store(syncer)
	// Clear s.syncer only if it is still this syncer. When the repository moves from this node to a
	// server, the next syncer may already be stored.
	defer s.syncer.CompareAndSwap(syncer, nil)
	rules := cluster.RulesOf(s.State.Read().Format())
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return syncer.Run(ctx) })
	group.Go(func() error {
		for wait.Sleep(ctx, misdatedCheckInterval) {
			if s.misdated() {
				syncer.Rejudge()
			}
		}
		return nil
	})
	group.Go(func() error { // new rules may accept tags or commits that the old rules did not
		for rules < cluster.RulesOf(cluster.FormatNewest) && ctx.Err() == nil {
			s.RaftLog.AwaitState(ctx, func(now *cluster.Snapshot) bool { return cluster.RulesOf(now.Format()) > rules })
			rules = cluster.RulesOf(s.State.Read().Format())
			syncer.Rejudge()
		}
		return nil
	})
	return group.Wait()
}

// acceptedCommit returns the last commit that this node has accepted.
func (s *Service) acceptedCommit() signing.Hash { return s.Verifier.Record().Position.Commit }

// misdatedCheckInterval is how often the sync checks whether a claim that was dated by a wrong
// clock must be repeated.
const misdatedCheckInterval = 10 * time.Second

// misdated reports whether the last claim (the log entry that states that a commit is approved)
// should be proposed again with a new timestamp. That is the case if a wrong clock made the nodes
// disagree about the claim.
func (s *Service) misdated() bool {
	heard := func() map[string]liveness.LastHeartbeat {
		leader, _ := s.Consensus.Leader()
		if status := s.LeaderStatus(leader); status != nil {
			return status.Nodes
		}
		return nil
	}
	view := s.Verifier.View()
	return s.Verifier.Misdated(heard) || view.Untimely() && liveness.ClocksAgreeAgain(view, s.Node, heard())
}

func (s *Service) syncInterval() time.Duration {
	if view := s.Verifier.View(); view != nil {
		return view.Cluster.SyncInterval
	}
	return 0
}
