package traffic

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

var (
	epoch = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	web   = cluster.ServiceKey{Deployment: "shop", Service: "web"}
)

// shop is the state of a cluster with the service shop/web, and the monitor of its leader.
type shop struct {
	Monitor
	now      time.Time
	view     *verified.View
	status   cluster.DeploymentStatus
	service  cluster.Service
	replicas map[string]cluster.Replica
	removed  bool
	events   []string // the messages of all events
	// The requests for missing URLs take turns among missingURLs distinct URLs. missingRequests counts them.
	missingURLs, missingRequests uint64
	missingServedAt              time.Time // when those URLs were last served; just now if zero
}

// newShop returns a cluster in which revision 1 has converged.
func newShop() *shop {
	s := &shop{now: epoch, missingURLs: 1000}
	s.release(1)
	return s
}

func (s *shop) DeploymentStatus(string) (cluster.DeploymentStatus, bool) { return s.status, !s.removed }

func (s *shop) Service(_, name string) (cluster.Service, bool) {
	return s.service, name == web.Service && !s.removed
}

func (s *shop) Replica(id string) (cluster.Replica, bool) {
	r, found := s.replicas[id]
	return r, found
}

func (s *shop) ReplicasOf(string) []cluster.Replica { return slices.Collect(maps.Values(s.replicas)) }

func (s *shop) accept(revision byte, spec desired.Service) {
	d := &desired.Deployment{Name: "shop", Services: []desired.Service{spec}}
	s.view = &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Name: "shop", Revision: signing.Hash{revision}, Desired: d}}}
}

// release lets a revision converge at once.
func (s *shop) release(revision byte) {
	s.accept(revision, desired.Service{Name: "web", Replicas: 1})
	s.service.Rollout = cluster.Rollout{State: cluster.RolloutDone, SpecHash: signing.Hash{revision}.String(),
		StartedAt: s.now}
	s.status = cluster.DeploymentStatus{Converged: signing.Hash{revision}}
}

// startCanary starts a rollout, in which the replica "new" becomes healthy beside the replica "old".
func (s *shop) startCanary(period, startPeriod time.Duration) {
	s.accept(2, desired.Service{Name: "web", SpecHash: "new", Canary: period})
	s.service.Rollout = cluster.Rollout{State: cluster.RolloutProgressing, SpecHash: "new", StartedAt: s.now}
	s.replicas = map[string]cluster.Replica{}
	for _, name := range []string{"old", "new"} {
		r := cluster.Replica{Deployment: "shop", Service: "web", SpecHash: name}
		r.HealthyAt, r.StartPeriod = s.now, startPeriod
		s.replicas[name] = r
	}
}

// counts returns the given number of requests. Those that are not errors are successes.
func counts(requests, errors int64) Counts {
	return Counts{Requests: requests, Errors: errors, Successes: requests - errors}
}

// record adds a sample of node n1, and reports whether it has failed the canary.
func (s *shop) record(c Counts, canary map[string]Counts) bool {
	sample := ServiceSample{Deployment: "shop", Service: "web", Counts: c, Canary: canary}
	if c.Errors > 0 {
		sample.Failures = Failures{Statuses: map[int]int64{500: c.Errors}}
	}
	for range c.Missing {
		url := s.missingRequests % s.missingURLs
		s.missingRequests++
		sample.Failures.RecordMissing(url, fmt.Sprint("/products/", url), cmp.Or(s.missingServedAt, s.now))
	}
	return s.Record("n1", Sample{sample}, s, s.view, s.now)
}

// serve records one sample per SampleInterval for a period, and collects the events as the leader does.
func (s *shop) serve(period time.Duration, sample func() Counts) {
	for range period / SampleInterval {
		s.now = s.now.Add(SampleInterval)
		if c := sample(); c.total() > 0 {
			s.record(c, nil)
		}
		events, _ := s.Events(s, s.now)
		for _, e := range events {
			s.events = append(s.events, e.Message)
		}
	}
}

// steady returns the same sample each time.
func steady(requests, errors int64) func() Counts {
	return func() Counts { return counts(requests, errors) }
}

// summary returns the summary of shop/web, or the zero value.
func (s *shop) summary() *Summary {
	return &append(s.Summaries(s, s.now), Summary{})[0]
}

// reason returns the reason of the outage, or "".
func (s *shop) reason() string {
	if o := s.summary().Outage; o != nil {
		return o.Reason
	}
	return ""
}

// alarm returns the reason of the outage, or else of the warning about missing URLs, or "".
func (s *shop) alarm() string {
	switch summary := s.summary(); {
	case summary.Outage != nil:
		return summary.Outage.Reason
	case summary.MissingURLs != nil:
		return summary.MissingURLs.Reason()
	}
	return ""
}

// loseReplica reports that the service has no ready replica.
func (s *shop) loseReplica(isPlanned bool) {
	s.SetMissing(map[cluster.ServiceKey]MissingReplica{web: {Reason: "no replica", IsPlanned: isPlanned}}, s.now)
}
