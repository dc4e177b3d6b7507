package cluster

import "slices"

// A job with triggers has a replica for each run, which bears the time that it stands for. The
// plan that makes it moves Service.Decided on: whoever leads next neither misses nor doubles it.

func (s *Service) hasSchedule() bool { return !s.Decided.IsZero() || s.Schedule != "" }

// hasSchedules reports whether a plan is about jobs with triggers.
func (c *ApplyPlan) hasSchedules() bool {
	return slices.ContainsFunc(c.Services, func(s Service) bool { return s.hasSchedule() }) ||
		slices.ContainsFunc(c.Create, func(r Replica) bool { return !r.Due.IsZero() || r.Request != (RunID{}) || r.Restarts != (Restarts{}) })
}
