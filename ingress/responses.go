package ingress

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// responseCounter holds the response totals of a backend. Each response changes only one field, so the fields are consistent
// without a lock.
type responseCounter struct{ successes, errors, others atomic.Int64 }

func (c *responseCounter) add(status int) {
	switch {
	case status >= http.StatusInternalServerError:
		c.errors.Add(1)
	case status >= http.StatusOK && status < http.StatusMultipleChoices:
		c.successes.Add(1)
	default:
		c.others.Add(1)
	}
}

// take returns the totals, and resets them.
func (c *responseCounter) take() traffic.Counts {
	successes, errors := c.successes.Swap(0), c.errors.Swap(0)
	return traffic.Counts{Requests: successes + errors + c.others.Swap(0), Errors: errors, Successes: successes}
}

// countResponse records the result of an exchange's last attempt. A failed attempt has status 502.
func (s *Server) countResponse(x *exchange, status int) {
	if x.last.responses.add(status); x.random {
		x.last.canaryResponses.add(status)
	}
	if !s.hasResponses.Load() && s.hasResponses.CompareAndSwap(false, true) {
		wait.Wake(s.responded)
	}
}

// Responded returns a channel that receives a value for the first response after each call of TakeResponses.
func (s *Server) Responded() <-chan struct{} { return s.responded }

// TakeResponses returns the responses of replicas since the previous call.
func (s *Server) TakeResponses() (sample traffic.Sample) {
	s.hasResponses.Store(false)
	s.mu.Lock()
	defer s.mu.Unlock()
	index := map[cluster.ServiceKey]int{}
	for _, b := range s.backends {
		counts, canary := b.responses.take(), b.canaryResponses.take()
		if counts.Requests+canary.Requests == 0 || b.service.Deployment == "" { // built-in routes have no deployment
			continue
		}
		if _, listed := index[b.service]; !listed {
			index[b.service] = len(sample)
			sample = append(sample, traffic.ServiceSample{Deployment: b.service.Deployment, Service: b.service.Service})
		}
		service := &sample[index[b.service]]
		if service.Add(counts); canary.Requests == 0 {
			continue
		}
		if service.Canary == nil {
			service.Canary = map[string]traffic.Counts{}
		}
		canary.Add(service.Canary[b.replica]) // a replica has a backend for each port
		service.Canary[b.replica] = canary
	}
	return sample
}

// SampleInterval returns how long after a value from Responded the caller should call TakeResponses.
func (s *Server) SampleInterval() time.Duration {
	if s.table.Load().hasCanary {
		return traffic.CanarySampleInterval
	}
	return traffic.SampleInterval
}
