package traffic

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// request is one request in a simulated canary. The times are in seconds since the new replica became healthy.
type request struct {
	at     float64
	event  float64 // the start of the scenario's event
	number int
	isNew  bool
}

func (r request) during(seconds float64) bool { return r.at >= r.event && r.at < r.event+seconds }

// background is the error rate of a good release.
const background = 0.002

// failsIf returns the given error rate if a condition holds, and otherwise the background rate.
func failsIf(condition bool, rate float64) float64 {
	if condition {
		return rate
	}
	return background
}

// simulateCanary runs a canary of two minutes with Poisson arrivals, and reports whether it fails.
func simulateCanary(random *rand.Rand, perSecond float64, startPeriod time.Duration, errorRate func(request) float64) bool {
	s := newShop()
	s.startCanary(2*time.Minute, startPeriod)
	r := request{at: random.ExpFloat64() / perSecond, event: random.Float64() * 80}
	for r.at < 120 {
		var fresh, old Counts
		end := math.Floor(r.at) + CanarySampleInterval.Seconds()
		for ; r.at < end; r.at += random.ExpFloat64() / perSecond {
			r.number, r.isNew = r.number+1, random.IntN(2) == 0
			result, side := counts(1, 0), &old
			if random.Float64() < errorRate(r) {
				result = counts(1, 1)
			}
			if r.isNew {
				side = &fresh
			}
			side.Add(result)
		}
		s.now = epoch.Add(time.Duration(end) * time.Second)
		if s.record(Counts{}, map[string]Counts{"new": fresh, "old": old}) {
			return true
		}
	}
	return false
}

// TestCanaryVerdicts checks the percentage of canaries that fail, at 0.1, 1 and 50 requests per second.
func TestCanaryVerdicts(t *testing.T) {
	isCold := func(r request) float64 { return failsIf(r.isNew && r.at < 30, 0.3) }
	for _, test := range []struct {
		name        string
		errorRate   func(request) float64
		startPeriod time.Duration
		want        [3]float64
	}{
		{name: "good", errorRate: func(request) float64 { return background }},
		{name: "both versions have 5% errors", errorRate: func(request) float64 { return 0.05 }, want: [3]float64{0, 0, 0.1}},
		{name: "database down for 40 s", errorRate: func(r request) float64 { return failsIf(r.during(40), 1) }},
		{name: "new replica reconnects 3 s later", errorRate: func(r request) float64 { return failsIf(r.during(40) || r.isNew && r.during(43), 1) }},
		{name: "new replica fails for 3 s", errorRate: func(r request) float64 { return failsIf(r.isNew && r.during(3), 1) }, want: [3]float64{0, 0, 1.8}},
		{name: "every second request fails", errorRate: func(r request) float64 { return failsIf(r.number%2 == 0, 1) }, want: [3]float64{0.2, 1.1, 0}},
		{name: "cold for 30 s", errorRate: isCold, want: [3]float64{0, 5, 100}},
		{name: "cold for 30 s, with start_period", errorRate: isCold, startPeriod: 30 * time.Second},
		{name: "bad: 100%", errorRate: func(r request) float64 { return failsIf(r.isNew, 1) }, want: [3]float64{64, 100, 100}},
		{name: "bad: 20%", errorRate: func(r request) float64 { return failsIf(r.isNew, 0.2) }, want: [3]float64{0.3, 77, 100}},
		{name: "bad: 5%", errorRate: func(r request) float64 { return failsIf(r.isNew, 0.05) }, want: [3]float64{0, 0.6, 100}},
		{name: "a migration breaks both versions", errorRate: func(request) float64 { return 1 }},
	} {
		t.Run(test.name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			for i, load := range []struct {
				perSecond float64
				runs      int
			}{{0.1, 2000}, {1, 1500}, {50, 200}} {
				failed := 0
				for range load.runs {
					if simulateCanary(random, load.perSecond, test.startPeriod, test.errorRate) {
						failed++
					}
				}
				got := 100 * float64(failed) / float64(load.runs)
				if t.Logf("%g/s: %.1f%%", load.perSecond, got); math.Abs(got-test.want[i]) > 3 {
					t.Errorf("at %g requests per second, %.1f%% failed, want %g%%", load.perSecond, got, test.want[i])
				}
			}
		})
	}
}

// compareFor records one sample per second, and reports whether the canary has failed.
func (s *shop) compareFor(seconds int, sample map[string]Counts) bool {
	for range seconds {
		s.now = s.now.Add(time.Second)
		s.record(Counts{}, sample)
	}
	return s.Canaries()[web].Failed
}

func TestFailedCanaryNamesCountsAndNodes(t *testing.T) {
	s := newShop()
	s.startCanary(time.Minute, 0)
	if !s.compareFor(60, map[string]Counts{"new": counts(1, 1), "old": counts(1, 0)}) {
		t.Fatal("the canary passed")
	}
	const want = "the new replicas failed 15 of 15 requests, and the old replicas 0 of 15 (counted by n1)"
	if c := s.Canaries()[web]; c.Failure() != want {
		t.Errorf("failure = %q, want %q", c.Failure(), want)
	}
	if s.startCanary(time.Minute, 0); s.compareFor(60, map[string]Counts{"new": counts(1, 0), "old": counts(1, 0)}) {
		t.Error("the next rollout has inherited the failure")
	}
}

func TestMissingCountsFailNoCanary(t *testing.T) {
	for name, sample := range map[string]map[string]Counts{
		"no responses of the old replica": {"new": counts(10, 10)},
		"an unknown replica":              {"gone": counts(10, 10), "old": counts(10, 0)},
		"more errors than requests":       {"new": {Requests: 1, Errors: 10}, "old": counts(10, 0)},
		"negative counts":                 {"new": counts(10, 0), "old": {Requests: 10, Errors: -10}},
		"counts that overflow":            {"new": counts(math.MaxInt64, math.MaxInt64), "old": counts(10, 0)},
	} {
		s := newShop()
		if s.startCanary(time.Minute, 0); s.compareFor(60, sample) {
			t.Errorf("%s: the canary failed", name)
		}
	}
}

// TestNewLeaderFailsNoGoodCanary starts the counts in the middle of an outage that affects both sides.
func TestNewLeaderFailsNoGoodCanary(t *testing.T) {
	s := newShop()
	s.startCanary(2*time.Minute, 0)
	s.now = s.now.Add(time.Minute)
	s.compareFor(2, map[string]Counts{"new": counts(25, 25), "old": counts(25, 0)})
	s.compareFor(10, map[string]Counts{"new": counts(25, 25), "old": counts(25, 25)})
	if s.compareFor(48, map[string]Counts{"new": counts(25, 0), "old": counts(25, 0)}) {
		t.Errorf("the canary failed: %+v", s.Canaries())
	}
}
