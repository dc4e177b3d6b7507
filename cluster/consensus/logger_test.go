package consensus

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestLogger(t *testing.T) {
	var out bytes.Buffer
	l := newLogger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{
		Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	})))
	l.Trace("one")
	l.Debug("two", "key", 1)
	l.Info("three", "servers", hclog.Fmt("%d of %d", 2, 3))
	l.Warn("four", "odd")
	l.Named("transport").Error("five", 6, "number as key")
	l.With("peer", "node-2").Named("a").Named("b").Log(hclog.Warn, "six")
	l.Log(hclog.Off, "never")
	l.Log(hclog.NoLevel, "seven")
	l.Warn("failed to get previous log", "error", raft.ErrLogNotFound)
	l.Warn("failed to get previous log", "error", syscall.EIO)
	l.Error("failed to accept connection", "error", net.ErrClosed)
	l.Error("failed to decode incoming command", "error", &net.OpError{Op: "read", Err: net.ErrClosed})
	l.Error("failed to accept connection", "error", syscall.EMFILE)
	l.Warn("heartbeat timeout reached, starting election", "last-leader-id", raft.ServerID(""))
	l.Warn("heartbeat timeout reached, starting election", "last-leader-id", raft.ServerID("node-2"))
	want := `level=DEBUG msg=one
level=DEBUG msg=two key=1
level=INFO msg=three servers="2 of 3"
level=WARN msg=four extra=odd
level=ERROR msg=five component=transport 6="number as key"
level=WARN msg=six peer=node-2 component=a.b
level=DEBUG msg=seven
level=DEBUG msg="failed to get previous log" error="log not found"
level=WARN msg="failed to get previous log" error="input/output error"
level=DEBUG msg="failed to accept connection" error="use of closed network connection"
level=DEBUG msg="failed to decode incoming command" error="read: use of closed network connection"
level=ERROR msg="failed to accept connection" error="too many open files"
level=INFO msg="heartbeat timeout reached, starting election" last-leader-id=""
level=WARN msg="heartbeat timeout reached, starting election" last-leader-id=node-2
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}

// TestLoggerRepeats checks that raft's errors about a node that is down are logged once a minute.
func TestLoggerRepeats(t *testing.T) {
	var out bytes.Buffer
	l := newLogger(slog.New(slog.NewTextHandler(&out, nil)))
	now := time.Now()
	l.recent.now = func() time.Time { return now }
	transport := l.Named("transport")
	for range 150 { // seconds
		l.Error("failed to heartbeat to", "peer", "node-2", "error", "refused")
		transport.Error("failed to heartbeat to", "peer", "node-3", "error", "refused")
		now = now.Add(time.Second)
	}
	if got := strings.Count(out.String(), "peer=node-2"); got != 3 {
		t.Errorf("logged %d errors for node-2 in 150 s, want 3", got)
	}
	if got := strings.Count(out.String(), "peer=node-3 error=refused repeats=59"); got != 2 {
		t.Errorf("logged the repeat count for node-3 %d times, want 2:\n%s", got, out.String())
	}
	for i := range 3 * maxRepeats {
		l.Warn("odd", "from", i)
	}
	if got := len(l.recent.known); got > maxRepeats {
		t.Errorf("%d messages are tracked", got)
	}
}
