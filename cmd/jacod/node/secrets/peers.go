package secrets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/desired"
)

// PeerService serves keys, secrets and backups to non-voters. This voter's own view and state decide
// what each node may have.
type PeerService struct {
	keeper   *Keeper
	archiver *backupstore.Store
	// quick and slow are semaphores that limit the archive processes that run for other nodes.
	// Listings and other short requests use the semaphore quick, so that they do not wait for a
	// long restore.
	quick, slow chan struct{}
}

var (
	_ rpc.PeerGrants  = (*PeerService)(nil)
	_ rpc.PeerSecrets = (*PeerService)(nil)
)

// NewPeerService returns the service through which other nodes reach a Keeper and a backup store.
func NewPeerService(keeper *Keeper, backups *backupstore.Store) *PeerService {
	return &PeerService{keeper: keeper, archiver: backups, quick: make(chan struct{}, 2), slow: make(chan struct{}, 3)}
}

func (g *PeerService) forbidden(node, what string) error {
	return fmt.Errorf("%w: according to node %s, node %s does not need %s", rpc.ErrForbidden, g.keeper.Node, node, what)
}

// requireVoter returns an error unless this node is a voter. It prevents a non-voter from passing
// on the secrets in its cache.
func (g *PeerService) requireVoter() error {
	if _, err := g.keeper.DeriveUnitKey(identity.ClusterUnit); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrNotFound, err)
	}
	return nil
}

// Decrypt implements rpc.PeerGrants.
func (g *PeerService) Decrypt(ctx context.Context, node string, value rpc.ClusterValue) ([]byte, error) {
	if !g.keeper.grantsOf(node).Values[value.Encrypted] {
		return nil, g.forbidden(node, "this encrypted value in "+desired.ClusterFile)
	}
	if err := g.requireVoter(); err != nil {
		return nil, err
	}
	g.keeper.Logger.Info("decrypting a value of cluster.yaml for a node", "node", node)
	// A node may also be granted a copy of a backup password, as the password of a registry.
	credentials, _ := backupSecrets(g.keeper.Verifier.View())
	value.ForBackups = value.ForBackups && slices.Contains(credentials, value.Encrypted)
	return g.keeper.decrypt(ctx, value)
}

// RepositoryPasswords implements rpc.PeerGrants.
func (g *PeerService) RepositoryPasswords(ctx context.Context, node string, of verified.BackupRepository) ([]string, error) {
	if !g.keeper.grantsOf(node).Repositories[of] {
		return nil, g.forbidden(node, fmt.Sprintf("the backup passwords of deployment %q at target %q", of.Deployment, of.Target))
	}
	target, err := g.target(of.Target)
	if err != nil {
		return nil, err
	}
	return g.keeper.RepositoryPasswords(ctx, target, of.Deployment, true)
}

// target returns the named backup target from the accepted cluster.yaml. It fails unless this node
// is a voter.
func (g *PeerService) target(name string) (*desired.BackupTarget, error) {
	if err := g.requireVoter(); err != nil {
		return nil, err
	}
	return g.keeper.Verifier.View().Cluster.BackupTarget(name)
}

// AccessBackups implements rpc.PeerGrants.
func (g *PeerService) AccessBackups(ctx context.Context, node string, request *rpc.BackupRequest, w io.Writer) error {
	need, slots := verified.BackupManage, g.slow
	switch request.Action {
	case rpc.BackupList:
		need, slots = verified.BackupRead, g.quick
	case rpc.BackupReadFiles, rpc.BackupReadStream:
		need = verified.BackupRead
	case rpc.BackupSetVerification:
		slots = g.quick
	case rpc.BackupRemove:
	default:
		return fmt.Errorf("%w: unknown backup action %q", cluster.ErrInvalid, request.Action)
	}
	grant := g.keeper.grantsOf(node).Backups[request.Series]
	if grant.Right < need {
		return g.forbidden(node, fmt.Sprintf("to %s backups of %q at target %q", request.Action, request.Series.Name, request.Series.Target))
	}
	target, err := g.target(request.Series.Target)
	if err != nil {
		return err
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if request.Action != rpc.BackupList && len(request.IDs) > 0 {
		g.keeper.Logger.Info("accessing backups for a node", "node", node, "action", request.Action, "target", target.Name, "volume", request.Series.Name.String())
	}
	err = g.archiver.Serve(ctx, target, grant, request, w)
	if errors.Is(err, backup.ErrDamaged) {
		return &rpc.DamagedBackupError{Message: err.Error()}
	}
	return err
}

// AskVotersForBackups sends a backup request to each voter in turn. It stops when a voter succeeds,
// has started to send its result, or reports a damaged backup.
func (s *Keeper) AskVotersForBackups(ctx context.Context, request *rpc.BackupRequest, w io.Writer) error {
	var final error
	out := &backupstore.TrackingWriter{Writer: w}
	err := s.RaftLog.AskVoters(ctx, func(ctx context.Context, voter string) error {
		err := s.Peers.AccessBackups(ctx, voter, request, out)
		if _, damaged := errors.AsType[*rpc.DamagedBackupError](err); damaged || out.Used {
			final = err
			return nil
		}
		return err
	})
	return errors.Join(err, final)
}

// UnitKey implements rpc.PeerSecrets. A node may request the key of a deployment that it runs. It
// may also request the key of a deployment whose user-supplied certificates it serves. See
// identity.UnitKeysOf for the key of cluster.yaml.
func (g *PeerService) UnitKey(_ context.Context, node, unit string) (*identity.UnitKey, error) {
	if !g.keeper.unitKeysOf(node)[unit] {
		return nil, fmt.Errorf("%w: node %s neither runs deployment %s nor serves its certificates, according to node %s",
			rpc.ErrForbidden, node, unit, g.keeper.Node)
	}
	key, err := g.keeper.DeriveUnitKey(unit)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrNotFound, err)
	}
	g.keeper.Logger.Info("sent a decryption key to a node", "unit", unit, "node", node)
	return key, nil
}

// Recipient implements rpc.PeerSecrets.
func (g *PeerService) Recipient(_ context.Context, query rpc.RecipientQuery) (rpc.Recipient, error) {
	if err := g.requireVoter(); err != nil {
		return rpc.Recipient{}, err
	}
	return g.keeper.ownRecipient(query)
}
