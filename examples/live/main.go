// Command live is a web page and its API, for watching a rollout. The page shows which replica
// responds, and keeps a WebSocket open to one of them.
//
//	live web         serve the page at /
//	live api         GET /hello  the replica's name and message, as JSON
//	             GET /ticks  the same over a WebSocket, once per second
//	live -probe URL  send one request; exit with 0 if the status is 200
//
// Both servers listen on PORT (default 8080) and serve GET /healthz.
package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

//go:embed index.html
var page []byte

// interval is the time between two WebSocket messages.
const interval = time.Second

// grace is how long requests in flight may take after SIGTERM. It must be less than
// stop_grace_period in compose.yaml.
const grace = 8 * time.Second

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "live:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 1 && args[0] == "web":
		return listen(ctx, web(), func() {})
	case len(args) == 1 && args[0] == "api":
		a := &api{stopping: ctx}
		return listen(ctx, a.handler(), a.sockets.Wait)
	case len(args) == 2 && args[0] == "-probe":
		return probe(ctx, args[1])
	}
	return errors.New("usage: live web | api | -probe URL")
}

// listen serves handler until ctx is done, shuts down gracefully, and then calls rest to wait for
// any remaining work.
func listen(ctx context.Context, handler http.Handler, rest func()) error {
	port := os.Getenv("PORT")
	if port == "" {
		port = "8080"
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", ":"+port)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	fmt.Println("live listens on", l.Addr())
	return serve(ctx, l, handler, rest)
}

func serve(ctx context.Context, l net.Listener, handler http.Handler, rest func()) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return fmt.Errorf("serve: %w", err)
	case <-ctx.Done():
	}
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
	defer cancel()
	err := server.Shutdown(limited)
	<-served //nolint:errcheck // always http.ErrServerClosed
	rest()
	if err != nil {
		return fmt.Errorf("stop: %w", err)
	}
	return nil
}

func web() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = w.Write(page) // the client may have disconnected
	})
	mux.HandleFunc("GET /healthz", healthy)
	return mux
}

func healthy(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintln(w, "ok") }

// api serves the API of one replica.
type api struct {
	stopping context.Context //nolint:containedctx // signals shutdown to WebSockets, which http.Server does not track
	sockets  sync.WaitGroup
}

func (a *api) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /hello", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(newMessage())
	})
	mux.HandleFunc("GET /ticks", a.ticks)
	mux.HandleFunc("GET /healthz", healthy)
	return mux
}

// message is the API's response.
type message struct {
	Message string    `json:"message"`
	Replica string    `json:"replica"` // the container's host name
	Time    time.Time `json:"time"`
}

func newMessage() message {
	host, _ := os.Hostname() // on error the page shows no name
	return message{Message: os.Getenv("MESSAGE"), Replica: host, Time: time.Now()}
}

// ticks sends a message over a WebSocket every second. On shutdown it sends a close frame, so that
// the client reconnects to another replica.
func (a *api) ticks(w http.ResponseWriter, r *http.Request) {
	a.sockets.Add(1)
	defer a.sockets.Done()
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return // Accept has written the error response
	}
	defer func() { _ = conn.CloseNow() }()
	left := conn.CloseRead(context.WithoutCancel(r.Context()))
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		if err := wsjson.Write(left, conn, newMessage()); err != nil {
			return
		}
		select {
		case <-left.Done():
			return
		case <-a.stopping.Done():
			_ = conn.Close(websocket.StatusGoingAway, "this replica stops")
			return
		case <-tick.C:
		}
	}
}

func probe(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New("probe: " + response.Status)
	}
	return nil
}
