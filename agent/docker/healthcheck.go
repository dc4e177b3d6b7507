package docker

import (
	"cmp"
	"context"
	"time"

	"github.com/moby/moby/api/types/container"
)

// tuneHealthcheck applies checkEarly to a request that has its own healthcheck.
func (e *Engine) tuneHealthcheck(ctx context.Context, config *container.Config) error {
	check := config.Healthcheck
	if check == nil || len(check.Test) > 0 && check.Test[0] == "NONE" {
		return nil
	}
	res, err := e.api().ImageInspect(ctx, config.Image)
	if err != nil {
		return translate(err)
	}
	var image container.HealthConfig
	if res.Config != nil && res.Config.Healthcheck != nil {
		image = *res.Config.Healthcheck
	}
	checkEarly(check, &image)
	return nil
}

// maxStartInterval is the engine's default healthcheck interval during the start period.
const maxStartInterval = 5 * time.Second

// checkEarly makes the engine check a starting container more often. The parameter image is the
// image's healthcheck, whose values apply where check has none.
//
// Docker 25 and later can check more often, but only during a start period. checkEarly therefore
// sets a start period of at least one interval. That does not delay the detection of failures,
// because the engine would not run its first check before one interval anyway. Older engines ignore
// StartInterval.
func checkEarly(check, image *container.HealthConfig) {
	interval := cmp.Or(check.Interval, image.Interval, defaultInterval)
	check.StartPeriod = max(cmp.Or(check.StartPeriod, image.StartPeriod), interval)
	check.StartInterval = cmp.Or(image.StartInterval, min(max(interval/4, time.Millisecond), maxStartInterval))
}
