package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A service with restart: "no" or on-failure that is not declared as a job can be a server or a
// one-shot service. Waiting for a server to finish would block its updates forever. Such a service
// therefore counts as a one-shot service only after it has completed a run, which its record stores
// in cluster.Service.Completes.

// isOneShot reports whether a spec of s runs to completion once per version. The spec must be from
// the deployment d, or nil. A commit that sets restart: always declares the service a server, which
// also applies to its running replicas.
func (s *service) isOneShot(d *desired.Deployment, spec *desired.Service) bool {
	server := s.spec != nil && s.spec.Restart.Condition == desired.RestartAny
	return spec != nil && !spec.Triggered() && (spec.Job || s.rec.Completes && !server && mayBeOneShot(d, spec))
}

// mayBeOneShot reports whether a service of d is not restarted after a success, and has no
// port, route or healthcheck, which would mark it as a server.
func mayBeOneShot(d *desired.Deployment, spec *desired.Service) bool {
	return spec.Restart.Condition != desired.RestartAny && len(spec.Container.Ports) == 0 && !cluster.HasHealthcheck(spec) &&
		!slices.ContainsFunc(d.Routes, func(r desired.Route) bool { return len(r.PortsOf(spec.Name)) > 0 })
}

// recordCompletion updates Completes in the record of s from the newest replica that has ended. A
// manual stop clears the field, so a service that has become a server blocks only one update.
func (s *service) recordCompletion(in *Input) {
	if s.spec.Job || in.Format < cluster.FormatRelease3 {
		return
	}
	var last *cluster.Replica
	for _, r := range s.replicas {
		if r.Phase.Final() {
			last = laterReplica(last, r)
		}
	}
	switch {
	case last == nil:
	case last.Drift:
		s.rec.Completes = false
	case last.Completed(s.specOf(last)):
		s.rec.Completes = mayBeOneShot(s.accepted.Desired, s.spec)
	}
}
