package traffic

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Inherit continues the outages and warnings that earlier leaders have recorded. Call it before the first sample.
func (m *Monitor) Inherit(recorded []cluster.ServingFault, now time.Time) {
	for _, f := range recorded {
		if f.Service == "" {
			continue
		}
		s := m.service(f.ServiceKey)
		if f.Code == cluster.CodeMissingURLs {
			s.missingURLs.inherit(f)
			continue
		}
		s.inherit(f, now)
		s.announced = true
		s.unserved = f.Unserved
	}
}

// FaultChanges returns the command that makes the recorded faults of services match the current outages and
// warnings.
func (m *Monitor) FaultChanges(state State, recorded []cluster.ServingFault, now time.Time) *cluster.RecordServing {
	changes := new(cluster.RecordServing)
	changes.Ended = slices.DeleteFunc(slices.Clone(recorded), func(f cluster.ServingFault) bool { return f.Service == "" })
	keepOrAdd := func(current cluster.ServingFault, isRecord func(cluster.ServingFault) bool) {
		if known := slices.IndexFunc(changes.Ended, isRecord); known >= 0 {
			changes.Ended = slices.Delete(changes.Ended, known, known+1)
		} else {
			changes.Begun = append(changes.Begun, current)
		}
	}
	for _, s := range m.Summaries(state, now) {
		if s.Outage != nil {
			keepOrAdd(s.Outage.ServingFault, s.Outage.isRecordedBy)
		}
		if s.MissingURLs != nil {
			warning := s.MissingURLs.record(s.key())
			keepOrAdd(warning, func(f cluster.ServingFault) bool {
				return f.ServiceKey == warning.ServiceKey && f.Reason == warning.Reason
			})
		}
	}
	return changes
}

// isRecordedBy reports whether a record describes the outage well enough. Its reason may have older counts.
func (o *Outage) isRecordedBy(f cluster.ServingFault) bool {
	// With a bad replica, the share of failures can stay near a limit, and the code then alternates.
	byRequests := func(code cluster.ReasonCode) bool { return code == CodeFailing || code == codeBadReplica }
	hasSameCause := f.Code == o.Code || byRequests(f.Code) && byRequests(o.Code)
	isSame := f.ServiceKey == o.ServiceKey && f.Revision == o.Revision && hasSameCause
	return isSame && f.Unserved == o.Unserved && OutageOf(f).IsPartial() == o.IsPartial()
}

// Events returns an event for each outage that has begun or ended since the last call, and for each new alarm about
// missing URLs. If active is set, the caller must call Events again after SampleInterval, even without a new sample.
func (m *Monitor) Events(state State, now time.Time) (events []cluster.Event, active bool) {
	for _, summary := range m.Summaries(state, now) {
		s := m.services[summary.key()]
		active = active || summary.hasActivity() || s.missing != nil
		status, _ := state.DeploymentStatus(summary.Deployment)
		event := cluster.Event{Deployment: summary.Deployment, Service: summary.Service, Revision: status.Converged}
		if warning := summary.MissingURLs; s.missingURLs.isOpen() && warning != s.missingURLs.announced {
			s.missingURLs.announced = warning
			event.Type = cluster.EventURLsMissing
			event.Message = summary.Service + ": " + warning.Reason()
			events = append(events, event)
		}
		switch {
		case s.announced == (summary.Outage != nil):
			continue
		case summary.Outage != nil:
			event.Type = cluster.EventRequestsFailing
			event.Message = summary.Service + ": " + summary.Outage.Reason
		case !summary.LastFailure.IsZero():
			event.Type = cluster.EventRequestsRecovered
			event.Message = summary.Service + ": " + cluster.QuietNote(summary.LastFailure)
		case !s.servedAt.After(s.failedAt) && s.interrupted != nil:
			event.Type = cluster.EventRequestsRecovered
			event.Message = summary.Service + ": a new replica is ready, but has served no request yet"
		default:
			event.Type = cluster.EventRequestsRecovered
			event.Message = summary.Service + ": requests no longer fail"
		}
		s.announced = !s.announced
		events = append(events, event)
	}
	return events, active
}
