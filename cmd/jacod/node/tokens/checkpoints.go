package tokens

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// The raft log holds only the hash of a join token's checkpoint. The
// issuing node and the voters store the checkpoint while its token is active. No copy is trusted,
// because the token's text contains the hash.

// checkpointCopyTimeout limits the transfer of a checkpoint from one node to another.
const checkpointCopyTimeout = 20 * time.Second

// issueWithCheckpoint stores a checkpoint, and calls requestToken to issue a token with the checkpoint's hash. It
// then waits for the other voters to copy the checkpoint.
func (s *Service) issueWithCheckpoint(
	ctx context.Context, checkpoint []byte, requestToken func(hash [32]byte) (*rpc.IssuedToken, error),
) (*rpc.IssuedToken, error) {
	compressed, err := rpc.CompressCheckpoint(checkpoint)
	if err != nil {
		return nil, err
	}
	hash := verifier.CheckpointHash(checkpoint)
	release := s.store.hold(hash)
	defer wait.Wake(s.issued)
	defer release()
	if err := s.store.put(hash, compressed); err != nil {
		return nil, err
	}
	issued, err := requestToken(hash)
	if err != nil {
		return nil, err
	}
	if err := s.awaitToken(ctx, issued.Token.ID); err != nil {
		return nil, err
	}
	s.replicate(ctx, issued.Token.ID)
	return issued, nil
}

// awaitToken waits until this node's state has a new token. From then on, the token protects its
// checkpoint from being deleted.
func (s *Service) awaitToken(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, tokenRequestTimeout)
	defer cancel()
	if !s.RaftLog.AwaitState(ctx, func(snapshot *cluster.Snapshot) bool {
		_, found := snapshot.Token(id)
		return found
	}) {
		return fmt.Errorf("node %s lags behind the leader, so token %s is unusable: create a token on another voter", s.Node, id)
	}
	return nil
}

// replicate waits until a majority of the voters has a token's checkpoint. The token then survives
// the same failures as an entry of the raft log. A failure is only logged, because the token works
// while this node runs, and the voters keep trying.
func (s *Service) replicate(ctx context.Context, id string) {
	voters := s.RaftLog.Voters()
	ctx, cancel := context.WithTimeout(ctx, checkpointCopyTimeout)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	results := make(chan error, len(voters))
	for _, voter := range voters {
		if voter == s.Node {
			results <- nil
			continue
		}
		calls.Go(func() { results <- s.Peers.CopyCheckpoint(ctx, voter, id) })
	}
	var failures []error
	for answered := range voters {
		if err := <-results; err != nil {
			failures = append(failures, err)
		}
		if answered+1-len(failures) > len(voters)/2 {
			return
		}
	}
	s.Logger.Warn("too few voters have copied a join token's checkpoint; keep this node running until the token is used",
		"token", id, "error", errors.Join(failures...))
}

// ensure fetches and stores a token's checkpoint, unless this node has an intact copy.
func (s *Service) ensure(ctx context.Context, token *cluster.Token) error {
	_, err, _ := s.fetches.Do(token.ID, func() (any, error) {
		own := s.store.verify(token.CheckpointHash)
		if own == nil {
			return nil, nil
		}
		failures := fmt.Sprintf("node %s: %v", s.Node, own)
		for _, node := range s.sources(token) {
			attempt, cancel := context.WithTimeout(ctx, checkpointCopyTimeout)
			compressed, err := s.Peers.Checkpoint(attempt, node, token.ID, token.CheckpointHash)
			cancel()
			if err == nil {
				return nil, s.store.put(token.CheckpointHash, compressed)
			}
			failures += "; " + err.Error()
		}
		return nil, fmt.Errorf("no reachable node has the checkpoint of token %s: create a new token with `jaco bootstrap token` (%s)", token.ID, failures)
	})
	return err
}

// sources returns the other nodes that should have a token's checkpoint: the issuing node, then the
// voters. Nodes that are not ready come last.
func (s *Service) sources(token *cluster.Token) []string {
	snapshot := s.State.Read()
	var ready, others []string
	for i, name := range append([]string{token.Node}, s.RaftLog.Voters()...) {
		switch node, found := snapshot.Node(name); {
		case !found || name == s.Node || i > 0 && name == token.Node:
		case node.State == cluster.NodeReady:
			ready = append(ready, name)
		default:
			others = append(others, name)
		}
	}
	return append(ready, others...)
}

// activeTokens returns the active tokens whose checkpoints are stored in files.
func (s *Service) activeTokens() []cluster.Token {
	now := s.Clock()
	return slices.DeleteFunc(s.State.Read().Tokens(), func(token cluster.Token) bool {
		return token.CheckpointHash == [32]byte{} || token.State(now) != cluster.TokenActive
	})
}

// checkpointDuty describes the checkpoints that a node must keep.
type checkpointDuty struct {
	tokens []cluster.Token
	voter  bool // the node must also fetch the checkpoints that it lacks
}

func (s *Service) duty() checkpointDuty {
	tokens := s.activeTokens()
	return checkpointDuty{tokens: tokens, voter: len(tokens) > 0 && s.RaftLog.IsVoter(s.Node)}
}

func (d checkpointDuty) equal(other checkpointDuty) bool {
	return d.voter == other.voter && slices.EqualFunc(d.tokens, other.tokens, func(a, b cluster.Token) bool { return a.ID == b.ID })
}

// Run deletes the checkpoints of tokens that were used or revoked or have expired. On a voter, it
// also fetches the missing checkpoints of active tokens. Call it only after Deps.Current is closed,
// because the state may lack tokens until then.
func (s *Service) Run(ctx context.Context) error {
	retry := wait.Backoff{Min: time.Second, Max: time.Hour}
	verified := map[string]bool{} // IDs of the active tokens whose checkpoints are stored
	for ctx.Err() == nil {
		duty := s.duty()
		var delays []time.Duration
		var err error
		if verified, err = s.reconcile(ctx, duty, verified); err == nil {
			retry.Reset()
		} else if ctx.Err() == nil {
			s.Logger.Warn("cannot update this node's copies of join checkpoints", "error", err)
			delays = append(delays, retry.Next())
		}
		for _, token := range duty.tokens {
			delays = append(delays, token.ExpiresAt.Sub(s.Clock()))
		}
		s.awaitChange(ctx, duty, delays)
	}
	return nil
}

// reconcile makes the store match a duty. It skips the tokens in verified, and returns the new
// value of that set.
func (s *Service) reconcile(ctx context.Context, duty checkpointDuty, verified map[string]bool) (map[string]bool, error) {
	var failures error
	stored := map[string]bool{}
	for _, token := range duty.tokens {
		if !duty.voter {
			break
		}
		var err error
		if !verified[token.ID] {
			err = s.ensure(ctx, &token)
		}
		stored[token.ID], failures = err == nil, errors.Join(failures, err)
	}
	return stored, errors.Join(failures, s.store.prune(func() (hashes [][32]byte) {
		for _, token := range s.activeTokens() {
			hashes = append(hashes, token.CheckpointHash)
		}
		return hashes
	}))
}

// awaitChange returns when the duty has changed, a request for a token has ended, or the shortest
// of the delays has passed.
func (s *Service) awaitChange(ctx context.Context, duty checkpointDuty, delays []time.Duration) {
	var due <-chan time.Time
	if len(delays) > 0 {
		due = time.After(slices.Min(delays))
	}
	var checked cluster.Version
	servers := s.Consensus.ServersChanged()
	for {
		state := s.State.Changed()
		tokens := s.State.Read().TokensVersion()
		if tokens != checked && !duty.equal(s.duty()) {
			return
		}
		checked = tokens
		select {
		case <-state:
			continue
		case <-servers:
			servers, checked = s.Consensus.ServersChanged(), cluster.Version{}
			continue
		case <-ctx.Done():
		case <-s.issued:
		case <-due:
		}
		return
	}
}

// offeredToken returns an active join token whose checkpoint is stored in files.
func (s *Service) offeredToken(ctx context.Context, id string) (*cluster.Token, error) {
	token := s.Lookup(ctx, id)
	if err := rpc.CheckOffer(token, id, s.Clock()); err != nil {
		return nil, err
	}
	if token.CheckpointHash == [32]byte{} {
		return nil, fmt.Errorf("%w: the checkpoint of token %s is in the raft log", cluster.ErrInvalid, id)
	}
	return token, nil
}

// Checkpoint implements rpc.CheckpointServer.
func (s *Service) Checkpoint(ctx context.Context, id string) (io.ReadCloser, error) {
	token, err := s.offeredToken(ctx, id)
	if err == nil {
		err = s.ensure(ctx, token)
	}
	if err != nil {
		return nil, err
	}
	return s.store.open(token.CheckpointHash)
}

// StoredCheckpoint implements rpc.CheckpointServer.
func (s *Service) StoredCheckpoint(ctx context.Context, id string) (io.ReadCloser, error) {
	token, err := s.offeredToken(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.store.open(token.CheckpointHash)
}
