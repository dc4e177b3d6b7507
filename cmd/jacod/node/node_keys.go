package node

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

const (
	// renewInterval is the time between checks of the certificate's validity. It is short, because the clock can be corrected at any time.
	renewInterval = time.Minute
	// renewRetryDelay is the longest wait after a failed renewal.
	renewRetryDelay = time.Minute
	// minRotationBackoff and maxRotationBackoff bound the wait after a failed step of a CA rotation.
	minRotationBackoff = 2 * time.Second
	maxRotationBackoff = 30 * time.Second
	// maxWorkerIssuers is how many other nodes are asked for a certificate after the voters. They can
	// issue one only if they became voters without this node's knowledge.
	maxWorkerIssuers = 8
	// rotationStepTimeout bounds one step, so that a cluster without a leader does not delay renewal.
	rotationStepTimeout = time.Minute
)

// ownKeys maintains this node's identity files. No other code writes to those files.
type ownKeys struct {
	member *member
	store  *identity.Store
}

// run renews this node's certificate before it expires, and takes the node through CA
// rotations. It runs until ctx ends.
func (k ownKeys) run(ctx context.Context) error {
	m := k.member
	renewal := time.NewTimer(0)
	defer renewal.Stop()
	// Renewal does not wait for the state to catch up, because a node with an expired certificate
	// cannot receive the log. CA rotation does wait, because acting on old entries would undo later
	// steps.
	current := m.catchUp.current
	var changed <-chan struct{}
	var retry <-chan time.Time
	var synced keyProgress
	backoff := wait.Backoff{Min: minRotationBackoff, Max: maxRotationBackoff, Random: m.machine.Random}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-renewal.C:
			renewal.Reset(k.renewIfDue(ctx))
			continue
		case <-current:
			current = nil
		case <-changed:
		case <-retry:
		}
		changed, retry = m.state.Changed(), nil
		snapshot := m.state.Read()
		progress := progressOf(snapshot, m.info.Node)
		if progress == synced {
			continue
		}
		if err := k.rotate(ctx, snapshot); err == nil {
			synced = progress
			backoff.Reset()
		} else if ctx.Err() == nil {
			m.logger.Warn("a step of the CA rotation failed and will be retried", "error", err)
			changed, retry = nil, time.After(backoff.Next())
		}
	}
}

// keyProgress holds everything in the state that decides a node's next step in a CA rotation.
type keyProgress struct {
	meta       uint64 // ModifyIndex of the cluster's metadata
	own        cluster.NodeRotation
	allTrusted bool
}

func progressOf(s *cluster.Snapshot, name string) keyProgress {
	meta := s.Meta()
	node, member := s.Node(name)
	if meta == nil || !member {
		return keyProgress{}
	}
	allTrusted := node.Rotation.Stage == cluster.KeysTrusted && len(s.NodesBefore(cluster.KeysTrusted)) == 0
	return keyProgress{meta: meta.ModifyIndex, own: node.Rotation, allTrusted: allTrusted}
}

// rotate performs the node's next step in a CA rotation, if a step is due, and records the step in
// the raft log.
func (k ownKeys) rotate(ctx context.Context, s *cluster.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, rotationStepTimeout)
	defer cancel()
	m := k.member
	report, err := k.store.Rotate(m.identity, s, identity.RotationDeps{
		SaveMembers: func() error {
			return m.roster.updateSaved(func(saved *datadir.Membership) {
				saved.Joining, saved.Peers = false,
					memberKeys(s.Nodes())
			})
		},
		Certify: func(key ed25519.PublicKey) error { return k.certify(ctx, key) },
	})
	if err != nil || report == nil {
		return err
	}
	return m.raftLog.Propose(ctx, report)
}

// renewIfDue renews the certificate if it expires soon, and returns the time until the next check.
func (k ownKeys) renewIfDue(ctx context.Context) time.Duration {
	m := k.member
	if !m.identity.NeedsRenewal(m.clock()) {
		return renewInterval
	}
	err := k.certify(ctx, m.identity.PublicKey())
	// If the certificates of most voters have expired, no leader can be elected. A restarted voter then lacks the
	// state with the CA's key, until it loads that state from its own log.
	isInvalid := m.clock().After(m.identity.NotAfter()) || m.clock().Before(m.identity.NotBefore())
	if err != nil && isInvalid && !m.catchUp.isCurrent() {
		if err = m.consensus.Replay(); err == nil {
			err = k.certify(ctx, m.identity.PublicKey())
		}
	}
	if err != nil {
		m.logger.Warn("cannot renew this node's certificate", "ends", m.identity.NotAfter(), "error", err)
		return wait.Backoff{Min: renewRetryDelay, Max: renewRetryDelay, Random: m.machine.Random}.Delay(0)
	}
	m.logger.Info("certificate renewed", "ends", m.identity.NotAfter())
	return renewInterval
}

// certify obtains and stores a certificate for one of the node's keys. A voter issues the
// certificate itself. Any other node requests it from the members, voters first.
func (k ownKeys) certify(ctx context.Context, key ed25519.PublicKey) error {
	m := k.member
	if certificate, err := m.identity.Certify(m.state.Read(), m.info.Node, key, m.clock(), rand.Reader); err == nil {
		return k.store.Replace(m.identity, certificate)
	}
	errs := []error{raftlog.ErrNoVoter}
	for _, peer := range k.votersFirst() {
		client := rpc.NewJoinClient(peer.Address, m.clock)
		client.Dial = m.machine.Dial
		certificate, err := client.Renew(ctx, m.identity, key)
		if err == nil {
			err = k.store.Replace(m.identity, certificate)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return fmt.Errorf("request a certificate: %w", errors.Join(errs...))
}

// votersFirst returns the members to ask for a certificate: the leader, then the other voters, then
// up to maxWorkerIssuers others. The others vary between calls, so that retries reach all members.
func (k ownKeys) votersFirst() []rpc.MemberKey {
	m := k.member
	leader, _ := m.consensus.Leader()
	voters := m.raftLog.Voters()
	rank := func(peer rpc.MemberKey) int {
		switch {
		case peer.Name == leader:
			return 0
		case slices.Contains(voters, peer.Name):
			return 1
		}
		return 2
	}
	peers := slices.DeleteFunc(slices.Clone(m.roster.members()),
		func(peer rpc.MemberKey) bool { return peer.Name == m.info.Node })
	first := int(m.machine.Random() * float64(len(peers)))
	peers = slices.Concat(peers[first:], peers[:first])
	slices.SortStableFunc(peers, func(a, b rpc.MemberKey) int { return rank(a) - rank(b) })
	return peers[:min(len(peers), len(voters)+maxWorkerIssuers)]
}
