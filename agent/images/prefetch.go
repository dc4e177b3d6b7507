package images

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// A registry may count each request for an image that it does not have against a rate limit. The delay between such
// requests is therefore the time since the first, divided by unknownImageDivisor, up to maxUnknownImageBackoff. An
// image that is pushed a few minutes after its commit is still found soon.
const (
	unknownImageDivisor    = 4
	maxUnknownImageBackoff = time.Hour
)

// Prefetch retries a pull until it succeeds or ctx is done, and passes each result to report.
// Cancelling ctx does not abort a pull in progress, because the new replica may be waiting for the
// image. Only the loop's context, the parameter run, aborts the pull.
func (m *Manager) Prefetch(ctx, run context.Context, key Key, report func(error)) {
	for began := time.Now(); ; {
		_, err := m.puller.imageForUpdate(ctx, run, key)
		if ctx.Err() != nil {
			return
		}
		report(err)
		if err == nil {
			return
		}
		delay := m.puller.cfg.BackoffMax
		if later, ok := errors.AsType[*retry.AfterError](err); ok {
			delay = time.Until(later.At)
		} else if errors.Is(err, engine.ErrUnavailable) {
			delay = m.puller.cfg.BackoffMin
		} else if _, unknown := errors.AsType[*unknownImageError](err); unknown {
			delay = max(delay, min(time.Since(began)/unknownImageDivisor, maxUnknownImageBackoff))
		}
		if !wait.Sleep(ctx, delay) {
			return
		}
	}
}

// IsUnknown reports whether an error shows that the registry does not have an image or refuses the login, even after
// the attempts that allow for a recent push.
func IsUnknown(err error) bool {
	_, final := errors.AsType[*retry.FinalError](err)
	_, unknown := errors.AsType[*unknownImageError](err)
	_, refused := errors.AsType[*refusedError](err)
	return final && unknown || refused
}
