package notify

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

const (
	heartbeatInterval = time.Minute
	// heartbeatRetryDelay replaces heartbeatInterval after a failure, so that one lost request raises no alarm.
	heartbeatRetryDelay = 10 * time.Second
)

// heartbeat requests the URL of a channel of the type desired.HeartbeatChannel. The receiver raises an alarm if the
// requests stop. Nothing is written to the raft log (guarantee G8).
type heartbeat struct {
	channel desired.Channel
	client  *client
	logger  *slog.Logger
	stop    context.CancelFunc
}

// run requests the URL until ctx is done. It logs only the first of several failures.
func (h *heartbeat) run(ctx context.Context) {
	wasFailing := false
	for {
		next := time.Now().Add(heartbeatInterval)
		err := h.send(ctx)
		if err != nil {
			next = time.Now().Add(heartbeatRetryDelay)
		}
		if err != nil && !wasFailing && ctx.Err() == nil {
			h.logger.Warn("cannot send a heartbeat; will retry", "channel", h.channel.Name, "error", err)
		}
		wasFailing = err != nil
		if !wait.Sleep(ctx, time.Until(next)) {
			return
		}
	}
}

func (h *heartbeat) send(ctx context.Context) error {
	r, err := h.client.channelRequest(ctx, &h.channel)
	if err != nil {
		return err
	}
	return h.client.do(ctx, http.MethodGet, r)
}
