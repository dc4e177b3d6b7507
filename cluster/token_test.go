package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// putNamedToken returns a command that issues a token owned by alice through node-2.
func putNamedToken(number int, kind TokenKind, name string) *PutToken {
	k := Token{ID: fmt.Sprintf("%016x", number), Kind: kind, Hash: [32]byte{1}, ExpiresAt: start.Add(24 * time.Hour), Name: name, Owner: "alice", Node: "node-2"}
	if kind == TokenJoin {
		k.Checkpoint = []byte("checkpoint")
	}
	return &PutToken{Token: k}
}

func revokeCommand(put *PutToken) *RevokeToken {
	return &RevokeToken{ID: put.Token.ID, Reason: "requested by uid:0@node-1"}
}

func wantRefusal(r *rig, c Command, want error) {
	r.t.Helper()
	if err := r.apply(c).Err; !errors.Is(err, want) {
		r.t.Errorf("%s: got %v, want %v", c.Kind(), err, want)
	}
}

func TestUnnamedTokenCanBeRevoked(t *testing.T) {
	r := initialized(t)
	old := &PutToken{Token: joinToken(goodToken, start.Add(time.Hour))}
	r.must(old)
	r.must(revokeCommand(old))
	wantRefusal(r, newcomer(nil), ErrTokenRevoked)
}

func TestTokenNames(t *testing.T) {
	r := initialized(t)
	first, second := putNamedToken(1, TokenRead, "ci"), putNamedToken(2, TokenRead, "ci")
	r.must(first)
	wantRefusal(r, second, ErrExists)
	for _, name := range []string{"two words", "-flag", goodToken, strings.Repeat("x", maxName+1)} {
		wantRefusal(r, putNamedToken(3, TokenRead, name), ErrInvalid)
	}
	r.must(revokeCommand(first))
	r.must(second)
	for query, want := range map[string]string{"ci": second.Token.ID, first.Token.ID: first.Token.ID} {
		if k := r.state.Read().FindToken(query); k == nil || k.ID != want {
			t.Errorf("FindToken(%s) = %+v, want token %s", query, k, want)
		}
	}
}

func TestTokenLimit(t *testing.T) {
	r := initialized(t)
	for i := range MaxTokensPerNode {
		r.must(putNamedToken(i, TokenRead, ""))
	}
	extra := putNamedToken(1<<20, TokenRead, "")
	wantRefusal(r, extra, ErrConflict)
	extra.Token.Node = "node-1"
	r.must(extra)

	// Revoking makes room, and revoked tokens do not pile up.
	for i := range 2 * MaxTokensPerNode {
		r.must(revokeCommand(putNamedToken(i, TokenRead, "")))
		r.must(putNamedToken(MaxTokensPerNode+i, TokenRead, ""))
	}
	if got, want := len(r.state.Read().Tokens()), 2*MaxTokensPerNode+1; got != want {
		t.Errorf("the state holds %d tokens, want %d", got, want)
	}
}

func TestRemovingNodeRevokesItsJoinTokens(t *testing.T) {
	r := initialized(t)
	join, read := putNamedToken(0xaa, TokenJoin, "new-node"), putNamedToken(2, TokenRead, "ci")
	r.must(join)
	r.must(read)
	r.must(&RemoveNode{Name: "node-2"})
	wantRefusal(r, newcomer(nil), ErrTokenRevoked)
	wantRefusal(r, putNamedToken(3, TokenJoin, ""), ErrConflict)
	r.must(&UpdateNode{Node: testNode("node-2")}) // another machine with the same name
	wantRefusal(r, newcomer(nil), ErrTokenRevoked)
}

func TestUsedTokenCannotBeRevoked(t *testing.T) {
	r := initialized(t)
	join := putNamedToken(0xaa, TokenJoin, "")
	r.must(join)
	r.must(newcomer(nil))
	wantRefusal(r, revokeCommand(join), ErrConflict)
}
