package bridge

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"
)

func newTest(t *testing.T, socket string) *Bridges {
	t.Helper()
	b, err := New(Options{Host: "unix://" + socket, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

// watching runs Watch until stop is called.
func watching(t *testing.T, b *Bridges) (changed <-chan struct{}, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	calls := make(chan struct{}, 16)
	ended := make(chan error, 1)
	go func() { ended <- b.Watch(ctx, func() { calls <- struct{}{} }) }()
	return calls, func() {
		t.Helper()
		cancel()
		select {
		case err := <-ended:
			if err != nil {
				t.Errorf("Watch ended with %v", err)
			}
		case <-time.After(10 * time.Second):
			t.Fatal("Watch does not end with its context")
		}
	}
}

// TestEngineAway checks that Set and CleanUp fail while the engine is unreachable, and that Watch
// waits for it.
func TestEngineAway(t *testing.T) {
	b := newTest(t, filepath.Join(t.TempDir(), "none.sock"))
	if _, err := b.Set(t.Context(), Config{Cluster: "c0ffee", Mesh: "jaco0", MTU: 1420}); err == nil || !strings.Contains(err.Error(), "the Docker Engine does not respond") {
		t.Errorf("Set: %v", err)
	}
	if err := b.CleanUp(t.Context(), "c0ffee"); err == nil {
		t.Error("CleanUp succeeded although the engine is unreachable")
	}
	if err := b.CleanUp(t.Context(), ""); err == nil {
		t.Error("CleanUp succeeded without a cluster ID")
	}
	changed, stop := watching(t, b)
	select {
	case <-changed:
		t.Error("Watch reported a change")
	case <-time.After(300 * time.Millisecond):
	}
	stop()
}

// engine starts a fake engine that serves only an empty event stream.
func engine(t *testing.T, socket string) *http.Server {
	t.Helper()
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		w.WriteHeader(http.StatusOK)
		if strings.HasSuffix(r.URL.Path, "/events") {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return server
}

// TestWatchRules checks that a change of the host firewall is reported even while the engine is
// unreachable.
func TestWatchRules(t *testing.T) {
	flushed := make(chan struct{})
	b, err := New(Options{
		Host: "unix://" + filepath.Join(t.TempDir(), "none.sock"),
		WatchRules: func(ctx context.Context, chains []string, changed func()) error {
			if want := []string{"INPUT", "FORWARD", "DOCKER-USER"}; !slices.Equal(chains, want) {
				t.Errorf("watches %q, want %q", chains, want)
			}
			<-flushed
			changed()
			<-ctx.Done()
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	changed, stop := watching(t, b)
	defer stop()
	select {
	case <-changed:
		t.Error("changed is called before anything happened")
	default:
	}
	close(flushed)
	<-changed
}

// TestWatchReconnects checks that Watch calls changed each time the engine becomes reachable.
func TestWatchReconnects(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "docker.sock")
	b := newTest(t, socket)
	changed, stop := watching(t, b)
	defer stop()
	for range 2 {
		server := engine(t, socket)
		select {
		case <-changed:
		case <-time.After(10 * time.Second):
			t.Fatal("Watch did not report that the engine is reachable")
		}
		if err := server.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestNeedsSet(t *testing.T) {
	b := newTest(t, "/none")
	event := func(action events.Action, id string) events.Message {
		return events.Message{Action: action, Actor: events.Actor{ID: id}}
	}
	b.last = appliedState{ids: map[string]string{"a": "1"}}
	for _, c := range []struct {
		name      string
		unsettled bool
		message   events.Message
		want      bool
	}{
		{"the end of ours", false, event(events.ActionDestroy, "1"), true},
		{"the end of another's", false, event(events.ActionDestroy, "2"), false},
		{"the end of another's that is in the way", true, event(events.ActionDestroy, "2"), true},
		{"a container leaves", false, event(events.ActionDisconnect, "1"), false},
		{"a container leaves what is to go", true, event(events.ActionDisconnect, "1"), true},
	} {
		b.last.unsettled = c.unsettled
		if got := b.needsSet(c.message); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
