package ingress

import (
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// These values stand for the status of a request without a response; see traffic.UnansweredTimeout.
const (
	statusUnanswered = iota
	statusAbandoned
)

// responseCounter holds the response totals of a backend. Each response changes only one field, so the fields are consistent
// without a lock.
type responseCounter struct{ successes, errors, unanswered, abandoned, notFound, others atomic.Int64 }

func (c *responseCounter) add(status int) {
	switch {
	case status == statusUnanswered:
		c.unanswered.Add(1)
	case status == statusAbandoned:
		c.abandoned.Add(1)
	case status == http.StatusNotFound:
		c.notFound.Add(1)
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
	counts := traffic.Counts{Successes: c.successes.Swap(0), Errors: c.errors.Swap(0), Unanswered: c.unanswered.Swap(0), NotFound: c.notFound.Swap(0)}
	counts.Abandoned = c.abandoned.Swap(0)
	counts.Requests = counts.Successes + counts.Failures() + counts.Abandoned + counts.NotFound + c.others.Swap(0)
	return counts
}

// unavailableCounter counts the requests for which a service had no ready replica.
type unavailableCounter struct {
	mu        sync.Mutex
	byService map[cluster.ServiceKey]int64
}

func (c *unavailableCounter) add(service cluster.ServiceKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byService == nil {
		c.byService = map[cluster.ServiceKey]int64{}
	}
	c.byService[service]++
}

// take returns the totals, and resets them.
func (c *unavailableCounter) take() (totals map[cluster.ServiceKey]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	totals, c.byService = c.byService, nil
	return totals
}

// count records the result of an attempt on this backend.
func (b *backend) count(x *exchange, status int) {
	if b.responses.add(status); x.random {
		b.canaryResponses.add(status)
	}
}

// countResponse records the result of an exchange's last attempt. A failed attempt has status 502.
func (s *Server) countResponse(x *exchange, status int) {
	x.last.count(x, status)
	s.requestSample()
}

// countDeparture records a request whose client has left after the given wait.
func (s *Server) countDeparture(x *exchange, waited time.Duration) {
	switch {
	case waited >= traffic.ImpatientTimeout:
		s.countResponse(x, statusUnanswered)
	case waited >= traffic.AbandonedTimeout:
		s.countResponse(x, statusAbandoned)
	}
}

// requestSample signals Responded, unless it has been signalled since TakeResponses.
func (s *Server) requestSample() {
	if !s.hasResponses.Load() && s.hasResponses.CompareAndSwap(false, true) {
		wait.Wake(s.responded)
	}
}

// Responded returns a channel that receives a value after each call of TakeResponses, as soon as a request is in flight or has ended.
func (s *Server) Responded() <-chan struct{} { return s.responded }

// TakeResponses returns the outcomes of requests since the previous call.
func (s *Server) TakeResponses() (sample traffic.Sample) {
	s.hasResponses.Store(false)
	now := s.options.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	index := map[cluster.ServiceKey]int{}
	for key, n := range s.unavailable.take() {
		index[key] = len(sample)
		sample = append(sample, traffic.ServiceSample{Deployment: key.Deployment, Service: key.Service, Counts: traffic.Counts{Unavailable: n}})
	}
	for _, b := range s.backends {
		if b.service.Deployment == "" { // built-in routes have no deployment
			continue
		}
		if b.countOverdue(now) {
			s.requestSample()
		}
		counts, canary := b.responses.take(), b.canaryResponses.take()
		if counts.Requests+canary.Requests == 0 {
			continue
		}
		if _, listed := index[b.service]; !listed {
			index[b.service] = len(sample)
			sample = append(sample, traffic.ServiceSample{Deployment: b.service.Deployment, Service: b.service.Service})
		}
		service := &sample[index[b.service]]
		service.Add(counts)
		service.Canary = addCounts(service.Canary, b.replica, canary)
		if counts.Failures() > 0 {
			b.lastFailure = now
		}
		if now.Sub(b.lastFailure) < traffic.Window {
			service.Replicas = addCounts(service.Replicas, b.replica, counts)
		}
	}
	return sample
}

// addCounts adds the counts of a backend to a map, which may be nil. A replica has a backend for each port.
func addCounts(byReplica map[string]traffic.Counts, replica string, counts traffic.Counts) map[string]traffic.Counts {
	if counts.Requests == 0 {
		return byReplica
	}
	if byReplica == nil {
		byReplica = map[string]traffic.Counts{}
	}
	counts.Add(byReplica[replica])
	byReplica[replica] = counts
	return byReplica
}

// SampleInterval returns how long after a value from Responded the caller should call TakeResponses.
func (s *Server) SampleInterval() time.Duration {
	if s.table.Load().hasCanary {
		return traffic.CanarySampleInterval
	}
	return traffic.SampleInterval
}
