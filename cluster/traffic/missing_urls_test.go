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

func TestMissingURLsAreReportedUntilTheyAreServed(t *testing.T) {
	s := shopWithDeletedRows(t)
	s.release(2) // restores no data
	s.serve(3*time.Hour, quarterMissing)
	if got := s.summary(); got.MissingURLs == nil || got.Outage != nil || len(got.Paths) != MaxPaths {
		t.Errorf("after three hours, the summary is %+v", got)
	}
	s.serve(2*time.Minute, steady(8, 0))
	if got := s.summary(); got.MissingURLs != nil || got.Paths != nil {
		t.Errorf("after the restore, the summary is %+v", got)
	}
	s.wantEvents(t, missingEvent)

	s.serve(2*time.Hour, steady(8, 0))
	s.serve(2*time.Minute, quarterMissing)
	s.wantEvents(t, missingEvent, "web: since 2026-03-01 18:04:05 UTC")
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
