package desired

import (
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// Order selects whether a new replica starts before the old replica stops.
type Order string

// The orders of a rolling update.
const (
	StartFirst Order = "start-first"
	StopFirst  Order = "stop-first"
)

// GoingBack returns the service with rollback_config in place of update_config, for use while a
// deployment rolls back to this spec.
func (s *Service) GoingBack() *Service {
	if s.Rollback == nil {
		return s
	}
	back := *s
	back.Update = *s.Rollback
	return &back
}

// Update is deploy.update_config with the defaults filled in: start-first, one replica at a time,
// no delay, a monitor period of 5 s, a failure ratio of 0, and rollback on failure. The default
// order is stop-first for a service with a fixed host port, a named volume or a writable bind
// mount. See also Service.StopsFirst and Service.IsExclusive.
type Update struct {
	Order           Order
	OrderGiven      bool `json:",omitempty"` // the file sets order explicitly
	Parallelism     int  // 0 means all at once
	Delay           time.Duration
	Monitor         time.Duration
	MonitorGiven    bool `json:",omitempty"` // the file sets monitor, so it applies even with a healthcheck
	MaxFailureRatio float64
	FailureAction   FailureAction
}

// FailureAction selects how a rollout reacts when new replicas fail.
type FailureAction string

// The failure actions of a rollout.
const (
	Rollback FailureAction = "rollback"
	Pause    FailureAction = "pause"
	Continue FailureAction = "continue"
)

// applyUpdateConfig sets s.Update and s.Rollback from deploy.update_config and
// deploy.rollback_config.
func (b *builder) applyUpdateConfig(s *Service, svc types.ServiceConfig) {
	var forth, back *types.UpdateConfig
	if svc.Deploy != nil {
		forth, back = svc.Deploy.UpdateConfig, svc.Deploy.RollbackConfig
	}
	at := []string{"services", svc.Name, "deploy"}
	s.Update = b.update(s, append(at, "update_config"), forth)
	if back == nil {
		return
	}
	at = append(at, "rollback_config")
	u := b.update(s, at, back)
	if u.FailureAction == Rollback {
		u.FailureAction = Pause
		if back.FailureAction != "" {
			b.notef(append(at, "failure_action"), "treated as pause, because a rollback cannot be rolled back")
		}
	}
	s.Rollback = &u
}

func (b *builder) update(s *Service, at []string, config *types.UpdateConfig) Update {
	u := Update{Order: StartFirst, Parallelism: 1, Monitor: defaultMonitor, FailureAction: Rollback}
	if s.Container.hasFixedPort() || s.Container.hasPersistentData() {
		u.Order = StopFirst
	}
	if config == nil {
		return u
	}
	if config.Order != "" {
		u.Order, u.OrderGiven = Order(config.Order), true
		if u.Order == StartFirst && s.Container.hasFixedPort() {
			u.Order = StopFirst
			b.notef(append(at, "order"), "treated as stop-first, because the old replica holds the host port until it stops")
		}
	}
	if config.Parallelism != nil {
		if *config.Parallelism > MaxReplicas {
			b.failf(append(at, "parallelism"), "must be a whole number from 0 to %d", MaxReplicas)
		} else {
			u.Parallelism = int(*config.Parallelism)
		}
	}
	u.Delay = time.Duration(config.Delay)
	if b.has(append(at, "monitor")) {
		u.Monitor, u.MonitorGiven = time.Duration(config.Monitor), true
	}
	u.MaxFailureRatio = widenFloat(config.MaxFailureRatio)
	if u.MaxFailureRatio < 0 || u.MaxFailureRatio > 1 {
		b.failf(append(at, "max_failure_ratio"), "must be from 0 to 1")
	}
	switch action := FailureAction(config.FailureAction); action {
	case "":
	case Rollback, Pause, Continue:
		u.FailureAction = action
	default:
		b.failf(append(at, "failure_action"), "%s is not one of rollback, pause, continue", quoted(config.FailureAction))
	}
	return u
}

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
