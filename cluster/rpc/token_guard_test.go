package rpc

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// WaitRevoked implements ReadTokens.
func (f *fakeNode) WaitRevoked(ctx context.Context, id string) error {
	select {
	case <-ctx.Done():
		return nil
	case <-f.revoked:
		return RevokedError(&cluster.Token{ID: id, Kind: cluster.TokenRead, Name: "ci", RevokeReason: "for a test"})
	}
}

// RevokeToken implements PeerLog. It returns the caller as the token's name.
func (f *fakeNode) RevokeToken(_ context.Context, node, _, nameOrID string) (*RevokedToken, error) {
	return &RevokedToken{ID: nameOrID, Name: node}, nil
}

// RevokeToken implements TokenIssuer.
func (m *fakeMember) RevokeToken(_ context.Context, _, nameOrID string) (*RevokedToken, error) {
	return &RevokedToken{ID: nameOrID}, nil
}

func TestRevocationEndsWatch(t *testing.T) {
	c, s := oneNode(t)
	s.node.revoked = make(chan struct{})
	client, _ := readerOf(t, c, s, noon.AddDate(100, 0, 0))
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	err := client.WatchStatus(ctx, "", func(*status.Status) error {
		close(s.node.revoked)
		return nil
	})
	if !errors.Is(err, cluster.ErrTokenRevoked) || !strings.Contains(err.Error(), "for a test") {
		t.Errorf("the watch ended with %v, want ErrTokenRevoked and the reason", err)
	}
}

func TestRevocationEndsHandlerThatIgnoresItsContext(t *testing.T) {
	c, s := oneNode(t)
	s.node.revoked = make(chan struct{})
	s.member.export = func(w io.Writer) error {
		close(s.node.revoked)
		for {
			if _, err := w.Write([]byte("more")); err != nil {
				return err
			}
		}
	}
	client, _ := readerOf(t, c, s, noon.AddDate(100, 0, 0))
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := client.Export(ctx, io.Discard); !errors.Is(err, cluster.ErrTokenRevoked) {
		t.Errorf("the export ended with %v, want ErrTokenRevoked", err)
	}
}

func TestReadTokenCannotRevoke(t *testing.T) {
	c, s := oneNode(t)
	client, token := readerOf(t, c, s, noon.AddDate(100, 0, 0))
	if _, err := client.RevokeToken(t.Context(), token.ID); !errors.Is(err, ErrForbidden) {
		t.Errorf("got %v, want ErrForbidden", err)
	}
}

func TestPeerRevokesInItsOwnName(t *testing.T) {
	c, s := oneNode(t)
	peers, _ := c.peers(t, c.node(t, "node-2"), s)
	if got, err := peers.RevokeToken(t.Context(), "node-1", "uid:0@node-2", "ci"); err != nil || got.Name != "node-2" {
		t.Errorf("got %+v, %v, want the caller node-2", got, err)
	}
	if _, err := peers.RevokeToken(t.Context(), "node-1", "uid:0@node-3", "ci"); !errors.Is(err, ErrForbidden) {
		t.Errorf("in the name of another node: got %v, want ErrForbidden", err)
	}
}
