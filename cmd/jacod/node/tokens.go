package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

// tokenRequestTimeout is how long issuing or revoking a token waits for a leader. It is longer
// than an election.
const tokenRequestTimeout = 10 * time.Second

// errTokenFormat is returned while a cluster is being upgraded from a version without named tokens.
var errTokenFormat = fmt.Errorf("token names, owners and revocation need log format %d, and %w: "+
	"upgrade all nodes first (`jaco status nodes` shows their versions)", cluster.FormatRelease3, cluster.ErrFormat)

// IssueToken implements rpc.TokenIssuer. A join token contains the hash of a checkpoint, the
// verified state that the joining node will trust. This node uses its own checkpoint, and not the
// leader's.
func (d admissionService) IssueToken(ctx context.Context, operator string, wanted rpc.TokenRequest) (*rpc.IssuedToken, error) {
	m := d.member
	request := rpc.IssueTokenRequest{Kind: wanted.Kind, TTL: wanted.TTL, Name: wanted.Name, Owner: wanted.Owner, Operator: operator + "@" + m.info.Node}
	if wanted.Kind != cluster.TokenJoin {
		return m.requestToken(ctx, request, wanted.Login)
	}
	checkpoint, err := m.checkpoint(ctx)
	switch {
	case err != nil:
		return nil, err
	case m.state.Read().Format() >= cluster.FormatRelease3:
		return m.checkpoints.issue(ctx, checkpoint, func(hash [32]byte) (*rpc.IssuedToken, error) {
			request.CheckpointHash = hash
			return m.requestToken(ctx, request, wanted.Login)
		})
	case len(checkpoint) > cluster.MaxInlineCheckpointBytes:
		return nil, fmt.Errorf("a checkpoint of %d bytes needs log format %d, and %w: upgrade all nodes first (`jaco status nodes` shows their versions)",
			len(checkpoint), cluster.FormatRelease3, cluster.ErrFormat)
	}
	request.Checkpoint = checkpoint
	return m.requestToken(ctx, request, wanted.Login)
}

// requestToken asks the leader to issue a token. If the request has no owner, the operator's login
// name selects the default owner.
func (m *member) requestToken(ctx context.Context, request rpc.IssueTokenRequest, login string) (*rpc.IssuedToken, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenRequestTimeout)
	defer cancel()
	owner := request.Owner
	var issued *rpc.IssuedToken
	err := m.raftLog.AskLeader(ctx, "issue a token", func(leader string) (err error) {
		// An older leader would silently ignore the name and the owner.
		switch named := m.state.Read().Format() >= cluster.FormatRelease3; {
		case !named && request.Name+owner != "":
			return errTokenFormat
		case m.verifier.View() == nil:
			return fmt.Errorf("node %s is still starting and %w", m.info.Node, rpc.ErrUnreachable)
		case named && owner == "":
			request.Owner = defaultOwner(m.signers(), login)
		}
		if leader == m.info.Node {
			issued, err = m.issue(ctx, leader, request)
		} else {
			issued, err = m.peers.IssueToken(ctx, leader, m.identity.AuthorityHash(), request)
		}
		return err
	})
	return issued, err
}

// signers returns the signers in this node's accepted trust.yaml.
func (m *member) signers() map[string]verified.TokenOwner {
	view := m.verifier.View()
	if view == nil {
		return nil
	}
	signers := maps.Clone(view.TokenOwners)
	maps.DeleteFunc(signers, func(_ string, owner verified.TokenOwner) bool { return owner.Removed })
	return signers
}

// defaultOwner picks the owner of a new token. It returns the signer whose name is the operator's
// login name. Failing that, if exactly one signer is a person, it returns that signer. Otherwise it
// returns "", because a guess could tie the token to the wrong person.
func defaultOwner(signers map[string]verified.TokenOwner, login string) string {
	if _, listed := signers[login]; listed {
		return login
	}
	var people []string
	for name, signer := range signers {
		if signer.Person {
			people = append(people, name)
		}
	}
	if len(people) == 1 {
		return people[0]
	}
	return ""
}

// checkpoint returns this node's checkpoint, the verified state that a joining node will trust.
// While the verifier returns verifier.ErrUnsettled, checkpoint retries for tokenRequestTimeout.
func (m *member) checkpoint(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenRequestTimeout)
	defer cancel()
	for {
		data, err := m.verifier.Checkpoint(m.state.Read())
		if !errors.Is(err, verifier.ErrUnsettled) || !wait.Sleep(ctx, raftlog.RetryDelay) {
			return data, err
		}
	}
}

// issue issues a token on the leader. The parameter node names the issuing node: the leader itself,
// or the name in the certificate of the peer that sent the request.
func (m *member) issue(ctx context.Context, node string, request rpc.IssueTokenRequest) (*rpc.IssuedToken, error) {
	if m.term.Load() == nil || m.verifier.View() == nil {
		return nil, m.raftLog.NotLeader()
	}
	signers := m.signers()
	if _, listed := signers[request.Owner]; !listed && request.Owner != "" {
		return nil, fmt.Errorf("%w: owner %.140q is not a signer in trust.yaml: choose one of %s",
			cluster.ErrInvalid, request.Owner, strings.Join(slices.Sorted(maps.Keys(signers)), ", "))
	}
	token, err := rpc.NewToken(rand.Reader, request.Kind, m.identity.AuthorityHash(), request.PinnedHash())
	if err != nil {
		return nil, err
	}
	stored := cluster.Token{
		ID: token.ID, Kind: request.Kind, Hash: token.Hash(), Name: request.Name, Owner: request.Owner,
		Checkpoint: request.Checkpoint, CheckpointHash: request.CheckpointHash,
		ExpiresAt: m.clock().Add(request.TTL).UTC().Truncate(time.Second),
	}
	if m.state.Read().Format() >= cluster.FormatRelease3 {
		stored.Node = node
	}
	actor := cluster.Actor{Kind: cluster.ActorOperator, Name: request.Operator}
	if _, err := m.consensus.Propose(ctx, actor, &cluster.PutToken{Token: stored}); err != nil {
		return nil, err
	}
	return &rpc.IssuedToken{Token: token, ExpiresAt: stored.ExpiresAt, Name: stored.DisplayName(), Owner: stored.Owner}, nil
}
