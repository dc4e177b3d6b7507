package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

// secretsDirectory returns the directory for decrypted files. It is next to the socket, which is
// normally on the tmpfs at /run.
func (m *member) secretsDirectory() string {
	return filepath.Join(filepath.Dir(m.config.Socket), "secrets", m.info.Cluster+"."+m.info.Node)
}

// linesDirectory returns the directory for the last log lines of crashed containers. The directory
// is next to the socket, which is normally on the tmpfs at /run.
func (m *member) linesDirectory() string {
	return filepath.Join(filepath.Dir(m.config.Socket), "lines", m.info.Cluster+"."+m.info.Node)
}

// deriveUnitKey derives the decryption key of a unit (a deployment or cluster.yaml) from the
// cluster secret. It succeeds only on a voter.
func (m *member) deriveUnitKey(unit string) (*identity.UnitKey, error) {
	snapshot := m.state.Read()
	key, err := m.identity.UnitKey(snapshot, unit)
	if err == nil {
		key.Generation = secretGeneration(snapshot)
	}
	return key, err
}

// secretGeneration returns the generation of the cluster secret; 0 before the first rotation.
func secretGeneration(s *cluster.Snapshot) uint32 {
	if meta := s.Meta(); meta != nil {
		return meta.Keys.Secret.Generation
	}
	return 0
}

// lacksClusterSecret reports whether deriveUnitKey failed because this node does not have the
// cluster secret.
func lacksClusterSecret(err error) bool {
	return errors.Is(err, identity.ErrNotRecipient) || errors.Is(err, identity.ErrNoUnitSecret)
}

// unitKeys caches the decryption keys of the units (deployments and cluster.yaml) that this node
// needs. The keys stay in memory, so that a replica can restart while no voter is reachable.
type unitKeys struct {
	member *member

	mu    sync.Mutex // guards the fields below
	known map[string]*identity.UnitKey
}

var _ agent.Keys = (*unitKeys)(nil)

// Key implements agent.Keys.
func (u *unitKeys) Key(ctx context.Context, unit string) (agent.Key, error) {
	key, err := u.key(ctx, unit)
	if err != nil {
		return nil, err // avoid a non-nil interface that holds a nil pointer
	}
	return key, nil
}

// key returns the decryption key of a unit, from the cache if possible. On a cache miss, a voter
// derives the key, and a worker requests it from the voters. A rotation of the cluster secret makes
// cached keys outdated, but an outdated key is still used while no voter responds.
func (u *unitKeys) key(ctx context.Context, unit string) (*identity.UnitKey, error) {
	u.prune()
	m := u.member
	snapshot := m.state.Read()
	generation := secretGeneration(snapshot)
	u.mu.Lock()
	cached := u.known[unit]
	if cached != nil && generation > 0 && cached.Generation == generation && !snapshot.Meta().Keys.Secret.OldValid {
		// Drop the keys of retired secrets. A file that still needs such a key must fail during its
		// rollout, and not at some later restart.
		cached = cached.WithoutEarlier()
		u.known[unit] = cached
	}
	u.mu.Unlock()
	if cached != nil && cached.Generation >= generation {
		return cached, nil
	}
	key, err := m.deriveUnitKey(unit)
	if lacksClusterSecret(err) {
		err = m.raftLog.AskVoters(ctx, func(ctx context.Context, voter string) (err error) {
			if key, err = m.peers.UnitKey(ctx, voter, unit); err == nil && key.Generation < generation {
				return fmt.Errorf("node %s does not have the new cluster secret yet", voter)
			}
			return err
		})
	}
	if errors.Is(err, raftlog.ErrNoVoter) && cached != nil {
		return cached, nil
	}
	if err != nil {
		return nil, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.known[unit] = key
	return key, nil
}

// prune drops the keys that this node no longer needs.
func (u *unitKeys) prune() {
	may := u.member.unitKeysOf(u.member.info.Node)
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.known, func(unit string, _ *identity.UnitKey) bool { return !may[unit] })
}

// unitKeysOf returns the units (deployments and cluster.yaml) whose decryption keys a node may
// have, according to this node's state and view.
func (m *member) unitKeysOf(node string) map[string]bool {
	return identity.UnitKeysOf(m.state.Read(), m.verifier.View(), node)
}

// UnitKey implements rpc.PeerSecrets. A node may request the key of a deployment that it runs. It
// may also request the key of a deployment whose user-supplied certificates it serves. See
// identity.UnitKeysOf for the key of cluster.yaml.
func (n peerService) UnitKey(_ context.Context, node, unit string) (*identity.UnitKey, error) {
	m := n.member
	if !m.unitKeysOf(node)[unit] {
		return nil, fmt.Errorf("%w: node %s neither runs deployment %s nor serves its certificates, according to node %s", rpc.ErrForbidden, node, unit, m.info.Node)
	}
	key, err := m.deriveUnitKey(unit)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrNotFound, err)
	}
	m.logger.Info("sent a decryption key to a node", "unit", unit, "node", node)
	return key, nil
}

// Recipient implements rpc.PeerSecrets.
func (n peerService) Recipient(_ context.Context, unit string) (string, error) {
	key, err := n.member.deriveUnitKey(unit)
	if err != nil {
		return "", fmt.Errorf("%w: %w", rpc.ErrNotFound, err)
	}
	return key.Recipient(), nil
}

// Recipient implements rpc.Recipients.
func (a *controlService) Recipient(ctx context.Context, unit string) (recipient string, err error) {
	key, err := a.member.deriveUnitKey(unit)
	if err == nil {
		return key.Recipient(), nil
	}
	if !lacksClusterSecret(err) {
		return "", err
	}
	err = a.member.raftLog.AskVoters(ctx, func(ctx context.Context, voter string) (err error) {
		recipient, err = a.member.peers.Recipient(ctx, voter, unit)
		return err
	})
	return recipient, err
}
