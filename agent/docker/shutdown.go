package docker

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/moby/moby/client"
)

// errEngineStopping ends an event stream when the engine shuts down.
var errEngineStopping = errors.New("the engine is shutting down")

// Stopping blocks until the engine shuts down or disappears, or until ctx ends.
//
// Docker 24 and later wait up to 5 s at shutdown for active requests, and an event stream is always
// active. They close idle connections first, however. Stopping holds an idle connection and waits
// for it to close, so that the caller can end its streams without delaying the shutdown.
func Stopping(ctx context.Context, api *client.Client) error {
	conn, err := api.Dialer()(ctx)
	if err != nil {
		return fmt.Errorf("connect to the engine: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// A connection counts as idle only after it has completed a request.
	ping, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://engine/_ping", http.NoBody)
	if err != nil {
		return fmt.Errorf("ping the engine: %w", err)
	}
	if err := ping.Write(conn); err != nil {
		return fmt.Errorf("ping the engine: %w", err)
	}
	reader := bufio.NewReader(conn)
	answer, err := http.ReadResponse(reader, ping)
	if err != nil {
		return fmt.Errorf("ping the engine: %w", err)
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, answer.Body); err != nil {
		return fmt.Errorf("ping the engine: %w", err)
	}
	_, _ = reader.ReadByte() // blocks until the connection closes; the engine sends no more data
	return nil
}

// cancelOnShutdown calls cancel when the engine shuts down.
func (e *Engine) cancelOnShutdown(ctx context.Context, cancel context.CancelCauseFunc) {
	if err := Stopping(ctx, e.api); err == nil {
		cancel(errEngineStopping)
	}
}
