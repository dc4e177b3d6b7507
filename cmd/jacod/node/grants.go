package node

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// grantService serves secrets and backups to non-voters. This voter's own view and state decide
// what each node may have.
type grantService struct {
	member   *member
	archiver *archiver
	// quick and slow are semaphores that limit the archive processes that run for other nodes.
	// Listings and other short requests use the semaphore quick, so that they do not wait for a
	// long restore.
	quick, slow chan struct{}
}

var _ rpc.PeerGrants = (*grantService)(nil)

func newGrantService(m *member) *grantService {
	return &grantService{member: m, archiver: buildArchiver(m.archiveConfig()), quick: make(chan struct{}, 2), slow: make(chan struct{}, 3)}
}

func (g *grantService) forbidden(node, what string) error {
	return fmt.Errorf("%w: according to node %s, node %s does not need %s", rpc.ErrForbidden, g.member.info.Node, node, what)
}

// requireVoter returns an error unless this node is a voter. It prevents a non-voter from passing
// on the secrets in its cache.
func (g *grantService) requireVoter() error {
	if _, err := g.member.deriveUnitKey(identity.ClusterUnit); err != nil {
		return fmt.Errorf("%w: %w", rpc.ErrNotFound, err)
	}
	return nil
}

// Decrypt implements rpc.PeerGrants.
func (g *grantService) Decrypt(ctx context.Context, node, encrypted string) ([]byte, error) {
	if !g.member.grantsOf(node).Values[encrypted] {
		return nil, g.forbidden(node, "this encrypted value in "+desired.ClusterFile)
	}
	if err := g.requireVoter(); err != nil {
		return nil, err
	}
	g.member.logger.Info("decrypting a value of cluster.yaml for a node", "node", node)
	return g.member.secrets.Decrypt(ctx, encrypted)
}

// RepositoryPasswords implements rpc.PeerGrants.
func (g *grantService) RepositoryPasswords(ctx context.Context, node string, of verified.BackupRepository) ([]string, error) {
	if !g.member.grantsOf(node).Repositories[of] {
		return nil, g.forbidden(node, fmt.Sprintf("the backup passwords of deployment %q at target %q", of.Deployment, of.Target))
	}
	target, err := g.target(of.Target)
	if err != nil {
		return nil, err
	}
	return g.member.secrets.RepositoryPasswords(ctx, target, of.Deployment, true)
}

// target returns the named backup target from the accepted cluster.yaml. It fails unless this node
// is a voter.
func (g *grantService) target(name string) (*desired.BackupTarget, error) {
	if err := g.requireVoter(); err != nil {
		return nil, err
	}
	return g.member.verifier.View().Cluster.BackupTarget(name)
}

// AccessBackups implements rpc.PeerGrants.
func (g *grantService) AccessBackups(ctx context.Context, node string, request *rpc.BackupRequest, w io.Writer) error {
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
	grant := g.member.grantsOf(node).Backups[request.Series]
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
		g.member.logger.Info("accessing backups for a node", "node", node, "action", request.Action, "target", target.Name, "volume", request.Series.Name.String())
	}
	err = g.archiver.serve(ctx, target, grant, request, w)
	if errors.Is(err, agent.ErrBackupDamaged) {
		return &rpc.DamagedBackupError{Message: err.Error()}
	}
	return err
}

// askVotersForBackups sends a backup request to each voter in turn. It stops when a voter succeeds,
// has started to send its result, or reports a damaged backup.
func (m *member) askVotersForBackups(ctx context.Context, request *rpc.BackupRequest, w io.Writer) error {
	var final error
	out := &trackingWriter{Writer: w}
	err := m.raftLog.AskVoters(ctx, func(ctx context.Context, voter string) error {
		err := m.peers.AccessBackups(ctx, voter, request, out)
		if _, damaged := errors.AsType[*rpc.DamagedBackupError](err); damaged || out.used {
			final = err
			return nil
		}
		return err
	})
	return errors.Join(err, final)
}

// trackingWriter records whether it was written to, and the error of a failed write.
type trackingWriter struct {
	io.Writer
	used bool
	err  error
}

func (w *trackingWriter) Write(p []byte) (n int, err error) {
	n, w.err = w.Writer.Write(p)
	w.used = true
	return n, w.err
}
