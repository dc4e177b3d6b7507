package traffic

import (
	"testing"
	"time"
)

// quarterMissing is a sample in which a quarter of the requests are for missing URLs.
var quarterMissing = repeated(Counts{Requests: 8, Successes: 6, NotFound: 2, Missing: 2})

const missingEvent = "web: since 2026-03-01 13:00:05 UTC, at least 10 URLs that were served before get status 404 (25%"

// shopWithDeletedRows returns a shop that has served all requests for an hour, and has then had missing URLs for two
// minutes.
func shopWithDeletedRows(t *testing.T) *shop {
	s := newShop()
	s.serve(time.Hour, steady(8, 0))
	s.serve(2*time.Minute, quarterMissing)
	s.wantEvents(t, missingEvent)
	return s
}

// serveAgain records the requests after a restore.
func serveAgain(s *shop) {
	s.serve(time.Minute, repeated(Counts{Requests: 8, Successes: 8, Returned: 1}))
	s.serve(time.Minute, steady(8, 0))
}

func TestMissingURLsAreReportedUntilTheyAreServed(t *testing.T) {
	s := shopWithDeletedRows(t)
	s.release(2) // restores no data
	s.serve(3*time.Hour, quarterMissing)
	if got := s.summary(); got.MissingURLs == nil || got.Outage != nil || len(got.Paths) != MaxPaths {
		t.Errorf("after three hours, the summary is %+v", got)
	}
	s.serve(2*time.Minute, steady(8, 0))
	if got := s.summary().MissingURLs; got.IsResolved() {
		t.Error("the warning is resolved, although clients have only stopped requesting the URLs")
	}
	serveAgain(s)
	if got := s.summary(); !got.MissingURLs.IsResolved() || got.Paths != nil {
		t.Errorf("after the restore, the summary is %+v", got)
	}
	s.wantEvents(t, missingEvent)

	s.serve(2*time.Hour, steady(8, 0))
	s.serve(2*time.Minute, quarterMissing)
	s.wantEvents(t, missingEvent, "web: since 2026-03-01 18:06:05 UTC")
}

func TestMissingURLsHideNoLargerLoss(t *testing.T) {
	s := shopWithDeletedRows(t)
	s.serve(5*time.Minute, quarterMissing)
	s.serve(time.Hour, repeated(Counts{Requests: 8, NotFound: 8, Missing: 8}))
	s.wantEvents(t, missingEvent, "web: since 2026-03-01 13:07:05 UTC")
}

func TestMissingURLsOnAQuietSiteWereLostEarlier(t *testing.T) {
	s := newShop()
	s.missingServedAt = s.now
	s.serve(time.Hour, steady(8, 0))
	s.serve(2*time.Minute, quarterMissing)
	if got := s.summary().MissingURLs; got == nil || !got.ServedAt.Equal(s.missingServedAt) {
		t.Errorf("the warning is %+v, but the URLs were last served at %s", got, s.missingServedAt)
	}
}

// After a reboot, the ingress does not know the missing URLs.
func TestMissingURLsAfterAReboot(t *testing.T) {
	quarterNotFound := repeated(Counts{Requests: 8, Successes: 6, NotFound: 2})
	s := shopWithDeletedRows(t)
	s.elect()
	s.release(2) // restores no data
	s.serve(time.Hour, quarterNotFound)
	if s.summary().MissingURLs.IsResolved() {
		t.Error("the warning is resolved, although the URLs still get status 404")
	}
	s.release(3)
	s.serve(2*time.Minute, steady(8, 0))
	if !s.summary().MissingURLs.IsResolved() {
		t.Error("the warning has outlasted a restore")
	}

	s = shopWithDeletedRows(t)
	s.elect()
	s.serve(time.Hour, quarterNotFound)
	s.serve(2*time.Minute, quarterMissing)
	s.wantEvents(t, "web: since 2026-03-01 14:02:05 UTC")
}

func TestMissingURLsAreNotReportedAgainByANewLeader(t *testing.T) {
	s := shopWithDeletedRows(t)
	s.elect()
	s.serve(time.Hour, quarterMissing)
	s.wantEvents(t)
}

func TestMissingURLsOutlastTheLeader(t *testing.T) {
	s := shopWithDeletedRows(t)
	want := *s.summary().MissingURLs
	recorded := s.elect()
	s.serve(time.Hour, steady(8, 0))
	if got := s.summary().MissingURLs; got == nil || *got != want || len(s.events) > 0 {
		t.Fatalf("the new leader has the warning %+v and the events %q, want %+v", got, s.events, want)
	}
	if changes := s.FaultChanges(s, recorded, s.now); !changes.IsEmpty() {
		t.Errorf("the new leader records %+v", changes)
	}
	serveAgain(s)
	if recorded = s.recordFaults(recorded); len(recorded) != 1 || !MissingURLsOf(recorded[0]).IsResolved() {
		t.Errorf("after the restore, the records are %+v", recorded)
	}
	s.now = s.now.Add(ServedURLLifetime)
	if recorded = s.recordFaults(recorded); len(recorded) > 0 {
		t.Errorf("after a day, the records are %+v", recorded)
	}
}

func TestMissingURLsExpireWithoutRequests(t *testing.T) {
	s := shopWithDeletedRows(t)
	s.now = s.now.Add(8 * time.Hour)
	if _, active := s.Events(s, s.now); active || s.summary().MissingURLs == nil {
		t.Errorf("in the morning, the monitor is active: %t, and the summary is %+v", active, s.summary())
	}
	s.now = s.now.Add(ServedURLLifetime)
	if alarm := s.alarm(); alarm != "" {
		t.Errorf("after a day, the warning is %q", alarm)
	}
}

func TestMissingURLsHideNoOutage(t *testing.T) {
	s := shopWithDeletedRows(t)
	s.serve(time.Minute, steady(8, 8))
	s.wantEvents(t, missingEvent, begun)
}

func TestHarmlessMissingURLs(t *testing.T) {
	for name, run := range map[string]func(*shop){
		"a few removed pages": func(s *shop) {
			s.missingURLs = minMissingURLs - 1
			s.serve(time.Hour, quarterMissing)
		},
		"a few requests, which can be chance": func(s *shop) {
			s.serve(90*time.Second, repeated(Counts{Requests: 8, Successes: 7, NotFound: 1, Missing: 1}))
			s.serve(time.Hour, steady(8, 0))
		},
		"private pages, which some clients request without a login": func(s *shop) {
			s.serve(time.Hour, repeated(Counts{Requests: 9, Successes: 6, NotFound: 3, Missing: 3, Returned: 2}))
		},
		"one burst": func(s *shop) {
			s.serve(2*SampleInterval, repeated(Counts{Requests: 50, NotFound: 50, Missing: 50}))
			s.serve(time.Hour, steady(8, 0))
		},
		"a new leader, which has not seen the usual share": func(s *shop) {
			s.elect()
			s.serve(time.Hour, quarterMissing)
		},
	} {
		s := newShop()
		s.serve(time.Hour, steady(8, 0))
		if run(s); len(s.events) > 0 {
			t.Errorf("%s: events = %q", name, s.events)
		}
	}
}
