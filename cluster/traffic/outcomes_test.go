package traffic

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// The outcomes of one request.
var (
	served     = Counts{Requests: 1, Successes: 1}
	redirected = Counts{Requests: 1}
	failed     = Counts{Requests: 1, Errors: 1}
	unanswered = Counts{Requests: 1, Unanswered: 1}
	notFound   = Counts{Requests: 1, NotFound: 1}
	missing    = Counts{Requests: 1, NotFound: 1, Missing: 1}
	abandoned  = Counts{Requests: 1, Abandoned: 1}
	// longPoll is unanswered after UnansweredTimeout, and succeeds later.
	longPoll = Counts{Requests: 2, Unanswered: 1, Successes: 1, Late: 1}
)

// clientMix gives the outcome of a request. The parameter kind is a random number below 1, which selects the client.
type clientMix func(kind float64, isNew bool) Counts

// withShare returns a mix in which a share of the requests has the given outcomes on the old and the new release.
func withShare(share float64, onOld, onNew Counts) clientMix {
	return func(kind float64, isNew bool) Counts {
		switch {
		case kind >= share && kind < 1-background:
			return served
		case kind >= share:
			return failed
		case isNew:
			return onNew
		}
		return onOld
	}
}

// withBrokenRelease returns a mix in which the new release gives every request the same outcome.
func withBrokenRelease(old clientMix, outcome Counts) clientMix {
	return func(kind float64, isNew bool) Counts {
		if isNew {
			return outcome
		}
		return old(kind, false)
	}
}

// eachRequest calls a function for each request that arrives in a period, by a Poisson process.
func eachRequest(random *rand.Rand, perSecond float64, period time.Duration, each func()) {
	for at := random.ExpFloat64() / perSecond; at < period.Seconds(); at += random.ExpFloat64() / perSecond {
		each()
	}
}

// failsCanary runs a canary of two minutes. If the leader changes, it does so after one minute, and the canary starts again.
func failsCanary(random *rand.Rand, perSecond float64, mix clientMix, changesLeader bool) bool {
	s, seconds := newShop(), 120
	s.startCanary(2*time.Minute, 0)
	if changesLeader {
		seconds += 60
	}
	for second := range seconds {
		if changesLeader && second == 60 {
			s.Monitor = Monitor{}
		}
		var fresh, old Counts
		eachRequest(random, perSecond, time.Second, func() {
			if random.IntN(2) == 0 {
				fresh.Add(mix(random.Float64(), true))
			} else {
				old.Add(mix(random.Float64(), false))
			}
		})
		s.now = s.now.Add(time.Second)
		if s.record(Counts{}, map[string]Counts{"new": fresh, "old": old}) {
			return true
		}
	}
	return false
}

// isReported runs the old release for 15 minutes, and reports whether the new release causes an event in its first 15 minutes.
func isReported(random *rand.Rand, perSecond float64, mix clientMix) bool {
	s := newShop()
	sample := func(isNew bool) func() Counts {
		return func() (c Counts) {
			eachRequest(random, perSecond, SampleInterval, func() { c.Add(mix(random.Float64(), isNew)) })
			return c
		}
	}
	s.serve(15*time.Minute, sample(false))
	s.events = nil
	s.release(2)
	s.serve(15*time.Minute, sample(true))
	return len(s.events) > 0
}

// percentOf returns how often a trial is true.
func percentOf(runs int, trial func() bool) float64 {
	count := 0
	for range runs {
		if trial() {
			count++
		}
	}
	return 100 * float64(count) / float64(runs)
}

// TestFalseAlarms runs good releases among clients whose requests are not served.
func TestFalseAlarms(t *testing.T) {
	runs, limit := 1000, 1.0
	if testing.Short() {
		runs, limit = 100, 3 // few runs give a noisy rate
	}
	for name, mix := range map[string]clientMix{
		"long polls":                  withShare(0.5, longPoll, longPoll),
		"scanners":                    withShare(0.8, notFound, notFound),
		"impatient clients":           withShare(0.1, unanswered, unanswered),
		"very impatient clients":      withShare(0.3, served, abandoned),
		"slow uploads that end early": withShare(0.5, Counts{}, Counts{}), // the ingress does not count them
		"a new URL for long polls":    withShare(0.3, notFound, longPoll),
		"requests for a removed URL":  withShare(0.5, served, notFound),
		"a new login for every page":  withShare(1, served, redirected),
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			for _, perSecond := range []float64{0.1, 1, 10} {
				canary := percentOf(runs, func() bool { return failsCanary(random, perSecond, mix, false) })
				elected := percentOf(runs, func() bool { return failsCanary(random, perSecond, mix, true) })
				reported := percentOf(runs, func() bool { return isReported(random, perSecond, mix) })
				t.Logf("%g/s: canary %.1f%%, with a new leader %.1f%%, reported %.1f%%", perSecond, canary, elected, reported)
				if max(canary, elected, reported) > limit {
					t.Errorf("at %g requests per second, the false alarms exceed %g%%", perSecond, limit)
				}
			}
		})
	}
}

func TestReleaseThatServesNothing(t *testing.T) {
	ordinary, scanned := withShare(0, served, served), withShare(0.7, notFound, notFound)
	for name, mix := range map[string]clientMix{
		"hangs":                       withBrokenRelease(ordinary, unanswered),
		"hangs among scanners":        withBrokenRelease(scanned, unanswered),
		"hangs for impatient clients": withBrokenRelease(ordinary, abandoned),
		"only 404":                    withBrokenRelease(ordinary, notFound),
		"only 404 among scanners":     withBrokenRelease(scanned, notFound),
		"only errors among scanners":  withBrokenRelease(scanned, failed),
	} {
		random := rand.New(rand.NewPCG(1, 2))
		canary := percentOf(50, func() bool { return failsCanary(random, 2, mix, true) })
		reported := percentOf(50, func() bool { return isReported(random, 2, mix) })
		if canary < 100 || reported < 100 {
			t.Errorf("%s: %g%% of the canaries failed, and %g%% of the releases were reported", name, canary, reported)
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	if got := percentOf(50, func() bool { return failsCanary(random, 10, withShare(0.2, served, unanswered), false) }); got < 100 {
		t.Errorf("a fifth of the requests hang, and %g%% of the canaries failed", got)
	}
}

func repeated(c Counts) func() Counts { return func() Counts { return c } }

func TestReleaseWithOnly404IsReportedUntilItServes(t *testing.T) {
	s := newShop()
	s.serve(10*time.Minute, steady(8, 0))
	s.release(2)
	s.serve(SampleInterval, steady(8, 0)) // the last responses of the old replicas
	s.serve(time.Hour, repeated(notFound))
	const fault = "web: the release has served no request since 2026-03-01 12:10:05 UTC, and responds with status 404"
	s.wantEvents(t, fault)
	s.serve(time.Minute, repeated(served))
	s.wantEvents(t, fault, recovered)
}

func TestServiceThatStopsRespondingIsFailing(t *testing.T) {
	s := newShop()
	s.serve(time.Hour, steady(8, 0))
	s.serve(3*time.Minute, repeated(unanswered))
	if got, want := s.reason(), "36 of 36 requests failed since 2026-03-01 13:00:05 UTC, without a response"; got != want {
		t.Errorf("fault = %q, want %q", got, want)
	}
}

func TestBadReplicaIsNamed(t *testing.T) {
	s := newShop()
	bad := cluster.Replica{Deployment: "shop", Service: "web", Slot: 2, Node: "n3"}
	s.replicas = map[string]cluster.Replica{"bad": bad}
	serve := func(others, own Counts) string {
		others.Add(own)
		for range 3 * time.Minute / SampleInterval {
			s.now = s.now.Add(SampleInterval)
			s.Record("n1", Sample{{Deployment: "shop", Service: "web", Counts: others, Replicas: map[string]Counts{"bad": own}}}, s, s.view, s.now)
			s.summary()
		}
		return s.reason()
	}
	const named = "replica web.2 on node n3 failed 48 of 48 requests in the last 2 minutes, with a server error"
	if fault := serve(counts(4, 4), counts(2, 2)); strings.Contains(fault, "replica") {
		t.Errorf("all replicas fail, and the fault is %q", fault)
	}
	if fault, want := serve(counts(40, 0), counts(2, 2)), named; !strings.HasSuffix(fault, want) {
		t.Errorf("fault = %q, want %q", fault, want)
	}
	bad.Stop = true
	s.replicas["bad"] = bad
	if fault := s.reason(); fault != "" {
		t.Errorf("the replica is being replaced, and the fault is %q", fault)
	}
}

// The default interval of a healthcheck, 30 s, extends the warm-up.
func TestWarmUpLeavesTimeToJudge(t *testing.T) {
	for period, outcome := range map[time.Duration]Counts{30 * time.Second: failed, time.Minute: notFound} {
		s := newShop()
		s.startCanary(period, 30*time.Second)
		if !s.compareFor(int(period.Seconds())-1, map[string]Counts{"new": outcome, "old": served}) {
			t.Errorf("a canary of %s has passed with %+v", period, outcome)
		}
	}
}

func TestBrokenLinkBlamesNoReplica(t *testing.T) {
	s := newShop()
	s.replicas = map[string]cluster.Replica{"only": {Deployment: "shop", Service: "web"}}
	s.serve(3*time.Minute, func() Counts {
		lost := counts(2, 2)
		s.Record("n2", Sample{{Deployment: "shop", Service: "web", Counts: lost, Replicas: map[string]Counts{"only": lost}}}, s, s.view, s.now)
		return counts(4, 0)
	})
	if reason := s.reason(); !strings.Contains(reason, "requests failed") || strings.Contains(reason, "replica") {
		t.Errorf("one ingress node fails all its requests, and the outage is %q", reason)
	}
}

func TestScalingEndsNoFault(t *testing.T) {
	s := newShop()
	s.serve(3*time.Minute, repeated(abandoned))
	rollout := s.service.Rollout
	s.release(2)
	s.service.Rollout = rollout
	s.serve(time.Minute, repeated(Counts{}))
	s.wantEvents(t, begun)
	s.serve(2*SampleInterval, repeated(served))
	s.wantEvents(t, begun, recovered)
}
