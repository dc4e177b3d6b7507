package ingress

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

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
type responseCounter struct {
	successes, errors, unanswered, abandoned, notFound, others atomic.Int64

	late atomic.Int64 // an additional count; see traffic.Counts.Late
}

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
	counts.Late = c.late.Swap(0)
	counts.Requests = counts.Successes + counts.Failures() + counts.Abandoned + counts.NotFound + c.others.Swap(0)
	return counts
}

// failureCounter holds the status codes and paths of each service's failed requests. It also counts the requests for
// which the service had no ready replica, and the requests for missing URLs.
type failureCounter struct {
	mu        sync.Mutex // guards byService
	byService map[cluster.ServiceKey]*traffic.ServiceSample
}

// add records a request that has failed at a replica.
func (c *failureCounter) add(x *exchange, status int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sampleLocked(x).Failures.Record(status, x.path)
}

// addUnavailable records a request that has found no replica.
func (c *failureCounter) addUnavailable(x *exchange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	sample := c.sampleLocked(x)
	sample.Unavailable++
	sample.Failures.Record(http.StatusServiceUnavailable, x.path)
}

// addMissing records status 404 for a URL that the route has served before. The parameter url is from hashURL.
func (c *failureCounter) addMissing(x *exchange, url uint64, servedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	sample := c.sampleLocked(x)
	sample.Missing++
	sample.Failures.RecordMissing(url, x.clientPath, servedAt)
}

// addReturned records that a missing URL was served again.
func (c *failureCounter) addReturned(x *exchange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sampleLocked(x).Returned++
}

func (c *failureCounter) sampleLocked(x *exchange) *traffic.ServiceSample {
	key := cluster.ServiceKey{Deployment: x.route.config.Deployment, Service: x.route.config.Service}
	if c.byService == nil {
		c.byService = map[cluster.ServiceKey]*traffic.ServiceSample{}
	}
	if c.byService[key] == nil {
		c.byService[key] = &traffic.ServiceSample{Deployment: key.Deployment, Service: key.Service}
	}
	return c.byService[key]
}

// take returns the totals, and resets them.
func (c *failureCounter) take() map[cluster.ServiceKey]*traffic.ServiceSample {
	c.mu.Lock()
	defer c.mu.Unlock()
	totals := c.byService
	c.byService = nil
	return totals
}

// count records the result of an attempt on this backend.
func (b *backend) count(x *exchange, status int) {
	b.responses.add(status)
	switch {
	case x.loops:
		b.canaryResponses.add(http.StatusLoopDetected)
	case x.random:
		b.canaryResponses.add(status)
	}
}

// redirectsToItself reports whether the response to a forwarded GET or HEAD request redirects to the URL that the
// client has requested.
func redirectsToItself(r *http.Request, response *http.Response) bool {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	location := response.Header.Get("Location")
	if !isRead || response.StatusCode/100 != 3 || location == "" {
		return false
	}
	original, isKnown := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request)
	if !isKnown {
		return false
	}
	own := *original.URL
	own.Scheme = r.Header.Get("X-Forwarded-Proto")
	own.Host = r.Header.Get("X-Forwarded-Host")
	to, err := own.Parse(location)
	if err != nil {
		return false
	}
	isSameOrigin := to.Scheme == own.Scheme && strings.EqualFold(to.Host, own.Host)
	return isSameOrigin && to.RequestURI() == own.RequestURI()
}

// countResponse records the result of an exchange's last attempt. A failed attempt has status 502.
func (s *Server) countResponse(x *exchange, status int) {
	x.last.count(x, status)
	switch {
	case status == statusUnanswered, status >= http.StatusInternalServerError:
		s.failures.add(x, status)
	case x.isOverdue:
		x.last.responses.late.Add(1)
	}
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
	serviceSample := func(key cluster.ServiceKey) *traffic.ServiceSample {
		if _, listed := index[key]; !listed {
			index[key] = len(sample)
			sample = append(sample, traffic.ServiceSample{Deployment: key.Deployment, Service: key.Service})
		}
		return &sample[index[key]]
	}
	for _, b := range s.backends {
		if b.service.Deployment == "" { // built-in routes have no deployment
			continue
		}
		if b.countOverdue(&s.failures, now) {
			s.requestSample()
		}
		counts, canary := b.responses.take(), b.canaryResponses.take()
		if counts.Requests+canary.Requests == 0 {
			continue
		}
		service := serviceSample(b.service)
		service.Add(counts)
		service.Canary = addCounts(service.Canary, b.replica, canary)
		if counts.Failures() > 0 {
			b.lastFailure = now
		}
		if now.Sub(b.lastFailure) < traffic.Window {
			service.Replicas = addCounts(service.Replicas, b.replica, counts)
		}
	}
	for key, failed := range s.failures.take() {
		if key.Deployment != "" {
			service := serviceSample(key)
			service.Unavailable = failed.Unavailable
			service.Missing = failed.Missing
			service.Returned = failed.Returned
			service.Failures = failed.Failures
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
