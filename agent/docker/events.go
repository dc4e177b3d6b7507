package docker

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
)

// Events implements engine.Engine. The engine filters the events by action, which drops the three
// exec events of every healthcheck. Filtering by cluster label is done here instead of in the
// engine, because network events have no labels.
func (e *Engine) Events(ctx context.Context) (<-chan engine.Event, <-chan error) {
	filters := client.Filters{}.
		Add("type", string(events.ContainerEventType), string(events.NetworkEventType), string(events.VolumeEventType)).
		Add("event", string(events.ActionCreate), string(events.ActionStart), string(events.ActionKill),
			string(events.ActionStop), string(events.ActionDie), string(events.ActionOOM),
			string(events.ActionPause), string(events.ActionUnPause), string(events.ActionRename),
			string(events.ActionUpdate), string(events.ActionHealthStatus), string(events.ActionDestroy),
			string(events.ActionConnect), string(events.ActionDisconnect), string(events.ActionUnmount),
			string(events.ActionPrune))
	ctx, cancel := context.WithCancelCause(ctx)
	res := e.api().Events(ctx, client.EventsListOptions{Filters: filters})
	out := make(chan engine.Event)
	failed := make(chan error, 1)
	// If the engine rejected the request, the error is already available. Report it before
	// returning, so that the caller does not assume it is subscribed.
	select {
	case err := <-res.Err:
		cancel(nil)
		failed <- translate(cmp.Or(err, io.EOF)) // a closed error channel yields nil
		return out, failed
	default:
	}
	go e.cancelOnShutdown(ctx, cancel)
	go func() {
		defer cancel(nil)
		for {
			select {
			case err := <-res.Err:
				if errors.Is(context.Cause(ctx), errEngineStopping) {
					err = errEngineStopping
				}
				failed <- translate(cmp.Or(err, io.EOF))
				return
			case m := <-res.Messages:
				event, ok := e.convertEvent(m)
				if !ok {
					continue
				}
				select {
				case out <- event:
				case <-ctx.Done():
					failed <- context.Cause(ctx)
					return
				}
			}
		}
	}()
	return out, failed
}

// convertEvent converts an engine event and reports whether the agent needs it. Of other
// containers than the cluster's, only the start is reported.
func (e *Engine) convertEvent(m events.Message) (engine.Event, bool) {
	attr := m.Actor.Attributes
	out := engine.Event{Action: engine.EventAction(m.Action), Time: time.Unix(0, m.TimeNano)}
	if m.Action == events.ActionPrune { // Docker 20.10 sends no destroy events for pruned volumes
		return out, m.Type == events.VolumeEventType
	}
	if m.Type == events.NetworkEventType {
		out.Network, out.Container = attr["name"], attr["container"]
		return out, m.Action == events.ActionConnect || m.Action == events.ActionDisconnect
	}
	if m.Type == events.VolumeEventType {
		out.Volume = m.Actor.ID
		return out, m.Action == events.ActionCreate || m.Action == events.ActionUnmount || m.Action == events.ActionDestroy
	}
	labels := engine.TrustedLabels(attr["name"], "", attr)
	if labels[engine.LabelCluster] != e.cluster {
		out.Action = engine.ActionForeignStart
		return out, m.Action == events.ActionStart
	}
	if strings.HasPrefix(string(m.Action), string(events.ActionHealthStatus)) {
		out.Action = engine.ActionHealth
	}
	out.Container = m.Actor.ID
	out.Replica = labels[engine.LabelReplica]
	// Missing or malformed numbers become 0, which means unknown.
	out.Signal, _ = strconv.Atoi(attr["signal"])
	out.ExitCode, _ = strconv.Atoi(attr["exitCode"])
	return out, true
}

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
	if err := Stopping(ctx, e.api()); err == nil {
		cancel(errEngineStopping)
	}
}
