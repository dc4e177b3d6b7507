package desired

import (
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

const replaceUnhealthyField = "x-jaco-replace-unhealthy"

// DefaultUnhealthyTimeout is how long a replica may stay unhealthy if the compose file gives no duration.
const DefaultUnhealthyTimeout = 30 * time.Second

// ReplaceUnhealthy is the value of x-jaco-replace-unhealthy.
type ReplaceUnhealthy struct {
	Enabled bool
	Timeout time.Duration // how long a replica may stay unhealthy
}

// text formats the setting for a plan. The receiver may be nil.
func (r *ReplaceUnhealthy) text() string {
	switch {
	case r == nil:
		return ""
	case r.Enabled:
		return r.Timeout.String()
	}
	return "false"
}

// UnhealthyTimeout returns how long a replica that was healthy may stay unhealthy before it can be replaced.
func (s *Service) UnhealthyTimeout() time.Duration {
	if s.ReplaceUnhealthy == nil {
		return DefaultUnhealthyTimeout
	}
	return s.ReplaceUnhealthy.Timeout
}

// WritesData reports whether the container can write to a volume, or to a host path that may hold data. It does
// not know the volumes that only the image declares.
func (c *Container) WritesData() bool {
	return slices.ContainsFunc(c.Mounts, func(m Mount) bool {
		return !m.ReadOnly && (m.Kind == VolumeMount || m.Kind == BindMount && new(Cluster).MayHoldData(m.Source))
	})
}

// readReplaceUnhealthy reads x-jaco-replace-unhealthy. It returns nil if the service does not set it.
func readReplaceUnhealthy(b *builder, svc types.ServiceConfig) *ReplaceUnhealthy {
	value, given := svc.Extensions[replaceUnhealthyField]
	if !given {
		return nil
	}
	switch value {
	case true, "true":
		return &ReplaceUnhealthy{Enabled: true, Timeout: DefaultUnhealthyTimeout}
	case false, "false":
		return &ReplaceUnhealthy{Timeout: DefaultUnhealthyTimeout}
	}
	var timeout types.Duration
	if checkDuration(value) != nil || timeout.DecodeMapstructure(value) != nil || timeout == 0 {
		b.failf([]string{"services", svc.Name, replaceUnhealthyField}, "must be true, false or a positive duration, like 2m")
	}
	return &ReplaceUnhealthy{Enabled: true, Timeout: time.Duration(timeout)}
}
