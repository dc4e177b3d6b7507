package rpc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// Checkpoint implements CheckpointServer.
func (f fakeJoinServer) Checkpoint(context.Context, string) (io.ReadCloser, error) {
	if f.checkpoint == nil {
		return nil, errUnset
	}
	return io.NopCloser(f.checkpoint()), nil
}

// StoredCheckpoint implements CheckpointServer.
func (f fakeJoinServer) StoredCheckpoint(ctx context.Context, id string) (io.ReadCloser, error) {
	return f.Checkpoint(ctx, id)
}

// endlessReader never reaches EOF.
type endlessReader struct{}

func (endlessReader) Read(p []byte) (int, error) { return len(p), nil }

// TestCheckpointDownload downloads checkpoints as a joining node and as a member.
func TestCheckpointDownload(t *testing.T) {
	c, s := oneNode(t)
	peers, _ := c.peers(t, c.node(t, "node-2"), s)
	compress := func(data []byte) []byte { return rig.Must[[]byte](t)(CompressCheckpoint(data)) }
	checkpoint := make([]byte, 3*checkpointChunk)
	rig.Must[int](t)(io.ReadFull(c.random, checkpoint))
	good := compress(checkpoint)
	token := c.token(t, cluster.TokenJoin, sha256.Sum256(checkpoint))
	s.node.hello = func(context.Context, string) (*HelloResult, error) {
		return &HelloResult{Authority: c.authority.CertificatePEM()}, nil
	}
	for name, test := range map[string]struct {
		data []byte // nil for an endless stream
		want string
	}{
		"intact":           {good, ""},
		"another":          {compress([]byte("other")), "does not match"},
		"truncated":        {good[:len(good)-1], "unexpected EOF"},
		"empty":            {[]byte{}, "EOF"},
		"not compressed":   {checkpoint, "invalid header"},
		"expands too much": {bytes.Repeat(compress(make([]byte, 1<<20)), cluster.MaxCheckpointBytes>>20+1), "larger than 128 MiB"},
		"endless":          {nil, "larger than 128 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && strings.HasPrefix(test.want, "larger") {
				t.Skip("on purpose: -short skips transfers of 128 MiB")
			}
			s.node.checkpoint = func() io.Reader {
				if test.data == nil {
					return endlessReader{}
				}
				return bytes.NewReader(test.data)
			}
			hello, joinErr := NewJoinClient(s.address(), c.clock).Hello(t.Context(), token)
			copied, peerErr := peers.Checkpoint(t.Context(), "node-1", token.ID, token.Checkpoint)
			if test.want == "" {
				if err := errors.Join(joinErr, peerErr); err != nil || !bytes.Equal(hello.Checkpoint, checkpoint) || !bytes.Equal(copied, good) {
					t.Errorf("the checkpoint did not arrive: %v", err)
				}
				return
			}
			for _, err := range []error{joinErr, peerErr} {
				if !errors.Is(err, ErrBadCheckpoint) || !strings.Contains(err.Error(), test.want) {
					t.Errorf("got %v, want %q", err, test.want)
				}
			}
			if !errors.Is(joinErr, ErrCheckpoint) {
				t.Errorf("got %v, want ErrCheckpoint", joinErr)
			}
		})
	}
}

func FuzzDecompressCheckpoint(f *testing.F) {
	checkpoint := []byte(`{"version":1}`)
	f.Add(rig.Must[[]byte](f)(CompressCheckpoint(checkpoint)))
	f.Add(checkpoint)
	f.Fuzz(func(t *testing.T, data []byte) {
		var out bytes.Buffer
		if DecompressCheckpoint(&out, bytes.NewReader(data), sha256.Sum256(checkpoint)) == nil && !bytes.Equal(out.Bytes(), checkpoint) {
			t.Errorf("accepted %q", out.Bytes())
		}
	})
}
