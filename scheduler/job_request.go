package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// nextRequest returns the oldest pending request to run the job s, or nil. Each request gets its
// own run, after any run that is in progress or was due earlier.
func (s *service) nextRequest(in *Input) *cluster.TagRequest {
	i := slices.IndexFunc(in.Requests, func(q cluster.TagRequest) bool {
		return s.spec.OnDemand && q.Deployment == s.key.Deployment && q.Job == s.key.Service && q.Waits(in.Now)
	})
	if i < 0 {
		return nil
	}
	return &in.Requests[i]
}
