package rpc

import (
	"context"
	"crypto/sha256"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestHelloChecksConnectivityAndClock checks that the member connects back to the joining node, and
// that Hello reports the difference between their clocks.
func TestHelloChecksConnectivityAndClock(t *testing.T) {
	c := newFakeCluster(t, "0123456789abcdef")
	one := c.node(t, "node-1")
	door := c.serve(t, one, rig.LoopbackAddress(t))
	checkpoint := []byte("checkpoint")
	token := c.token(t, cluster.TokenJoin, sha256.Sum256(checkpoint))
	var now time.Time
	door.node.hello = func(context.Context, string) (*HelloResult, error) {
		return &HelloResult{ClusterID: c.id, Authority: c.authority.CertificatePEM(), Checkpoint: checkpoint, Branch: "main", Now: now}, nil
	}
	greet := func() Way {
		t.Helper()
		client := NewJoinClient(door.address(), c.clock)
		hello, err := client.Hello(t.Context(), token)
		if err != nil {
			t.Fatal(err)
		}
		return hello.Way
	}
	for _, behind := range []time.Duration{7 * time.Minute, -time.Hour} {
		now = c.clock().Add(behind)
		if way, want := greet(), (Way{Behind: behind, Seen: "127.0.0.1"}); way != want {
			t.Errorf("got %+v, want %+v", way, want)
		}
	}
}
