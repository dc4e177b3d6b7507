package traffic

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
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

// The beginnings of events.
const (
	begun     = "web: "
	recovered = "web: requests no longer fail"
	replaced  = "web: a new replica is ready, but has served no request yet"
	quiet     = "web: requests failed until "
)

func TestOutageIsReportedOnce(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(10, 0))
	s.serve(25*time.Second, steady(10, 10))
	s.wantEvents(t, "web: 40 of 40 requests failed since 2026-03-01 12:10:05 UTC, with status 500")
	s.serve(time.Hour, steady(10, 10))
	s.serve(25*time.Second, steady(10, 0))
	s.wantEvents(t, begun, recovered)

	s.serve(3*time.Minute, steady(9, 3)) // the outage must not hide this rise
	s.wantEvents(t, begun, recovered, begun)
}

// The main page always fails, while two other URLs work. The service is new, so it has no usual share yet.
func TestBrokenMainPageIsAnOutage(t *testing.T) {
	s := newShop()
	s.serve(10*time.Second, steady(15, 0))
	s.serve(2*time.Minute, steady(15, 5))
	s.wantEvents(t, begun)
	s.serve(24*time.Hour, steady(15, 5))
	if !s.summary().Outage.IsPartial() {
		t.Error("a third of the requests fail, but the outage is not partial")
	}
	s.serve(time.Minute, steady(15, 15))
	if s.summary().Outage.IsPartial() {
		t.Error("the partial outage hides that all requests fail")
	}
	s.serve(time.Minute, steady(15, 0))
	s.wantEvents(t, begun, recovered)
}

// A scanner gets status 404 each second, and an error every ten seconds. A visitor is served twice a minute.
func TestFewErrorsAreNoOutage(t *testing.T) {
	s := newShop()
	sample := int64(0)
	s.serve(time.Hour, func() Counts {
		sample++
		c := Counts{Requests: 5 + sample%2, NotFound: 5, Errors: sample % 2}
		if sample%6 == 0 {
			c.Add(served)
		}
		return c
	})
	s.wantEvents(t)
}

// A tenth of the requests fail. That is a rise only shortly after a release.
func TestSmallRiseAfterRelease(t *testing.T) {
	for delay, want := range map[time.Duration][]string{0: {begun}, ReleasePeriod: nil} {
		s := newShop()
		s.serve(10*time.Minute, steady(50, 0))
		s.release(2)
		s.serve(delay, steady(50, 0))
		s.serve(time.Hour, steady(50, 5))
		s.wantEvents(t, want...)
	}
}

// TestFadingErrorsAfterRelease checks that 24 errors in the two minutes after a release raise an alarm, on a site with
// one request per second.
func TestFadingErrorsAfterRelease(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(5, 0))
	s.release(2)
	s.serve(2*time.Minute, steady(5, 1))
	s.wantEvents(t, begun)
}

func TestRecentRequestsIncludeAnEndedOutage(t *testing.T) {
	s := newShop()
	s.serve(time.Minute, steady(5, 5))
	s.serve(40*time.Second, steady(5, 0))
	if got := s.summary(); got.Outage != nil || got.Recent.total() != 100 || got.Recent.failed() != 60 {
		t.Errorf("summary = %+v, want no outage, and 60 failures in 100 requests", got)
	}
}

func TestBurstIsNoOutage(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(1, 0))
	s.serve(15*time.Second, steady(500, 500))
	for range 20 {
		s.serve(15*time.Second, steady(1, 0))
		s.serve(30*time.Second, steady(0, 0))
	}
	s.wantEvents(t)
}

func TestQuietOutageBecomesANote(t *testing.T) {
	s := newShop()
	s.serve(100*time.Second, steady(1, 1))
	failedAt := s.now
	s.serve(5*time.Minute, steady(0, 0))
	s.wantEvents(t, begun, quiet+TimeText(failedAt))
	if got := s.summary(); got.Outage != nil || !got.LastFailure.Equal(failedAt) {
		t.Errorf("summary = %+v", got)
	}
	if _, active := s.Events(s, s.now); active {
		t.Error("the monitor needs further calls without traffic")
	}
	s.serve(SampleInterval, steady(1, 0))
	if got := s.summary().LastFailure; !got.IsZero() {
		t.Errorf("a served request has left the note of %s", got)
	}
	s.serve(100*time.Second, steady(1, 1))
	s.wantEvents(t, begun, quiet, begun)
	if s.removed = true; len(s.Summaries(s, s.now))+len(s.services) > 0 {
		t.Error("the monitor keeps a removed service")
	}
}

func TestRareRequestsShowAnOutage(t *testing.T) {
	for perMinute, minutes := range map[int64]int{1: 11, 20: 2} {
		s := newShop()
		for range minutes {
			s.serve(SampleInterval, steady(perMinute, perMinute))
			s.serve(time.Minute-SampleInterval, steady(0, 0))
		}
		s.wantEvents(t, begun)
	}
}

func TestMissingReplicaNeedsNoVisitor(t *testing.T) {
	for isPlanned, delay := range map[bool]time.Duration{false: noReplicaDelay, true: replacementDelay} {
		s := newShop()
		s.loseReplica(isPlanned)
		if _, active := s.Events(s, s.now); !active {
			t.Error("the monitor would not be called again")
		}
		s.serve(delay-SampleInterval, steady(0, 0))
		s.wantEvents(t)
		s.serve(time.Hour, steady(0, 0))
		s.wantEvents(t, "web: no replica")
		s.SetMissing(nil, s.now)
		s.serve(SampleInterval, steady(0, 0))
		s.wantEvents(t, begun, replaced)
	}
}

func TestRequestsWithoutReplicaFail(t *testing.T) {
	for name, test := range map[string]struct {
		prepare  func(*shop)
		isOutage bool
	}{
		"the service has run": {func(*shop) {}, true},
		"a first rollout":     {func(s *shop) { s.status.Converged = signing.Hash{} }, false},
		"scaled to 0":         {func(s *shop) { s.accept(2, desired.Service{Name: "web"}) }, false},
	} {
		s := newShop()
		test.prepare(s)
		s.serve(30*time.Second, repeated(Counts{Unavailable: 5}))
		if reason := s.reason(); (reason != "") != test.isOutage {
			t.Errorf("%s: the outage is %q", name, reason)
		}
	}
}

func TestRolloutEndsAnOutage(t *testing.T) {
	s := newShop()
	s.serve(time.Minute, steady(8, 8))
	began := s.summary().Outage.Began
	s.release(2)
	s.serve(SampleInterval, steady(0, 0))
	s.wantEvents(t, begun, replaced)
	s.serve(30*time.Second, steady(8, 8))
	if o := s.summary().Outage; o == nil || !o.Began.Equal(began) {
		t.Errorf("the release is broken too, so the outage must continue the one of %s: %+v", began, o)
	}
}

func TestFailingPathsAreBounded(t *testing.T) {
	var f Failures
	for i := range 10_000 {
		f.Record(500, fmt.Sprint("/scan/", i, strings.Repeat("\xff.", 4000)))
		if i%10 == 0 {
			f.Record(502, "/checkout")
		}
	}
	forged := Failures{Statuses: map[int]int64{200: 1, 503: -1}, Paths: map[string]int64{"/forged": 1 << 62}}
	s := newShop()
	for _, failures := range []Failures{f, forged} {
		s.Record("n1", Sample{{Deployment: "shop", Service: "web", Counts: counts(9, 9), Failures: failures}}, s, s.view,
			s.now)
	}
	paths := s.summary().Paths
	isTooLong := func(p FailingPath) bool { return len(p.Path) > 2*maxPathBytes }
	if len(f.Paths) > maxKinds || len(paths) != MaxPaths || slices.ContainsFunc(paths, isTooLong) {
		t.Fatalf("the ingress keeps %d paths, and the summary has %v", len(f.Paths), paths)
	}
	if want := (FailingPath{"/checkout", 1000}); paths[0] != want {
		t.Errorf("the first path is %v, want %v", paths[0], want)
	}
}

func TestHangIsAnOutageDespiteLongPolls(t *testing.T) {
	s := newShop()
	s.serve(time.Hour, repeated(Counts{Requests: 10, Unanswered: 5, Successes: 5, Late: 5}))
	s.serve(3*time.Minute, repeated(Counts{Requests: 5, Unanswered: 5}))
	s.wantEvents(t, begun)
}

// An outage must not begin before the release that has caused it. Otherwise the release would count as its repair.
func TestOutageBeginsAfterItsRelease(t *testing.T) {
	tests := map[string]func(*shop){
		"a burst of errors half a minute earlier": func(s *shop) {
			s.serve(2*SampleInterval, steady(75, 75))
			s.serve(30*time.Second, steady(75, 0))
			s.release(2)
		},
		"another node's sample just before the release": func(s *shop) {
			s.now = s.now.Add(SampleInterval)
			s.record(counts(5, 0), nil)
			s.now = s.now.Add(time.Second)
			s.release(2)
			s.now = s.now.Add(3 * time.Second)
			s.record(counts(75, 19), nil)
		},
	}
	for name, release := range tests {
		t.Run(name, func(t *testing.T) {
			s := newShop()
			s.serve(10*time.Minute, steady(75, 0))
			release(s)
			s.serve(time.Minute, steady(75, 19))
			releasedAt := s.service.Rollout.StartedAt
			if o := s.summary().Outage; o == nil || o.Began.Before(releasedAt) {
				t.Errorf("the outage is %+v, want one that began after %s", o, releasedAt)
			}
			if len(s.events) != 1 {
				t.Errorf("the events are %q, want one", s.events)
			}
		})
	}
}

func TestShortBurstDoesNotHideTheNextOutage(t *testing.T) {
	s := newShop()
	s.serve(30*time.Second, steady(75, 0))
	s.serve(2*SampleInterval, steady(75, 75))
	s.serve(Window+SampleInterval, steady(75, 0))
	s.release(2)
	s.serve(time.Minute, steady(75, 19))
	s.wantEvents(t, begun)
}

// The chat reports a recovery 45 s after the end of an outage, so a relapse must be found earlier.
func TestRolloutThatRepairsNothingIsNoticedSoon(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(6, 0))
	s.serve(3*time.Minute, steady(6, 3))
	began := s.summary().Outage.Began
	s.release(2)
	s.serve(35*time.Second, steady(6, 3))
	if o := s.summary().Outage; o == nil || !o.Began.Equal(began) {
		t.Errorf("the outage is %+v, want the one of %s", o, began)
	}
}

func TestPartialOutageEndsSoonAfterItsLastFailure(t *testing.T) {
	s := newShop()
	s.serve(3*time.Minute, steady(6, 3))
	s.serve(30*time.Second, steady(6, 0))
	if s.reason() == "" {
		t.Error("36 served requests have ended the outage")
	}
	s.serve(10*time.Second, steady(6, 0))
	if reason := s.reason(); reason != "" {
		t.Errorf("the outage continues: %s", reason)
	}
}

func TestBadReleaseAfterARepairBeginsItsOwnOutage(t *testing.T) {
	s := newShop()
	s.serve(3*time.Minute, steady(5, 2))
	s.serve(25*time.Second, steady(5, 0))
	if s.reason() == "" {
		t.Fatal("the first outage has already ended")
	}
	s.now = s.now.Add(time.Second)
	s.release(2)
	s.serve(time.Minute, steady(5, 5))
	releasedAt := s.service.Rollout.StartedAt
	if o := s.summary().Outage; o == nil || o.Began.Before(releasedAt) {
		t.Errorf("the outage is %+v, want one that began after %s", o, releasedAt)
	}
}
