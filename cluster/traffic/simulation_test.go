package traffic

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// visit is the course of one simulated request.
type visit struct {
	outcome Counts
	takes   time.Duration // until the ingress counts the outcome
}

// site simulates one ingress and its leader with the product's timing: the ingress sends a sample SampleInterval after
// its first response, and the leader applies the rules every SampleInterval.
type site struct {
	*shop
	random  *rand.Rand
	pending map[int64]Counts // the outcomes, by the second in which the ingress counts them
	unsent  Counts
	sendAt  time.Time
	phase   int64 // of the leader's timer, in seconds
}

func newSite(seed uint64) *site {
	random := rand.New(rand.NewPCG(seed, 122))
	return &site{shop: newShop(), random: random, pending: map[int64]Counts{}, phase: random.Int64N(5)}
}

// run lets requests arrive for a period. It stops at the first alarm, and returns the time until then.
func (s *site) run(period time.Duration, perSecond float64, next func(*rand.Rand) visit) (_ time.Duration,
	isAlarm bool) {
	for start := s.now; s.now.Sub(start) < period; {
		s.now = s.now.Add(time.Second)
		eachRequest(s.random, perSecond, time.Second, func() { s.arrive(next(s.random)) })
		s.unsent.Add(s.pending[s.now.Unix()])
		delete(s.pending, s.now.Unix())
		switch {
		case s.unsent == Counts{}:
		case s.sendAt.IsZero():
			s.sendAt = s.now.Add(SampleInterval)
		case !s.now.Before(s.sendAt):
			s.record(s.unsent, nil)
			s.unsent = Counts{}
			s.sendAt = time.Time{}
		}
		if s.now.Unix()%5 == s.phase && s.alarm() != "" {
			return s.now.Sub(start), true
		}
	}
	return period, false
}

func (s *site) arrive(r visit) {
	count := func(after time.Duration, c Counts) {
		second := s.now.Add(after).Unix()
		c.Add(s.pending[second])
		s.pending[second] = c
	}
	if r.takes > UnansweredTimeout {
		count(UnansweredTimeout, unanswered)
		r.outcome.Late = 1
	}
	count(r.takes, r.outcome)
}

// mixed returns clients of which a share has one kind of request. Of the other requests, 2% fail.
func mixed(share float64, kind visit) func(*rand.Rand) visit {
	return func(random *rand.Rand) visit {
		switch {
		case random.Float64() < share:
			return kind
		case random.Float64() < 0.02:
			return visit{outcome: failed}
		}
		return visit{outcome: served}
	}
}

// simulatedRuns returns the number of runs of a simulation. The figures in docs/reference/outages.md come from the
// full number.
func simulatedRuns(short, full int) uint64 {
	if testing.Short() {
		return uint64(short)
	}
	return uint64(full)
}

func TestTimeToAlarm(t *testing.T) {
	for _, test := range []struct {
		name      string
		clients   func(*rand.Rand) visit
		perSecond float64
		limit     time.Duration // for 99% of the runs
	}{
		{"all fail", mixed(1, visit{outcome: failed}), 1, 45 * time.Second},
		{"no replica", mixed(1, visit{outcome: Counts{Unavailable: 1}}), 1, 45 * time.Second},
		{"all hang, and clients wait 3 s", mixed(1, visit{abandoned, 3 * time.Second}), 1, time.Minute},
		{"all hang, and clients wait 10 s", mixed(1, visit{unanswered, 10 * time.Second}), 1, time.Minute},
		{"all hang, and clients keep waiting", mixed(1, visit{unanswered, UnansweredTimeout}), 1, 75 * time.Second},
		{"a third hang", mixed(1.0/3, visit{unanswered, 10 * time.Second}), 1, 3 * time.Minute},
		{"a third fail", mixed(1.0/3, visit{outcome: failed}), 1, 3 * time.Minute},
		{"a fifth are for missing URLs", mixed(0.2, visit{outcome: missing}), 1, 4 * time.Minute},
		{"all fail", mixed(1, visit{outcome: failed}), 0.1, 4 * time.Minute},
		{"all fail", mixed(1, visit{outcome: failed}), 20, 45 * time.Second},
		{"a third fail", mixed(1.0/3, visit{outcome: failed}), 20, 3 * time.Minute},
	} {
		var times []time.Duration
		for seed := range simulatedRuns(100, 1000) {
			s := newSite(seed)
			if _, isAlarm := s.run(15*time.Minute, test.perSecond, mixed(0, visit{})); isAlarm {
				t.Fatalf("%s: seed %d raises an alarm before the outage", test.name, seed)
			}
			elapsed, _ := s.run(time.Hour, test.perSecond, test.clients)
			times = append(times, elapsed)
		}
		slices.Sort(times)
		most := times[len(times)*99/100-1]
		t.Logf("%s at %g/s: median %s, 99%% %s, longest %s", test.name, test.perSecond, times[len(times)/2], most,
			times[len(times)-1])
		if most > test.limit {
			t.Errorf("%s at %g/s: 99%% are reported within %s, want %s", test.name, test.perSecond, most, test.limit)
		}
	}
}

// scanner returns clients of which a share is a scanner. One in ten of its requests causes an error.
func scanner(share float64) func(*rand.Rand) visit {
	return func(random *rand.Rand) visit {
		if random.IntN(10) == 0 {
			return mixed(share, visit{outcome: failed})(random)
		}
		return mixed(share, visit{outcome: notFound})(random)
	}
}

// TestDaysWithFalseAlarms simulates days at 1 request/s. Each has a release every four hours, and one change of leader.
func TestDaysWithFalseAlarms(t *testing.T) {
	ordinary := mixed(0, visit{})
	polls := visit{served, 55 * time.Second}
	deletedPages := mixed(0.03, visit{outcome: missing})
	for name, clients := range map[string][2]func(*rand.Rand) visit{ // for 50 minutes of each hour, and for the other 10
		"a steady 2% of errors":        {ordinary, ordinary},
		"a steady 3% of missing URLs":  {deletedPages, deletedPages},
		"a scanner all day":            {scanner(0.8), scanner(0.8)},
		"a scanner each hour":          {ordinary, scanner(0.9)},
		"half are long polls":          {mixed(0.5, polls), mixed(0.5, polls)},
		"at times only long polls":     {mixed(0.2, polls), mixed(1, polls)},
		"redirects":                    {mixed(0.5, visit{outcome: redirected}), mixed(1, visit{outcome: redirected})},
		"a third of the clients leave": {mixed(0.3, visit{abandoned, 2 * time.Second}), ordinary},
	} {
		t.Run(name, func(t *testing.T) {
			days, bad := simulatedRuns(5, 1000), uint64(0)
			for seed := range days {
				if s := newSite(seed); hasFalseAlarm(s, clients) {
					t.Logf("seed %d: %s", seed, s.alarm())
					bad++
				}
			}
			t.Logf("an alarm on %d of %d days", bad, days)
			if 100*bad >= days {
				t.Error("want an alarm on less than 1% of the days")
			}
		})
	}
}

func hasFalseAlarm(s *site, clients [2]func(*rand.Rand) visit) bool {
	for hour := range 24 {
		if hour%4 == 3 { // in a good release, the requests of a few seconds can fail
			if _, isAlarm := s.run(3*time.Second, 1, mixed(1, visit{outcome: failed})); isAlarm {
				return true
			}
			s.release(byte(hour))
		}
		if hour == 13 {
			s.elect()
		}
		for i, period := range []time.Duration{50 * time.Minute, 10 * time.Minute} {
			if _, isAlarm := s.run(period, 1, clients[i]); isAlarm {
				return true
			}
		}
	}
	return false
}
