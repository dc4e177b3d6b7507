package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// errNoSync is returned while no node polls the repository.
var errNoSync = errors.New("no node is polling the repository right now")

// syncRemote polls a remote repository during one term of this leader.
func (m *member) syncRemote(ctx context.Context) error { return m.runSync(ctx, "") }

// syncOwn polls a repository that is on this machine, even if another node is the leader. That is
// safe, because every node verifies each proposed commit, whichever node proposed it.
func (m *member) syncOwn(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-m.current:
	}
	return m.runSync(ctx, m.info.Node)
}

// runSync polls the repository whenever its owner equals the parameter owner, and waits at other
// times. The owner is the node that holds the embedded repository, or "" for a remote repository.
// runSync restarts the polling when the repository's location or credential changes.
func (m *member) runSync(ctx context.Context, owner string) error {
	if err := m.raftLog.WaitInitialized(ctx); err != nil {
		return nil // ctx ended first
	}
	for ctx.Err() == nil {
		snapshot := m.state.Read()
		if snapshot.Meta().Repo.Owner != owner {
			m.raftLog.AwaitState(ctx, func(now *cluster.Snapshot) bool { return now.Meta().Repo.Owner == owner })
			continue
		}
		repository, err := m.repository(snapshot)
		if err != nil {
			return err
		}
		here, leave := context.WithCancel(ctx)
		var watch sync.WaitGroup
		watch.Go(func() {
			defer leave()
			m.raftLog.AwaitState(here, m.repositoryChanged(snapshot, repository))
		})
		err = m.syncRepository(here, repository)
		leave()
		watch.Wait()
		if err != nil {
			return err
		}
	}
	return nil
}

// repositoryChanged returns a predicate that reports whether the repository's location or
// credential has changed. Re-encrypting the credential for other voters is not a change.
func (m *member) repositoryChanged(was *cluster.Snapshot, repository gitsync.Repository) func(*cluster.Snapshot) bool {
	owner := was.Meta().Repo.Owner
	sealed, _ := was.Sealed(sealedCredential)
	return func(now *cluster.Snapshot) bool {
		repo := now.Meta().Repo
		item, _ := now.Sealed(sealedCredential)
		if repo.Owner != owner || repo.URL != repository.URL || !bytes.Equal(repo.KnownHosts, repository.Credentials.KnownHosts) {
			return true
		}
		if item.ModifyIndex == sealed.ModifyIndex {
			return false
		}
		sealed = item
		present, err := m.repository(now)
		return err != nil || !bytes.Equal(present.Credentials.SSHKey, repository.Credentials.SSHKey) ||
			!bytes.Equal(present.Credentials.Token, repository.Credentials.Token)
	}
}

// repository returns the repository to fetch, with its decrypted credential. The cluster state
// stores the credential encrypted to the voters.
func (m *member) repository(snapshot *cluster.Snapshot) (gitsync.Repository, error) {
	repo := snapshot.Meta().Repo
	r := gitsync.Repository{URL: repo.URL, Branch: repo.Branch, Credentials: gitsync.Credentials{KnownHosts: repo.KnownHosts}}
	item, found := snapshot.Sealed(sealedCredential)
	if !found || repo.Owner != "" {
		return r, nil
	}
	plaintext, err := m.identity.Open(item)
	if err != nil {
		return r, fmt.Errorf("decrypt the repository's credential: %w", err)
	}
	return r, decodeCredential(plaintext, &r.Credentials)
}

// syncRepository runs the sync for one repository until ctx ends.
func (m *member) syncRepository(ctx context.Context, repository gitsync.Repository) error {
	settings := gitsync.DefaultConfig()
	settings.Repository = repository
	settings.Directory = filepath.Join(m.config.DataDir, datadir.MirrorDirectory)
	settings.Logger = m.logger.With("component", "sync")
	settings.Partial, settings.Accepted, settings.Stored = true, m.acceptedCommit, m.objects
	settings.Interval, settings.PollOnly = m.syncInterval, m.machine.PollOnly
	syncer, err := gitsync.New(settings, syncEvaluator{m.verifier, m.misdated}, newSyncLog(m))
	if err != nil {
		return err
	}
	m.syncer.Store(syncer)
	// Clear m.syncer only if it is still this syncer. When the repository moves from this node to a
	// server, the next syncer may already be stored.
	defer m.syncer.CompareAndSwap(syncer, nil)
	rules := cluster.RulesOf(m.state.Read().Format())
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return syncer.Run(ctx) })
	group.Go(func() error {
		for wait.Sleep(ctx, misdatedCheckInterval) {
			if m.misdated() {
				syncer.Rejudge()
			}
		}
		return nil
	})
	group.Go(func() error { // new rules may accept tags or commits that the old rules did not
		for rules < cluster.RulesOf(cluster.FormatNewest) && ctx.Err() == nil {
			m.raftLog.AwaitState(ctx, func(now *cluster.Snapshot) bool { return cluster.RulesOf(now.Format()) > rules })
			rules = cluster.RulesOf(m.state.Read().Format())
			syncer.Rejudge()
		}
		return nil
	})
	return group.Wait()
}

// acceptedCommit returns the last commit that this node has accepted.
func (m *member) acceptedCommit() signing.Hash { return m.verifier.Record().Position.Commit }

// misdatedCheckInterval is how often the sync checks whether a claim that was dated by a wrong
// clock must be repeated.
const misdatedCheckInterval = 10 * time.Second

// misdated reports whether the last claim (the log entry that states that a commit is approved)
// should be proposed again with a new timestamp. That is the case if a wrong clock made the nodes
// disagree about the claim.
func (m *member) misdated() bool {
	heard := func() map[string]liveness.LastHeartbeat {
		leader, _ := m.consensus.Leader()
		if status := m.leaderStatus(leader); status != nil {
			return status.Nodes
		}
		return nil
	}
	view := m.verifier.View()
	return m.verifier.Misdated(heard) || view.Untimely() && liveness.ClocksAgreeAgain(view, m.info.Node, heard())
}

func (m *member) syncInterval() time.Duration {
	if view := m.verifier.View(); view != nil {
		return view.Cluster.SyncInterval
	}
	return 0
}

// syncNode returns the node that polls the repository, or "".
func (m *member) syncNode() string {
	meta := m.state.Read().Meta()
	if meta != nil && meta.Repo.Owner != "" {
		return meta.Repo.Owner
	}
	leader, _ := m.consensus.Leader()
	return leader
}

// pokeSync wakes the sync on whichever node runs it. It does not block.
func (m *member) pokeSync() {
	if syncer := m.syncer.Load(); syncer != nil {
		syncer.Poke()
		return
	}
	wait.Wake(m.pokes)
}

// pokeTimeout bounds the forwarding of a poke, which is a request to fetch the repository now. If
// forwarding fails, the next poll finds the change.
const pokeTimeout = 5 * time.Second

// forwardPokes forwards requests for an immediate fetch to the node that polls the repository.
func (m *member) forwardPokes(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.pokes:
			m.forwardPoke(ctx)
		}
	}
}

func (m *member) forwardPoke(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pokeTimeout)
	defer cancel()
	retry := m.raftLog.NewRetry()
	for {
		if syncer := m.syncer.Load(); syncer != nil {
			syncer.Poke()
			return
		}
		if node := m.syncNode(); node != "" && node != m.info.Node {
			err := m.peers.Poke(ctx, node)
			if err == nil {
				return
			}
			m.logger.Debug("cannot ask the node that polls the repository to fetch now", "node", node, "error", err)
		}
		if !retry.Pause(ctx) {
			return
		}
	}
}

// refresh makes the node that polls the repository fetch now. It retries until ctx is done, because
// no node polls during a change of leader.
func (m *member) refresh(ctx context.Context, revision string) (head string, contains bool, err error) {
	retry := m.raftLog.NewRetry()
	for {
		node := m.syncNode()
		switch node {
		case "":
			err = errNoSync
		case m.info.Node:
			head, contains, err = m.refreshLocal(ctx, revision)
		default:
			head, contains, err = m.peers.Refresh(ctx, node, revision)
		}
		if !raftlog.IsTransient(err) && !errors.Is(err, errNoSync) && !errors.Is(err, gitsync.ErrNotRunning) {
			return head, contains, err
		}
		if !retry.Pause(ctx) {
			return "", false, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// fetchNewest implements agent.Deps.Fetch.
func (m *member) fetchNewest(ctx context.Context) {
	if !m.isCurrent() {
		return
	}
	if _, _, err := m.refresh(ctx, ""); err != nil {
		m.logger.Info("starting replicas without fetching the repository first", "error", err)
		return
	}
	m.catchUpWithLeader(ctx)
	for last, _ := m.state.Read().LastClaim(); ; {
		changed := m.verifier.Changed()
		if view := m.verifier.View(); view == nil || view.Claim >= last.Number {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// refreshLocal makes this node's own sync fetch now.
func (m *member) refreshLocal(ctx context.Context, revision string) (string, bool, error) {
	syncer := m.syncer.Load()
	if syncer == nil {
		return "", false, m.notLeaderOrOwner()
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
func (m *member) notLeaderOrOwner() error {
	if m.syncNode() == m.info.Node {
		return errNoSync // the sync is about to start
	}
	return m.raftLog.NotLeader()
}
