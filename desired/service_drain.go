package desired

import (
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// DefaultDrain is how long a replica keeps serving before it is stopped, for clients that have
// cached its address. It is the TTL of its DNS record plus one second.
const DefaultDrain = 3 * time.Second

// MaxDrain bounds x-jaco-drain, because a stop-first rollout waits that long for each replica.
const MaxDrain = 10 * time.Minute

// DrainTime returns the longest time that a replica keeps serving existing clients before it is
// stopped. It returns DefaultDrain if s is nil.
func (s *Service) DrainTime() time.Duration {
	if s == nil || s.Drain == nil {
		return DefaultDrain
	}
	return *s.Drain
}

// drain reads x-jaco-drain.
func (b *builder) drain(svc types.ServiceConfig) *time.Duration {
	wish, ok := svc.Extensions["x-jaco-drain"]
	if !ok {
		return nil
	}
	var d types.Duration
	if err := d.DecodeMapstructure(wish); err != nil || wish == nil {
		b.failf([]string{"services", svc.Name, "x-jaco-drain"}, "must be a duration, like 15s")
	}
	drain := time.Duration(d)
	return &drain
}

// checkDrain is like checkDuration, with MaxDrain as the upper bound.
func checkDrain(v any) error {
	if err := checkDuration(v); err != nil {
		return err
	}
	var d types.Duration
	if err := d.DecodeMapstructure(v); err != nil || time.Duration(d) > MaxDrain {
		return errValue
	}
	return nil
}
