package traffic

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// CodeFailing is the code of the cluster.ServingFault of a service whose requests fail.
const CodeFailing cluster.ReasonCode = "failing-requests"

// inheritedFault is a fault from an earlier leader or revision. Its counts are lost, so the fault lasts until
// a round of new requests fails less than half as often.
type inheritedFault struct {
	cluster.ServingFault
	round    Counts
	roundEnd time.Time // the earliest end
}

// hasEnded reports whether the requests since the last round show a recovery. It starts a new round if they show none.
func (f *inheritedFault) hasEnded(now time.Time) bool {
	needed := int64(recoveryRequests)
	if f.Unserved {
		needed = 1
	}
	if now.Before(f.roundEnd) || f.round.Requests < needed {
		return false
	}
	round := f.round
	f.round, f.roundEnd = Counts{}, now.Add(recoveryRound)
	return round.served() > 0 && 2*round.failedPercent() < f.FailedPercent
}

// Inherit continues the faults that earlier leaders have recorded. Call it before the first sample.
func (m *Monitor) Inherit(recorded []cluster.ServingFault, now time.Time) {
	for _, f := range recorded {
		if f.Service == "" {
			continue
		}
		s := m.service(f.ServiceKey)
		s.inherited = &inheritedFault{ServingFault: f, roundEnd: now.Add(recoveryRound)}
		s.converged, s.announced, s.unserved = f.Revision, true, f.Unserved
	}
}

// FaultChanges returns the command that makes the recorded faults of services match the current faults.
func (m *Monitor) FaultChanges(state State, recorded []cluster.ServingFault, now time.Time) *cluster.RecordServing {
	changes := new(cluster.RecordServing)
	changes.Ended = slices.DeleteFunc(slices.Clone(recorded), func(f cluster.ServingFault) bool { return f.Service == "" })
	for _, s := range m.Summaries(state, now) {
		if s.Fault() == "" {
			continue
		}
		fault := *m.services[s.key()].fault
		isSame := func(f cluster.ServingFault) bool {
			return f.ServiceKey == fault.ServiceKey && f.Revision == fault.Revision && f.Unserved == fault.Unserved
		}
		if known := slices.IndexFunc(changes.Ended, isSame); known >= 0 {
			changes.Ended = slices.Delete(changes.Ended, known, known+1)
		} else {
			changes.Begun = append(changes.Begun, fault)
		}
	}
	return changes
}

// record returns the record of a summary that has a fault.
func (s *Summary) record(converged signing.Hash, now time.Time) cluster.ServingFault {
	if s.Inherited != nil {
		fault := *s.Inherited
		fault.Unserved = s.Unserved
		return fault
	}
	percent := s.Recent.failedPercent()
	switch r := s.Regression; {
	case r != nil && !r.NothingServed:
		percent = r.Since.failedPercent()
	case r != nil, s.Recent.Failures() == 0:
		percent = 100
	}
	return cluster.ServingFault{
		ServiceKey:    s.key(),
		Code:          CodeFailing,
		Reason:        s.Fault(),
		Since:         now,
		Unserved:      s.Unserved,
		Revision:      converged,
		FailedPercent: percent,
	}
}

// SummaryOf returns the summary of a service for which only a recorded fault is known.
func SummaryOf(f cluster.ServingFault) Summary {
	return Summary{Deployment: f.Deployment, Service: f.Service, Inherited: &f, Unserved: f.Unserved}
}
