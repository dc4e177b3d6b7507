package wireguard

import (
	"context"
	"log/slog"
	"time"
)

// RoundInterval is the time between rounds of probes.
const RoundInterval = 30 * time.Second

// Rounds runs rounds of probes, regularly and on request.
type Rounds struct {
	// Round runs one round. Outside of tests it is Prober.Round.
	Round func(ctx context.Context, targets []Target, mtu int) ([]Finding, error)
	// Targets returns the peers to probe and the packet size. If mtu is 0, the round is skipped.
	Targets func() (targets []Target, mtu int)
	// Found receives the results of a round and the MTU that was probed.
	Found func(findings []Finding, mtu int)
	// Logger receives the errors of failed rounds.
	Logger *slog.Logger

	ask chan struct{}
}

// NewRounds returns a copy of r that is ready to use.
func NewRounds(r Rounds) *Rounds {
	r.ask = make(chan struct{}, 1)
	if r.Logger == nil {
		r.Logger = slog.New(slog.DiscardHandler)
	}
	return &r
}

// Ask requests a round soon, for example after the peers have changed. It does not block.
func (r *Rounds) Ask() {
	select {
	case r.ask <- struct{}{}:
	default:
	}
}

// Run runs a round immediately, then every RoundInterval and after every Ask, until ctx is done.
// Rounds do not overlap.
func (r *Rounds) Run(ctx context.Context) error {
	tick := time.NewTicker(RoundInterval)
	defer tick.Stop()
	for {
		if targets, mtu := r.Targets(); mtu > 0 && len(targets) > 0 {
			findings, err := r.Round(ctx, targets, mtu)
			switch {
			case ctx.Err() != nil:
				return nil
			case err != nil:
				r.Logger.Warn("the mesh's peers could not be probed", "error", err)
			default:
				r.Found(findings, mtu)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-r.ask:
		}
	}
}
