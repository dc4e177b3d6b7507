package consensus

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"github.com/hashicorp/raft"
)

// TestFailedHeartbeatRepeatsAppend checks that a failed heartbeat makes only that follower's
// pipeline repeat its last append.
func TestFailedHeartbeatRepeatsAppend(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	// Every follower accepts a connection and closes it immediately.
	stream := Stream{Listener: listener, Dial: func(context.Context, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		return ours, theirs.Close()
	}}
	cfg := testConfig(t, t.TempDir(), "node-1", listener.Addr().String())
	cfg.Logger = slog.New(slog.DiscardHandler)
	c, err := New(cfg, newMemory(), stream)
	if err != nil {
		t.Fatal(err)
	}
	g := newGate(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: newStreamLayer(t.Context(), stream, cfg.Address), Logger: newLogger(cfg.Logger),
	}), &guard{}, c)
	defer g.Close()
	open := map[raft.ServerID]*gatedPipeline{}
	for _, follower := range []raft.ServerID{"node-2", "node-3"} {
		p, err := g.AppendEntriesPipeline(follower, raft.ServerAddress(follower))
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		open[follower] = p.(*gatedPipeline)
	}
	eventually(t, "both pipelines run", func() bool {
		g.pipelines.mu.Lock()
		defer g.pipelines.mu.Unlock()
		return len(g.pipelines.open) == len(open)
	})
	if err := g.AppendEntries("node-2", "node-2", &raft.AppendEntriesRequest{Term: 1}, &raft.AppendEntriesResponse{}); err == nil {
		t.Fatal("a heartbeat to a follower that hung up did not fail")
	}
	for follower, p := range open {
		if got, want := p.rpcFailed.Load(), follower == "node-2"; got != want {
			t.Errorf("%s: rpcFailed is %v", follower, got)
		}
	}
}
