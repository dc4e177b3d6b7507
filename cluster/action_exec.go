package cluster

import (
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// The one-off commands of a service run as the replicas of a separate service, which no compose
// file declares. Rollouts, routes and replica limits therefore ignore them.

// ExecSpec returns the spec for a one-off command of service s, which belongs to d. The result keeps
// the name, spec hash and command of s. It returns nil if s is nil.
//
// A volume has one writer (guarantee G9), so the command gets read-only access to the volumes that
// the replicas of s keep for themselves.
func ExecSpec(d *desired.Deployment, s *desired.Service) *desired.Service {
	if s == nil {
		return nil
	}
	e := *s
	e.Mode, e.Replicas, e.Job, e.OnDemand, e.Schedules, e.Timeout = desired.Replicated, 1, true, true, nil, 0
	e.Restart, e.Update, e.Rollback = desired.Restart{Condition: desired.RestartNone}, desired.Update{Order: desired.StopFirst}, nil
	e.DependsOn, e.Placement.MaxReplicasPerNode, e.HealthcheckDefaults = nil, 0, desired.HealthcheckDefaults{}
	c := &e.Container
	c.Ports, c.Labels, c.PostStart, c.PreStop, c.Healthcheck = nil, nil, nil, nil, &desired.Healthcheck{Disable: true}
	c.Networks = slices.Clone(c.Networks)
	for i := range c.Networks {
		c.Networks[i].Aliases = nil
	}
	serves := !s.Job && (s.Mode == desired.Global || s.Replicas > 0)
	c.Mounts = slices.Clone(c.Mounts)
	for i := range c.Mounts {
		switch m := &c.Mounts[i]; {
		case !serves:
		case m.Kind == desired.VolumeMount:
			m.ReadOnly = m.ReadOnly || !slices.ContainsFunc(d.Volumes, func(v desired.Volume) bool { return v.Name == m.Volume && v.Shared })
		case m.Kind == desired.BindMount:
			m.ReadOnly = m.ReadOnly || !startsFirst(s)
		}
	}
	return &e
}
