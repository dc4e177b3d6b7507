package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestResolveRetries checks that a wait for shop@staging does not end at its first failed call.
func TestResolveRetries(t *testing.T) {
	token, err := rpc.NewToken(rand.Reader, cluster.TokenRead, [32]byte{1}, [32]byte{0xc4})
	check(t, err)
	client, err := rpc.DialServer("https://"+rig.LoopbackAddress(t), token, time.Now)
	check(t, err)
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := Reconnector{Notes: cancelingWriter(cancel), ViaIngress: true}
	if _, err := r.ResolveDeployment(ctx, client, "shop@staging", time.Hour); !errors.Is(err, rpc.ErrUnreachable) || ctx.Err() == nil {
		t.Errorf("error %v, want ErrUnreachable after a note about the retry", err)
	}
}

// cancelingWriter cancels a context at the first write.
type cancelingWriter context.CancelFunc

func (w cancelingWriter) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

func TestReconnector(t *testing.T) {
	down, other := fmt.Errorf("node: %w", rpc.ErrUnreachable), errors.New("bad certificate")
	for _, test := range []struct {
		viaIngress, answered bool
		err                  error
		want                 bool
	}{
		{false, false, down, false},
		{true, false, down, true},
		{true, false, other, false},
		{false, true, other, true},
		{true, true, cluster.ErrTokenRevoked, false},
		{true, true, rpc.ErrForbidden, false},
	} {
		var notes strings.Builder
		r := Reconnector{Notes: &notes, ViaIngress: test.viaIngress, answered: test.answered}
		first, second := r.ShouldRetry(t.Context(), test.err), r.ShouldRetry(t.Context(), test.err)
		if once := strings.Count(notes.String(), "Retrying") == 1; first != test.want || second != test.want || once != test.want {
			t.Errorf("%+v: retries %t and %t, notes %q", test, first, second, notes.String())
		}
	}
}

// TestWaitSurvivesChangeOfLeader covers a first request that the old leader cancels.
func TestWaitSurvivesChangeOfLeader(t *testing.T) {
	var notes strings.Builder
	retry := &Reconnector{Notes: &notes}
	ctx, cancel := context.WithCancel(t.Context())
	if !retry.ShouldRetry(ctx, context.Canceled) || !strings.Contains(notes.String(), "change of leader") {
		t.Errorf("the wait ends, or does not say why it retries: %q", notes.String())
	}
	if cancel(); retry.ShouldRetry(ctx, context.Canceled) {
		t.Error("the wait continues after an interrupt")
	}
}
