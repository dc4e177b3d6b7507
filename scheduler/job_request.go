package scheduler

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// nextRequest returns the oldest pending request to run the job s, or nil. Each request gets its
// own run, after any run that is in progress or was due earlier.
func (p *pass) nextRequest(s *service) *cluster.TagRequest {
	i := slices.IndexFunc(p.in.Requests, func(q cluster.TagRequest) bool {
		return s.spec.OnDemand && q.Deployment == s.key.Deployment && q.Job == s.key.Service && q.Waits(p.now)
	})
	if i < 0 {
		return nil
	}
	return &p.in.Requests[i]
}
