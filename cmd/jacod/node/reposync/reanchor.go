package reposync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// Reanchor pins the trust policy of another commit.
// It reads the commit from the git objects in the raft log. A node
// that polls the repository can also read the commit from there. Such a node adds the commit's
// objects to the raft log, so that the other nodes can reanchor too.
func (s *Service) Reanchor(ctx context.Context, operator string, commit signing.Hash) (*rpc.ReanchorResult, error) {
	source := signing.NewRecorder(s.objectSource(ctx))
	trust, err := s.Verifier.Reanchor(ctx, source, commit, operator)
	if errors.Is(err, signing.ErrNotFound) {
		return nil, fmt.Errorf("%w: this node has the commit neither in its raft log nor in a copy of the repository; "+
			"run the command first on the node that polls the repository (%s)", err, cmp.Or(s.PollingNode(), "none at the moment"))
	}
	if err != nil {
		return nil, err
	}
	result := &rpc.ReanchorResult{TrustVersion: trust.Version, Root: trust.Root, Lines: []string{
		fmt.Sprintf("This node now trusts version %d of trust.yaml from commit %s. Root signers: %s.", trust.Version, commit, strings.Join(trust.Root, ", ")),
		"Run the same command on every other node. Each node refuses this history until you do.",
		"Containers keep running unchanged. Push another commit, which may be empty. `jaco status sync` then lists the deployments that differ and need approval.",
	}}
	if syncer := s.syncer.Load(); syncer != nil {
		if err := s.shareAnchor(ctx, source.IDs()); err != nil {
			s.Logger.Warn("cannot share the new anchor commit with the other nodes", "error", err)
			result.Lines = append(result.Lines,
				"The other nodes cannot reanchor until you push another commit, because sharing this commit with them failed: "+err.Error())
		}
		syncer.Rejudge()
	}
	return result, nil
}

// objectSource returns a source of git objects. The source reads from the raft log, and also from
// the repository if this node polls it.
func (s *Service) objectSource(ctx context.Context) signing.Source {
	if syncer := s.syncer.Load(); syncer != nil {
		return sourceChain{s.Objects, syncer.Source(ctx)}
	}
	return s.Objects
}

// shareAnchor writes git objects to the raft log, so that other nodes can pin the trust policy of
// the new anchor commit. It skips objects that the log already has.
func (s *Service) shareAnchor(ctx context.Context, ids []signing.Hash) error {
	var objects []cluster.StoredObject
	snapshot := s.State.Read()
	for _, id := range ids {
		if snapshot.HasObject(id) {
			continue
		}
		object, err := s.objectSource(ctx).Object(id)
		if err != nil {
			return err
		}
		objects = append(objects, cluster.StoredObject{ID: id, Object: object})
	}
	return s.RaftLog.PutObjects(ctx, objects)
}

// sourceChain looks up an object in each source in turn.
type sourceChain []signing.Source

// Object implements signing.Source.
func (s sourceChain) Object(id signing.Hash) (signing.Object, error) {
	err := signing.ErrNotFound
	for _, source := range s {
		object, failed := source.Object(id)
		if failed == nil {
			return object, nil
		}
		err = failed
		if !errors.Is(err, signing.ErrNotFound) {
			break
		}
	}
	return signing.Object{}, fmt.Errorf("object %s: %w", id, err)
}
