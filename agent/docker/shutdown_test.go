package docker

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"
)

// TestStopping checks that the event stream stays open while the engine runs, but does not delay a
// graceful shutdown that waits for all requests.
func TestStopping(t *testing.T) {
	path := filepath.Join(t.TempDir(), "engine.sock")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	streaming := make(chan struct{})
	mux := http.NewServeMux()
	mux.HandleFunc("/_ping", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Api-Version", "1.45") })
	mux.HandleFunc("/{version}/events", func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		close(streaming)
		<-r.Context().Done()
	})
	idle := make(chan struct{}, 8)
	server := &http.Server{Handler: mux, ConnState: func(_ net.Conn, state http.ConnState) {
		if state == http.StateIdle {
			idle <- struct{}{}
		}
	}}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	engine, err := New("unix://"+path, "c0ffee")
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	_, failed := engine.Events(t.Context())
	<-streaming
	// One of the connections is the client's own, from the version negotiation.
	for range 2 {
		<-idle
	}
	select {
	case err := <-failed:
		t.Fatalf("the stream ended while the engine served: %v", err)
	default:
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		t.Errorf("the engine had to wait: %v", err)
	}
	if err := <-failed; !errors.Is(err, errEngineStopping) {
		t.Errorf("the stream ended with %v", err)
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		t.Error(err)
	}
}
