package traffic

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// State is the part of cluster.Snapshot that a Monitor reads.
type State interface {
	DeploymentStatus(name string) (cluster.DeploymentStatus, bool)
	Service(deployment, name string) (cluster.Service, bool)
	Node(name string) (cluster.Node, bool)
	Replica(id string) (cluster.Replica, bool)
	ReplicasOf(deployment string) []cluster.Replica
}

// Summary describes the traffic of one service.
type Summary struct {
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	Recent     Counts `json:"recent"` // totals for the last Window
	// Failing is set if most requests have failed for two minutes.
	Failing    bool        `json:"failing,omitempty"`
	Regression *Regression `json:"regression,omitempty"`
	// BadReplicas lists the replicas that fail on their own.
	BadReplicas []BadReplica `json:"bad_replicas,omitempty"`
	// Inherited is a fault from an earlier leader or revision, whose end this leader has not seen.
	Inherited *cluster.ServingFault `json:"inherited,omitempty"`
	// Unserved is set with a fault, if no request of the last Window with requests has got a 2xx response.
	Unserved bool `json:"unserved,omitempty"`
	// Canary is set during a rollout with x-jaco-canary, once a request has counted.
	Canary *Canary `json:"canary,omitempty"`
}

func (s *Summary) key() cluster.ServiceKey {
	return cluster.ServiceKey{Deployment: s.Deployment, Service: s.Service}
}

// Fault describes the failing requests, or returns "".
func (s *Summary) Fault() string {
	fault := s.serviceFault()
	for _, r := range s.BadReplicas {
		text := fmt.Sprintf("failed %d of %d requests in the last 2 minutes%s", r.Recent.Failures(), r.Recent.Requests, r.Recent.unansweredNote())
		if r.Recent.Failures() == 0 {
			text = "failed its last requests"
		}
		fault = cluster.JoinReasons(fault, fmt.Sprintf("replica %s.%d on node %s %s", s.Service, r.Slot, r.Node, text))
	}
	return fault
}

func (s *Summary) serviceFault() string {
	switch r := s.Regression; {
	case r != nil && r.NothingServed:
		return fmt.Sprintf("no request has been served since release %s: %s", r.Release.Short(), r.Since.describeUnserved())
	case r != nil:
		return fmt.Sprintf("errors have risen since release %s: %d of %d requests failed (%s), and %s before",
			r.Release.Short(), r.Since.Errors, r.Since.Requests, r.Since.Percent(), r.Before.Percent())
	case s.Inherited != nil:
		return fmt.Sprintf("requests have not shown a recovery since this report of %s: %s", s.Inherited.Since.UTC().Format("2006-01-02 15:04 UTC"), s.Inherited.Reason)
	case s.Failing && s.Recent.Abandoned > 0 && s.Recent.served() == 0:
		return "no request was served in the last 2 minutes: " + s.Recent.describeUnserved()
	case s.Failing && s.Recent.Failures() == 0:
		return "the last requests failed, and none has succeeded since"
	case s.Failing:
		return fmt.Sprintf("%d of %d requests failed in the last 2 minutes%s", s.Recent.Failures(), s.Recent.Requests, s.Recent.unansweredNote())
	}
	return ""
}

// Monitor sums the samples that the leader receives in one term. It performs no I/O and never reads the clock. The zero
// value is ready for use, but not for concurrent use.
type Monitor struct {
	services map[cluster.ServiceKey]*serviceTraffic
}

// serviceTraffic holds the request statistics of one service.
type serviceTraffic struct {
	converged signing.Hash          // the deployment's converged revision, to which the window belongs
	specHash  string                // of the service in that revision
	fault     *cluster.ServingFault // of the last summary, or nil
	window    window
	replicas  replicaWindows
	releases  releaseWatch
	canary    *comparison // nil before the first request of a rollout has counted
	announced bool        // the last event about the service reported a fault
	inherited *inheritedFault
	unserved  bool // the last window with requests had no 2xx response
}

// Record adds a node's sample, and reports whether it has failed a canary. The view must be as the leader has accepted it.
func (m *Monitor) Record(node string, sample Sample, state State, view *verified.View, now time.Time) (failed bool) {
	for i := range sample {
		in := &sample[i]
		record, exists := state.Service(in.Deployment, in.Service)
		if !exists || view == nil || view.Deployments[in.Deployment] == nil || !in.isPossible() {
			continue
		}
		s := m.service(cluster.ServiceKey{Deployment: in.Deployment, Service: in.Service})
		status, _ := state.DeploymentStatus(in.Deployment)
		s.follow(&status, &record, now)
		s.window.add(in.Counts, now)
		if in.Requests == 0 && in.Unavailable > 0 {
			continue
		}
		s.replicas.record(node, in, state, now)
		if s.inherited != nil {
			s.inherited.round.Add(in.Counts)
		}
		s.releases.skipUnchanged(view.Deployments[in.Deployment].Find(status.Converged))
		// An outage must not enter the baseline, where it would hide the next regression.
		isOutage := (s.window.failing || in.isOutage()) && s.releases.suspect == nil && s.releases.revision == status.Converged
		hasOtherCause := in.Errors > 0 && isRecovering(state, in.Deployment, now)
		if view.Deployments[in.Deployment].Revision == status.Converged && !isOutage && !hasOtherCause {
			s.releases.add(status.Converged, in.Counts, now)
		}
		if spec, _ := view.Spec(in.Deployment, in.Service, record.Rollout.SpecHash); spec != nil && spec.Canary > 0 {
			failed = s.compare(node, in, state, &record.Rollout, spec.Canary, now) || failed
		}
	}
	return failed
}

func (m *Monitor) service(key cluster.ServiceKey) *serviceTraffic {
	if m.services == nil {
		m.services = map[cluster.ServiceKey]*serviceTraffic{}
	}
	if m.services[key] == nil {
		m.services[key] = &serviceTraffic{replicas: replicaWindows{}}
	}
	return m.services[key]
}

// follow drops the verdicts that belong to an earlier release or rollout.
func (s *serviceTraffic) follow(status *cluster.DeploymentStatus, record *cluster.Service, now time.Time) {
	if status.Converged != s.converged {
		isRollback := status.OnRequest && s.releases.revision == status.RolledBack
		if failedBefore := s.window.failing && s.releases.suspect == nil; isRollback || failedBefore {
			s.releases.excuse(status.Converged)
		}
		// If a rollback has left the service as it is, its failures so far still count towards a fault.
		isKept := isRollback && slices.ContainsFunc(status.Kept, func(k cluster.KeptService) bool { return k.Service == record.Name })
		if !isKept || s.fault != nil {
			s.window.judgedFrom = now
		}
		s.converged, s.window.failing = status.Converged, false
		s.inherited = nil
		// A revision that keeps the service's containers, such as one that scales it, is no evidence of a repair.
		if s.fault != nil && s.specHash == record.Rollout.SpecHash {
			s.inherited = &inheritedFault{ServingFault: *s.fault, roundEnd: now.Add(regressionRound)}
			s.inherited.Revision = status.Converged
		}
		s.specHash = ""
	}
	s.specHash = cmp.Or(s.specHash, record.Rollout.SpecHash)
	if s.canary != nil && (record.Rollout.State != cluster.RolloutProgressing || !s.canary.StartedAt.Equal(record.Rollout.StartedAt)) {
		s.canary = nil
	}
}

// compare adds a sample to the comparison of a rollout, and reports whether the sample has failed the canary. The comparison
// starts when a new replica has warmed up, so that both sides cover the same time.
func (s *serviceTraffic) compare(node string, in *ServiceSample, state State, rollout *cluster.Rollout, period time.Duration, now time.Time) bool {
	isWarm := func(r cluster.Replica) bool {
		isNew := r.Service == in.Service && r.SpecHash == rollout.SpecHash && !isLeaving(&r)
		return isNew && !r.HealthyAt.IsZero() && !now.Before(warmAt(&r, period).Add(CanarySampleInterval))
	}
	if rollout.State != cluster.RolloutProgressing || len(in.Canary) == 0 {
		return false
	}
	if s.canary == nil {
		replicas := state.ReplicasOf(in.Deployment)
		i := slices.IndexFunc(replicas, isWarm)
		if i < 0 {
			return false
		}
		compared := replicas[i].HealthyAt.Add(period).Sub(warmAt(&replicas[i], period))
		s.canary = &comparison{Canary: Canary{StartedAt: rollout.StartedAt}, halfTime: now.Add(compared / 2), roundStart: now.Add(-CanarySampleInterval)}
	}
	var fresh, old Counts
	for id, counts := range in.Canary {
		r, found := state.Replica(id)
		switch {
		case !found || r.Deployment != in.Deployment || r.Service != in.Service || !counts.isPossible():
		case r.SpecHash != rollout.SpecHash:
			old.Add(counts)
		case isWarm(r):
			fresh.Add(counts)
		}
	}
	hadFailed := s.canary.Failed
	s.canary.add(node, fresh, old, now)
	return s.canary.Failed && !hadFailed
}

// Summaries returns the services that have recent requests or a fault, sorted. It forgets the services that were removed.
func (m *Monitor) Summaries(state State, now time.Time) (all []Summary) {
	for key, s := range m.services {
		record, exists := state.Service(key.Deployment, key.Service)
		if !exists {
			delete(m.services, key)
			continue
		}
		status, _ := state.DeploymentStatus(key.Deployment)
		s.follow(&status, &record, now)
		summary := s.summarize(key, state, now)
		hasContent := summary.Recent != Counts{} || summary.Fault() != "" || summary.Canary != nil
		if hasContent || s.announced {
			all = append(all, summary)
		}
	}
	slices.SortFunc(all, func(a, b Summary) int {
		return cmp.Or(cmp.Compare(a.Deployment, b.Deployment), cmp.Compare(a.Service, b.Service))
	})
	return all
}

// summarize applies the rules to the requests so far. Call follow first.
func (s *serviceTraffic) summarize(key cluster.ServiceKey, state State, now time.Time) Summary {
	summary := Summary{Deployment: key.Deployment, Service: key.Service, Recent: s.window.advance(now)}
	summary.Failing, summary.Regression = s.window.failing, s.releases.regression(s.converged)
	summary.BadReplicas = s.replicas.bad(summary.Recent, state, now)
	if s.canary != nil {
		summary.Canary = new(s.canary.Canary)
	}
	if s.inherited != nil && (summary.Fault() != "" || s.inherited.hasEnded(now)) {
		s.inherited = nil
	}
	if s.inherited != nil {
		summary.Inherited = new(s.inherited.ServingFault)
	}
	if summary.Recent.Requests > 0 {
		s.unserved = summary.Recent.Successes == 0
	}
	summary.Unserved = s.unserved && summary.Fault() != ""
	if s.fault = nil; summary.Fault() != "" {
		s.fault = new(summary.record(s.converged, now))
	}
	return summary
}

// Canaries returns the comparisons of the rollouts in progress. It is cheaper than Summaries.
func (m *Monitor) Canaries() map[cluster.ServiceKey]Canary {
	all := map[cluster.ServiceKey]Canary{}
	for key, s := range m.services {
		if s.canary != nil {
			all[key] = s.canary.Canary
		}
	}
	return all
}

// CanariesOf is like Monitor.Canaries for the result of Summaries.
func CanariesOf(summaries []Summary) map[cluster.ServiceKey]Canary {
	all := map[cluster.ServiceKey]Canary{}
	for _, s := range summaries {
		if s.Canary != nil {
			all[s.key()] = *s.Canary
		}
	}
	return all
}

// Events returns an event for each service whose requests have started or stopped failing since the last call. If active is
// set, the caller must call Events again after SampleInterval, even without a new sample.
func (m *Monitor) Events(state State, now time.Time) (events []cluster.Event, active bool) {
	summaries := m.Summaries(state, now)
	for i := range summaries {
		summary := &summaries[i]
		s, fault := m.services[summary.key()], summary.Fault()
		event := cluster.Event{Deployment: summary.Deployment, Service: summary.Service, Revision: s.converged}
		switch {
		case fault != "" && !s.announced:
			event.Type, event.Message = cluster.EventRequestsFailing, summary.Service+": "+fault
		case fault == "" && s.announced:
			event.Type, event.Message = cluster.EventRequestsRecovered, summary.Service+": requests no longer fail"
		default:
			continue
		}
		s.announced, events = fault != "", append(events, event)
	}
	return events, len(summaries) > 0
}
