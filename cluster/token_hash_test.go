package cluster

import (
	"testing"
)

func TestTokenWithCheckpointHash(t *testing.T) {
	r := initialized(t)
	hashed := func(kind TokenKind, checkpoint []byte) *PutToken {
		put := putNamedToken(1, kind, "")
		put.Token.Checkpoint, put.Token.CheckpointHash = checkpoint, [32]byte{7}
		return put
	}
	join := hashed(TokenJoin, nil)
	wantRefusal(r, hashed(TokenJoin, []byte("checkpoint")), ErrInvalid)
	wantRefusal(r, hashed(TokenRead, nil), ErrInvalid)
	r.must(join)
	if k, _ := r.state.Read().Token(join.Token.ID); k.CheckpointHash != join.Token.CheckpointHash {
		t.Errorf("stored %+v", k)
	}
}
