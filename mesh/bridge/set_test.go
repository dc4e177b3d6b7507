package bridge

import (
	"fmt"
	"net"
	"net/http"
	"path"
	"path/filepath"
	"sync/atomic"
	"testing"
)

// TestVersionIsAskedOnce checks that the engine's version is requested once per event stream.
// Without a stream it is requested every time, because the engine may have been replaced.
func TestVersionIsAskedOnce(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "docker.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		switch path.Base(r.URL.Path) {
		case "version":
			fmt.Fprintf(w, `{"Version": "%d.0.0"}`, asked.Add(1))
		case "networks":
			fmt.Fprint(w, "[]")
		}
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })

	b := newTest(t, socket)
	b.programs, b.zones = func() []string { return nil }, &fakeZones{err: errNoZones}
	for i, step := range []struct {
		stream uint64
		want   int // sequence number of the version response in use
	}{{0, 1}, {0, 2}, {1, 3}, {1, 3}, {1, 3}, {2, 4}, {2, 4}, {0, 5}} {
		b.listening.Store(step.stream)
		// A different MTU each time forces Set to query the engine.
		if _, err := b.Set(t.Context(), Config{Cluster: "c0ffee", Mesh: "jaco0", MTU: 1400 + i}); err != nil {
			t.Fatal(err)
		}
		if got := b.last.version.major; got != step.want {
			t.Errorf("Set %d in stream %d uses version response %d, want %d", i+1, step.stream, got, step.want)
		}
	}
}
