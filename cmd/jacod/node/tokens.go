package node

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
)

// tokenWait is how long a node that lags is given to learn of a fresh token.
const tokenWait = 3 * time.Second

// token returns a token that state knows, now or in a moment.
func (d admissionService) token(ctx context.Context, id string) *cluster.Token {
	ctx, cancel := context.WithTimeout(ctx, tokenWait)
	defer cancel()
	state := d.member.state
	for {
		changed := state.Changed()
		if token, found := state.Read().Token(id); found {
			return &token
		}
		if leader, _ := d.member.consensus.Leader(); leader == d.member.info.Node {
			return nil // nobody knows more
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// Check implements rpc.ReadTokens.
func (d admissionService) Check(ctx context.Context, id string, secret rpc.Secret) (time.Time, error) {
	stored := d.token(ctx, id)
	if err := rpc.CheckToken(stored, id, secret, cluster.TokenRead, d.member.clock()); err != nil {
		return time.Time{}, err
	}
	return stored.ExpiresAt, nil
}

// errNoIssuer is returned when no token can be made for want of a leader.
var errNoIssuer = errors.New("no leader can make a token now: `jaco status` says what is missing")

// issueTimeout is how long an operator waits for a leader that makes a token:
// longer than an election takes.
const issueTimeout = 10 * time.Second

// IssueToken implements rpc.TokenIssuer: what a joining node pins is what this
// node, whose operator asks, has accepted itself.
func (d admissionService) IssueToken(ctx context.Context, operator string, kind cluster.TokenKind, ttl time.Duration) (*rpc.IssuedToken, error) {
	m := d.member
	ctx, cancel := context.WithTimeout(ctx, issueTimeout)
	defer cancel()
	request := rpc.IssueTokenRequest{Kind: kind, TTL: ttl, Operator: operator + "@" + m.info.Node}
	if kind == cluster.TokenJoin {
		checkpoint, err := m.checkpoint(ctx)
		if err != nil {
			return nil, err
		}
		request.Checkpoint = checkpoint
	}
	for {
		leader, _, err := m.consensus.WaitLeader(ctx)
		if err != nil {
			return nil, errNoIssuer
		}
		var issued *rpc.IssuedToken
		if leader == m.info.Node {
			issued, err = m.issue(ctx, request)
		} else {
			issued, err = m.peers.IssueToken(ctx, leader, m.identity.AuthorityHash(), request)
		}
		if !passing(err) || !pause(ctx, askAgain) {
			return issued, err
		}
	}
}

// checkpoint is this node's own, once it follows the log.
func (m *member) checkpoint(ctx context.Context) ([]byte, error) {
	for {
		data, err := m.verifier.Checkpoint(m.state.Read())
		if !errors.Is(err, verifier.ErrUnsettled) || !pause(ctx, askAgain) {
			return data, err
		}
	}
}

// issue makes a token on the leader.
func (m *member) issue(ctx context.Context, request rpc.IssueTokenRequest) (*rpc.IssuedToken, error) {
	if m.term.Load() == nil {
		return nil, m.notLeader()
	}
	var checkpoint [32]byte
	if request.Kind == cluster.TokenJoin {
		checkpoint = verifier.CheckpointHash(request.Checkpoint)
	}
	token, err := rpc.NewToken(rand.Reader, request.Kind, m.identity.AuthorityHash(), checkpoint)
	if err != nil {
		return nil, err
	}
	expires := m.clock().Add(request.TTL).UTC().Truncate(time.Second)
	actor := cluster.Actor{Kind: cluster.ActorOperator, Name: request.Operator}
	_, err = m.consensus.Propose(ctx, actor, &cluster.PutToken{Token: cluster.Token{
		ID: token.ID, Kind: request.Kind, Hash: token.Hash(), ExpiresAt: expires, Checkpoint: request.Checkpoint,
	}})
	if err != nil {
		return nil, err
	}
	return &rpc.IssuedToken{Token: token, ExpiresAt: expires}, nil
}
