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
	serving := func(period time.Duration, c Counts) func(*shop) {
		return func(s *shop) { s.serve(period, repeated(c)) }
	}
	outage, rise := serving(3*time.Minute, counts(8, 8)), serving(3*time.Minute, counts(9, 3))
	oneGoodRequest := serving(SampleInterval, served)
	noReplica := func(s *shop) {
		s.loseReplica(false)
		s.serve(time.Minute, steady(0, 0))
	}
	only404 := func(s *shop) {
		s.release(2)
		s.serve(10*time.Minute, repeated(notFound))
	}
	for _, test := range []struct {
		name          string
		before, after func(*shop)
		end           string // the event, or "" if the outage continues
	}{
		{"an outage continues", outage, outage, ""},
		{"an outage without requests", outage, serving(time.Hour, Counts{}), quiet},
		{"an outage with a scanner", outage, serving(time.Hour, notFound), quiet},
		{"an outage and one good request", outage, oneGoodRequest, recovered},
		{"an outage and a release", outage, func(s *shop) { s.release(3) }, replaced},
		{"a rise continues", rise, serving(time.Hour, counts(9, 3)), ""},
		{"a rise and one good request", rise, oneGoodRequest, ""},
		{"a rise ends", rise, serving(2*time.Minute, counts(8, 0)), recovered},
		{"a replica stays missing", noReplica, noReplica, ""},
		{"a replica returns", noReplica, func(s *shop) { s.SetMissing(nil, s.now) }, replaced},
		{"status 404 continues", only404, serving(time.Hour, notFound), ""},
		{"status 404 ends", only404, oneGoodRequest, recovered},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newShop()
			s.serve(10*time.Minute, steady(8, 0))
			test.before(s)
			recorded := s.elect()
			if len(recorded) != 1 || s.reason() == "" {
				t.Fatalf("the new leader has the outage %q from the records %+v", s.reason(), recorded)
			}
			test.after(s)
			s.serve(SampleInterval, steady(0, 0))
			want := recorded
			if test.end == "" {
				s.wantEvents(t)
			} else {
				want = nil
				s.wantEvents(t, test.end)
			}
			if now := s.recordFaults(recorded); !slices.Equal(now, want) {
				t.Errorf("the records %+v became %+v", recorded, now)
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

func TestRecordStaysWhileTheCodeAlternates(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(9, 0))
	s.serve(3*time.Minute, steady(9, 3))
	recorded := s.recordFaults(nil)
	recorded[0].Code = codeBadReplica
	if changes := s.FaultChanges(s, recorded, s.now); !changes.IsEmpty() {
		t.Errorf("the record changes: %+v", changes)
	}
}
