package traffic

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// recordFaults applies the monitor's changes to the records, and returns the new records.
func (s *shop) recordFaults(recorded []cluster.ServingFault) []cluster.ServingFault {
	changes := s.FaultChanges(s, recorded, s.now)
	isEnded := func(f cluster.ServingFault) bool { return slices.Contains(changes.Ended, f) }
	return append(slices.DeleteFunc(slices.Clone(recorded), isEnded), changes.Begun...)
}

// elect replaces the leader, which has recorded the current faults.
func (s *shop) elect() []cluster.ServingFault {
	recorded := s.recordFaults(nil)
	s.Monitor, s.events = Monitor{}, nil
	s.Inherit(recorded, s.now)
	return recorded
}

func TestFaultOutlastsTheLeader(t *testing.T) {
	outage := func(s *shop) { s.serve(3*time.Minute, steady(8, 8)) }
	regression := func(s *shop) {
		s.release(2)
		s.serve(3*time.Minute, steady(8, 2))
	}
	oneGoodRequest := func(s *shop) {
		s.record(counts(1, 0), nil)
		s.serve(2*time.Minute, steady(0, 0))
	}
	for _, test := range []struct {
		name          string
		before, after func(*shop)
		ends          bool
	}{
		{"an outage continues", outage, outage, false},
		{"an outage without requests", outage, func(s *shop) { s.serve(time.Hour, steady(0, 0)) }, false},
		{"an outage with a scanner", outage, func(s *shop) { s.serve(time.Hour, func() Counts { return Counts{Requests: 9, NotFound: 9} }) }, false},
		{"an outage and one good request", outage, oneGoodRequest, true},
		{"an outage and a release", outage, func(s *shop) { s.release(3) }, true},
		{"a regression continues", regression, func(s *shop) { s.serve(time.Hour, steady(8, 2)) }, false},
		{"a regression and one good request", regression, oneGoodRequest, false},
		{"a regression ends", regression, func(s *shop) { s.serve(2*time.Minute, steady(8, 0)) }, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newShop()
			s.serve(10*time.Minute, steady(8, 0))
			test.before(s)
			recorded := s.elect()
			if len(recorded) != 1 || s.summary().Fault() == "" {
				t.Fatalf("the new leader has the fault %q from the records %+v", s.summary().Fault(), recorded)
			}
			test.after(s)
			s.serve(SampleInterval, steady(0, 0))
			if now := s.recordFaults(recorded); (len(now) == 0) != test.ends || !test.ends && !slices.Equal(now, recorded) {
				t.Errorf("the records %+v became %+v", recorded, now)
			}
			if test.ends {
				s.wantEvents(t, recovered)
			} else {
				s.wantEvents(t)
			}
		})
	}
}

// Any client can cause errors, so only a window without a 2xx response may block a receipt.
func TestOneGoodRequestEndsUnserved(t *testing.T) {
	s := newShop()
	s.serve(3*time.Minute, steady(100, 100))
	recorded := s.recordFaults(nil)
	if len(recorded) != 1 || !recorded[0].Unserved {
		t.Fatalf("records = %+v", recorded)
	}
	s.record(counts(1, 0), nil)
	s.serve(time.Minute, steady(100, 100))
	if recorded = s.recordFaults(recorded); len(recorded) != 1 || recorded[0].Unserved {
		t.Errorf("records after a good request = %+v", recorded)
	}
}
