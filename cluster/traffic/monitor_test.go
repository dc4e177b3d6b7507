package traffic

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"

	"github.com/jaco-sh/jaco/signing"
)

// wantEvents checks the beginnings of all events so far.
func (s *shop) wantEvents(t *testing.T, want ...string) {
	t.Helper()
	matches := len(s.events) == len(want)
	for i := 0; matches && i < len(want); i++ {
		matches = strings.HasPrefix(s.events[i], want[i])
	}
	if !matches {
		t.Fatalf("events = %q, want %q", s.events, want)
	}
}

const (
	risenSinceSecond = "web: errors have risen since release 020000000000"
	recovered        = "web: requests no longer fail"
)

func TestOutageIsReportedOnce(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(10, 0))
	s.serve(time.Minute, steady(10, 10))
	s.wantEvents(t)
	s.serve(10*time.Minute, steady(10, 10))
	if got, want := s.summary().Fault(), "240 of 240 requests failed in the last 2 minutes"; got != want || len(s.events) != 1 {
		t.Fatalf("fault = %q with the events %q, want %q", got, s.events, want)
	}
	s.serve(2*time.Minute, steady(10, 0))
	s.wantEvents(t, "web: ", recovered)

	s.release(2) // the outage must not hide this regression
	s.serve(time.Minute, steady(10, 6))
	s.wantEvents(t, "web: ", recovered, risenSinceSecond)
}

func TestFailureEndsOnlyOnEvidence(t *testing.T) {
	s := newShop()
	s.serve(3*time.Minute, steady(1, 1))
	s.serve(time.Hour, steady(0, 0))
	s.wantEvents(t, "web: ")
	s.record(counts(1, 0), nil)
	s.serve(3*time.Minute, steady(0, 0))
	s.wantEvents(t, "web: ", recovered)
	if _, active := s.Events(s, s.now); active {
		t.Error("the monitor needs further calls without traffic")
	}
	s.serve(time.Minute, steady(1, 1))
	if s.removed = true; len(s.Summaries(s, s.now))+len(s.services) > 0 {
		t.Error("the monitor keeps a removed service")
	}
}

func TestRegressionNamesTheRelease(t *testing.T) {
	for name, fix := range map[string]func(*shop){
		"rollback":     func(s *shop) { s.rollBack(1) },
		"next release": func(s *shop) { s.release(3) },
		"by itself":    func(*shop) {},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop()
			s.serve(10*time.Minute, steady(8, 0))
			s.release(2)
			s.serve(time.Minute, steady(8, 2))
			s.wantEvents(t, risenSinceSecond)
			s.serve(time.Hour, steady(8, 2))
			s.wantEvents(t, risenSinceSecond)
			if r := s.summary().Regression; r.Previous != (signing.Hash{1}) || r.Since.Percent() != "25%" || r.Before.Errors != 0 {
				t.Errorf("regression = %+v", r)
			}
			fix(s)
			s.serve(3*time.Minute, steady(8, 0))
			s.wantEvents(t, risenSinceSecond, recovered)
		})
	}
}

func TestLaterReleaseKeepsTheBlameOnTheFirst(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(8, 0))
	for revision := byte(2); revision < 5; revision++ {
		s.release(revision)
		s.serve(5*time.Minute, steady(8, 2))
	}
	if r := s.summary().Regression; r == nil || r.Release != (signing.Hash{2}) || r.Previous != (signing.Hash{1}) {
		t.Errorf("regression = %+v", r)
	}
}

func TestErrorsLongAfterAReleaseAreNoRegression(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(8, 0))
	s.release(2)
	s.serve(watchPeriod+time.Minute, steady(8, 0))
	s.serve(10*time.Minute, steady(8, 2))
	s.wantEvents(t)
}

// TestRegressionRates counts the regressions in 200 releases with random errors.
func TestRegressionRates(t *testing.T) {
	for _, test := range []struct {
		perSample     int64
		before, after float64
		watch         time.Duration
		least, most   int
	}{
		{5, 0.01, 0.01, watchPeriod, 0, 2},
		{5, 0.1, 0.1, watchPeriod, 0, 2},
		{50, 0.01, 0.01, watchPeriod, 0, 2},
		{5, 0.01, 0.25, 3 * time.Minute, 200, 200},
		{1, 0.01, 0.25, 3 * time.Minute, 170, 200},
	} {
		random := rand.New(rand.NewPCG(1, 2))
		sampleWith := func(errorRate float64) func() Counts {
			return func() Counts {
				var errors int64
				for range test.perSample {
					if random.Float64() < errorRate {
						errors++
					}
				}
				return counts(test.perSample, errors)
			}
		}
		reported := 0
		for range 200 {
			s := newShop()
			s.serve(15*time.Minute, sampleWith(test.before))
			s.release(2)
			s.serve(test.watch, sampleWith(test.after))
			reported += min(len(s.events), 1)
		}
		if t.Logf("%+v: %d", test, reported); reported < test.least || reported > test.most {
			t.Errorf("%+v: %d regressions", test, reported)
		}
	}
}

func TestEarlierOutageBlamesNoWrongRelease(t *testing.T) {
	s := newShop()
	s.serve(time.Minute, steady(8, 0))
	s.serve(time.Minute, steady(8, 8)) // a third of the requests so far
	s.serve(time.Minute, steady(8, 0))
	s.release(3)
	s.serve(20*time.Second, steady(8, 8))
	s.serve(time.Minute, steady(8, 0))
	s.events = nil
	s.release(2)
	s.serve(time.Minute, steady(8, 2))
	s.wantEvents(t, risenSinceSecond)
}

func TestReleaseDuringAnOutageIsNoRegression(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(8, 0))
	s.serve(3*time.Minute, steady(8, 8))
	s.release(2)
	s.serve(3*time.Minute, steady(8, 8))
	if got := s.summary(); !got.Failing || got.Regression != nil {
		t.Errorf("summary = %+v", got)
	}
}

func TestOutageAfterAReleaseHidesNoLaterRegression(t *testing.T) {
	s := newShop()
	s.serve(time.Minute, steady(50, 3))
	s.release(3)
	s.serve(10*time.Second, steady(50, 50)) // too short to make this release a regression
	s.serve(2*time.Minute, steady(50, 3))
	s.release(2)
	s.serve(time.Minute, steady(50, 10))
	s.wantEvents(t, risenSinceSecond)
}

func TestRecoveredReleaseIsNotBlamed(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(40, 0))
	s.release(3)
	s.serve(15*time.Second, steady(40, 10)) // the first round
	s.serve(5*time.Second, steady(40, 0))
	s.release(2)
	s.serve(time.Minute, steady(40, 10))
	s.wantEvents(t, risenSinceSecond)
}

// A quiet site would keep such a fault, because only further requests can end it.
func TestNoFaultBeginsAfterTheRecovery(t *testing.T) {
	for name, fail := range map[string]func(*shop){
		"a burst that ages into both minutes": func(s *shop) {
			s.serve(2*SampleInterval, steady(100, 100))
		},
		"a round that a much later request ends": func(s *shop) {
			s.release(2)
			s.serve(time.Minute, steady(1, 0))
			s.serve(4*SampleInterval, steady(100, 25))
			s.serve(time.Minute, steady(0, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop()
			s.serve(10*time.Minute, steady(1, 0))
			fail(s)
			s.serve(SampleInterval, steady(6, 0))
			s.wantEvents(t)
			s.serve(time.Minute, steady(0, 0))
			s.wantEvents(t)
			s.elect()
			s.serve(time.Hour, steady(0, 0))
			if fault := s.summary().Fault(); fault != "" {
				t.Errorf("the next leader has the fault %q", fault)
			}
		})
	}
}

func TestRequestsWithoutReplicaAreOnlyDisplayed(t *testing.T) {
	s := newShop()
	for range 2 * Window / SampleInterval {
		s.now = s.now.Add(SampleInterval)
		s.record(Counts{Unavailable: 10}, nil)
	}
	if got := s.summary(); got.Recent != (Counts{Unavailable: 240}) || got.Fault() != "" {
		t.Errorf("the summary has %+v, and the fault %q", got.Recent, got.Fault())
	}
}

func TestRebootIsNotBlamedOnRelease(t *testing.T) {
	restarts := cluster.Restarts{Count: 1}
	for name, test := range map[string]struct {
		database cluster.Replica
		isBlamed bool
	}{
		"its node is down":      {cluster.Replica{Node: "down", Phase: cluster.Healthy, HealthyAt: epoch}, false},
		"it restarts":           {cluster.Replica{Phase: cluster.Starting, Restarts: restarts}, false},
		"it restarted long ago": {cluster.Replica{Phase: cluster.Healthy, HealthyAt: epoch, Restarts: restarts}, true},
	} {
		s := newShop()
		s.serve(10*time.Minute, steady(10, 0))
		s.release(2)
		s.serve(3*time.Minute, steady(10, 0))
		s.replicas = map[string]cluster.Replica{"db": test.database}
		s.serve(50*time.Second, steady(10, 10))
		if got := s.summary().Regression; (got != nil) != test.isBlamed {
			t.Errorf("%s: the regression is %+v", name, got)
		}
	}
}

func TestRevisionThatChangesNothingIsNotBlamed(t *testing.T) {
	for image, isBlamed := range map[string]bool{"": false, "shop:2": true} {
		s := newShop()
		s.serve(10*time.Minute, steady(10, 0))
		first := s.view.Deployments["shop"]
		s.release(2)
		second := s.view.Deployments["shop"]
		second.Previous = first
		second.Desired.Services[0].Container.Image = image
		second.Desired.Services[0].SpecHash = image
		s.serve(50*time.Second, steady(10, 4))
		if got := s.summary().Regression; (got != nil) != isBlamed {
			t.Errorf("with the image %q, the regression is %+v", image, got)
		}
	}
}
