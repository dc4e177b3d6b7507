package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// checkpointCopyTimeout limits the transfer of a checkpoint from one node to another.
const checkpointCopyTimeout = 20 * time.Second

// checkpoints manages this node's copies of the checkpoints of join tokens. From
// cluster.FormatRelease3 on, the raft log holds only a checkpoint's hash. The issuing node and the
// voters store the checkpoint while its token is active. No copy is trusted, because the token's
// text contains the hash.
type checkpoints struct {
	member  *member
	store   *checkpointStore
	fetches singleflight.Group // by token ID
	issued  chan struct{}      // signals that a request for a token has ended
}

func newCheckpoints(m *member) *checkpoints {
	store := newCheckpointStore(filepath.Join(m.config.DataDir, datadir.CheckpointDirectory))
	return &checkpoints{member: m, store: store, issued: make(chan struct{}, 1)}
}

// issue stores a checkpoint, and calls requestToken to issue a token with the checkpoint's hash. It
// then waits for the other voters to copy the checkpoint.
func (c *checkpoints) issue(ctx context.Context, checkpoint []byte, requestToken func(hash [32]byte) (*rpc.IssuedToken, error)) (*rpc.IssuedToken, error) {
	compressed, err := rpc.CompressCheckpoint(checkpoint)
	if err != nil {
		return nil, err
	}
	hash := verifier.CheckpointHash(checkpoint)
	release := c.store.hold(hash)
	defer wait.Wake(c.issued)
	defer release()
	if err := c.store.put(hash, compressed); err != nil {
		return nil, err
	}
	issued, err := requestToken(hash)
	if err != nil {
		return nil, err
	}
	if err := c.awaitToken(ctx, issued.Token.ID); err != nil {
		return nil, err
	}
	c.replicate(ctx, issued.Token.ID)
	return issued, nil
}

// awaitToken waits until this node's state has a new token. From then on, the token protects its
// checkpoint from being deleted.
func (c *checkpoints) awaitToken(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, tokenRequestTimeout)
	defer cancel()
	if !c.member.raftLog.AwaitState(ctx, func(snapshot *cluster.Snapshot) bool {
		_, found := snapshot.Token(id)
		return found
	}) {
		return fmt.Errorf("node %s lags behind the leader, so token %s is unusable: create a token on another voter", c.member.info.Node, id)
	}
	return nil
}

// replicate waits until a majority of the voters has a token's checkpoint. The token then survives
// the same failures as an entry of the raft log. A failure is only logged, because the token works
// while this node runs, and the voters keep trying.
func (c *checkpoints) replicate(ctx context.Context, id string) {
	m := c.member
	voters := m.raftLog.Voters()
	ctx, cancel := context.WithTimeout(ctx, checkpointCopyTimeout)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	results := make(chan error, len(voters))
	for _, voter := range voters {
		if voter == m.info.Node {
			results <- nil
			continue
		}
		calls.Go(func() { results <- m.peers.CopyCheckpoint(ctx, voter, id) })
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
	m.logger.Warn("too few voters have copied a join token's checkpoint; keep this node running until the token is used", "token", id, "error", errors.Join(failures...))
}

// ensure fetches and stores a token's checkpoint, unless this node has an intact copy.
func (c *checkpoints) ensure(ctx context.Context, token *cluster.Token) error {
	_, err, _ := c.fetches.Do(token.ID, func() (any, error) {
		own := c.store.verify(token.CheckpointHash)
		if own == nil {
			return nil, nil
		}
		failures := fmt.Sprintf("node %s: %v", c.member.info.Node, own)
		for _, node := range c.sources(token) {
			attempt, cancel := context.WithTimeout(ctx, checkpointCopyTimeout)
			compressed, err := c.member.peers.Checkpoint(attempt, node, token.ID, token.CheckpointHash)
			cancel()
			if err == nil {
				return nil, c.store.put(token.CheckpointHash, compressed)
			}
			failures += "; " + err.Error()
		}
		return nil, fmt.Errorf("no reachable node has the checkpoint of token %s: create a new token with `jaco bootstrap token` (%s)", token.ID, failures)
	})
	return err
}

// sources returns the other nodes that should have a token's checkpoint: the issuing node, then the
// voters. Nodes that are not ready come last.
func (c *checkpoints) sources(token *cluster.Token) []string {
	m := c.member
	snapshot := m.state.Read()
	var ready, others []string
	for i, name := range append([]string{token.Node}, m.raftLog.Voters()...) {
		switch node, found := snapshot.Node(name); {
		case !found || name == m.info.Node || i > 0 && name == token.Node:
		case node.State == cluster.NodeReady:
			ready = append(ready, name)
		default:
			others = append(others, name)
		}
	}
	return append(ready, others...)
}

// activeTokens returns the active tokens whose checkpoints are stored in files.
func (c *checkpoints) activeTokens() []cluster.Token {
	now := c.member.clock()
	return slices.DeleteFunc(c.member.state.Read().Tokens(), func(token cluster.Token) bool {
		return token.CheckpointHash == [32]byte{} || token.State(now) != cluster.TokenActive
	})
}

// checkpointDuty describes the checkpoints that a node must keep.
type checkpointDuty struct {
	tokens []cluster.Token
	voter  bool // the node must also fetch the checkpoints that it lacks
}

func (c *checkpoints) duty() checkpointDuty {
	m, tokens := c.member, c.activeTokens()
	return checkpointDuty{tokens: tokens, voter: len(tokens) > 0 && m.raftLog.IsVoter(m.info.Node)}
}

func (d checkpointDuty) equal(other checkpointDuty) bool {
	return d.voter == other.voter && slices.EqualFunc(d.tokens, other.tokens, func(a, b cluster.Token) bool { return a.ID == b.ID })
}

// run deletes the checkpoints of tokens that were used or revoked or have expired. On a voter, it
// also fetches the missing checkpoints of active tokens.
func (c *checkpoints) run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-c.member.current: // until then, the state may lack tokens
	}
	retry := wait.Backoff{Min: time.Second, Max: time.Hour}
	verified := map[string]bool{} // IDs of the active tokens whose checkpoints are stored
	for ctx.Err() == nil {
		duty := c.duty()
		var delays []time.Duration
		var err error
		if verified, err = c.reconcile(ctx, duty, verified); err == nil {
			retry.Reset()
		} else if ctx.Err() == nil {
			c.member.logger.Warn("cannot update this node's copies of join checkpoints", "error", err)
			delays = append(delays, retry.Next())
		}
		for _, token := range duty.tokens {
			delays = append(delays, token.ExpiresAt.Sub(c.member.clock()))
		}
		c.awaitChange(ctx, duty, delays)
	}
	return nil
}

// reconcile makes the store match a duty. It skips the tokens in verified, and returns the new
// value of that set.
func (c *checkpoints) reconcile(ctx context.Context, duty checkpointDuty, verified map[string]bool) (map[string]bool, error) {
	var failures error
	stored := map[string]bool{}
	for _, token := range duty.tokens {
		if !duty.voter {
			break
		}
		var err error
		if !verified[token.ID] {
			err = c.ensure(ctx, &token)
		}
		stored[token.ID], failures = err == nil, errors.Join(failures, err)
	}
	return stored, errors.Join(failures, c.store.prune(func() (hashes [][32]byte) {
		for _, token := range c.activeTokens() {
			hashes = append(hashes, token.CheckpointHash)
		}
		return hashes
	}))
}

// awaitChange returns when the duty has changed, a request for a token has ended, or the shortest
// of the delays has passed.
func (c *checkpoints) awaitChange(ctx context.Context, duty checkpointDuty, delays []time.Duration) {
	var due <-chan time.Time
	if len(delays) > 0 {
		due = time.After(slices.Min(delays))
	}
	var checked cluster.Version
	servers := c.member.consensus.ServersChanged()
	for {
		state := c.member.state.Changed()
		tokens := c.member.state.Read().TokensVersion()
		if tokens != checked && !duty.equal(c.duty()) {
			return
		}
		checked = tokens
		select {
		case <-state:
			continue
		case <-servers:
			servers, checked = c.member.consensus.ServersChanged(), cluster.Version{}
			continue
		case <-ctx.Done():
		case <-c.issued:
		case <-due:
		}
		return
	}
}

// offeredToken returns an active join token whose checkpoint is stored in files.
func (d admissionService) offeredToken(ctx context.Context, id string) (*cluster.Token, error) {
	token := d.token(ctx, id)
	if err := rpc.CheckOffer(token, id, d.member.clock()); err != nil {
		return nil, err
	}
	if token.CheckpointHash == [32]byte{} {
		return nil, fmt.Errorf("%w: the checkpoint of token %s is in the raft log", cluster.ErrInvalid, id)
	}
	return token, nil
}

// Checkpoint implements rpc.CheckpointServer.
func (d admissionService) Checkpoint(ctx context.Context, id string) (io.ReadCloser, error) {
	token, err := d.offeredToken(ctx, id)
	if err == nil {
		err = d.member.checkpoints.ensure(ctx, token)
	}
	if err != nil {
		return nil, err
	}
	return d.member.checkpoints.store.open(token.CheckpointHash)
}

// StoredCheckpoint implements rpc.CheckpointServer.
func (d admissionService) StoredCheckpoint(ctx context.Context, id string) (io.ReadCloser, error) {
	token, err := d.offeredToken(ctx, id)
	if err != nil {
		return nil, err
	}
	return d.member.checkpoints.store.open(token.CheckpointHash)
}
