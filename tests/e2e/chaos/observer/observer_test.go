package observer

import (
	"errors"
	"io"
	"math/rand/v2"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestImportsNoProductPackage(t *testing.T) {
	const module = "github.com/jaco-sh/jaco/"
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil || !strings.Contains(string(out), module) {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	for path := range strings.FieldsSeq(string(out)) {
		if strings.HasPrefix(path, module) && !strings.HasPrefix(path, module+"tests/") {
			t.Errorf("the observer depends on %s", path)
		}
	}
}

func TestHealthyMeansServed(t *testing.T) {
	status := func(health, state string) *Status {
		return &Status{Nodes: []Node{{Name: "n2", State: state}}, Deployments: []Deployment{{Name: Store, Health: health}}}
	}
	healthy := status("Healthy", "Ready")
	for _, test := range []struct {
		name          string
		usual, middle *Status // middle is the status halfway through the period
		served        bool    // one request is served at that time
		step          time.Duration
		want          int
	}{
		{"all requests fail", healthy, healthy, false, time.Second, 1},
		{"the ingress is NotReady", status("Healthy", "NotReady"), healthy, false, time.Second, 1},
		{"the ingress is Down", status("Healthy", "Down"), healthy, false, time.Second, 0},
		{"one request is served", healthy, healthy, true, time.Second, 0},
		{"one status is Degraded", healthy, status("Degraded", "Ready"), false, time.Second, 0},
		{"one status is missing", healthy, nil, false, time.Second, 0},
		{"the machine stalls", healthy, healthy, false, UnservedPeriod, 0},
	} {
		check, counters, got := healthCheck{}, &traffic{}, 0
		for at := time.Duration(0); at < UnservedPeriod+10*time.Second; at += test.step {
			st := test.usual
			counters.failed++
			if at == (UnservedPeriod / 2).Truncate(time.Second) {
				st = test.middle
				if test.served {
					counters.served++
				}
			}
			got += len(check.update("n1", st, map[route]*traffic{{"n2", Store}: counters}, time.Time{}.Add(at)))
		}
		if got != test.want {
			t.Errorf("%s: %d violations, want %d", test.name, got, test.want)
		}
	}
}

func TestSurfacesAgreeWithClients(t *testing.T) {
	for _, test := range []struct {
		name, health, code, state string
		servedOfThree             int
		period                    time.Duration
		commands, violations      int
	}{
		{"all fail", "Healthy", "", "Ready", 0, AgreementPeriod, 2, 1},
		{"most fail", "Healthy", "", "Ready", 1, AgreementPeriod, 1, 1},
		{"some fail", "Healthy", "", "Ready", 2, AgreementPeriod, 0, 0},
		{"a short failure", "Healthy", "", "Ready", 0, 2 * time.Minute, 0, 0},
		{"the ingress is Down", "Healthy", "", "Down", 0, AgreementPeriod, 0, 0},
		{"a true alarm", "Degraded", "failing-requests", "Ready", 0, AgreementPeriod, 2, 0},
		{"a false alarm", "Degraded", "failing-requests", "Ready", 3, AgreementPeriod, 0, 1},
		{"a recent recovery", "Degraded", "failing-requests", "Ready", 3, 2 * time.Minute, 0, 0},
	} {
		counters, now := &traffic{}, time.Time{}
		for i := range int(test.period / time.Second) {
			now = now.Add(time.Second)
			counters.record(now, now, errorUnless(i%3 < test.servedOfThree))
		}
		d := Deployment{Name: Store, Health: test.health}
		d.Outcome.Code = test.code
		commands, violations := judge(&Status{Nodes: []Node{{Name: "n2", State: test.state}}}, d, map[route]*traffic{{"n2", Store}: counters}, now)
		if len(commands) != test.commands || len(violations) != test.violations {
			t.Errorf("%s: commands %q, violations %q", test.name, commands, violations)
		}
	}
}

func errorUnless(isServed bool) error {
	if isServed {
		return nil
	}
	return errors.New("500 Internal Server Error")
}

// A route that fails two thirds of its requests at random often serves several in a row. That does not end its failure.
func TestRandomFailuresAreJudged(t *testing.T) {
	const surfaceChecks = 10
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		start := time.Unix(0, 0)
		counters := &traffic{recoveredAt: start}
		isJudged := false
		for at := time.Duration(0); at < AgreementPeriod+surfaceChecks*surfaceInterval; at += requestInterval {
			now := start.Add(at)
			counters.record(now, now, errorUnless(random.IntN(3) == 0))
			if at%surfaceInterval == 0 && counters.hasLastingFailure(now) {
				isJudged = true
			}
		}
		if !isJudged {
			t.Errorf("seed %d: the route was never judged", seed)
		}
	}
}

func TestFailureEnds(t *testing.T) {
	start := time.Unix(0, 0)
	end := start.Add(AgreementPeriod)
	for name, test := range map[string]struct {
		recoveredAt time.Time
		isServedNow bool
		want        bool
	}{
		"one fault":             {recoveredAt: start, want: true},
		"two faults":            {recoveredAt: start.Add(time.Minute)},
		"the route works again": {recoveredAt: start, isServedNow: true},
	} {
		counters := &traffic{recoveredAt: test.recoveredAt}
		for now := start; now.Before(end); now = now.Add(requestInterval) {
			counters.record(now, now, errorUnless(false))
		}
		counters.record(end, end, errorUnless(test.isServedNow))
		if got := counters.hasLastingFailure(end); got != test.want {
			t.Errorf("%s: hasLastingFailure = %t, want %t", name, got, test.want)
		}
	}
}

func TestLedger(t *testing.T) {
	l := ledger{}
	if v := slices.Concat(l.add(0, "a"), l.add(2, "c"), l.add(3, "d")); len(v) != 0 {
		t.Errorf("distinct positions gave %q", v)
	}
	if got := l.missing([]string{"a", "not acknowledged", "c", "d"}); got != nil {
		t.Errorf("missing in a complete store = %v", got)
	}
	if got := l.missing([]string{"a", "b", "other"}); !slices.Equal(got, []int{2, 3}) {
		t.Errorf("missing in a forked store = %v, want [2 3]", got)
	}
	if v := l.add(2, "again"); len(v) != 1 {
		t.Errorf("a repeated position gave %q, want one violation", v)
	}
}

func TestOneWriter(t *testing.T) {
	first, restarted, clone := writer{"n3", "a", "1"}, writer{"n3", "a", "2"}, writer{"n4", "a", "1"}
	for _, test := range []struct {
		name string
		seen []writer
		want int
	}{
		{"restart", []writer{first, first, restarted, restarted}, 0},
		{"move", []writer{first, first, clone, clone}, 0},
		{"brief second writer", []writer{first, clone, first}, 1},
		{"lasting second writer", []writer{first, clone, first, clone, first}, 1},
	} {
		check, got := writerCheck{}, 0
		for i, w := range test.seen {
			sent := time.Unix(int64(i), 0)
			got += len(check.update(w, sent, sent.Add(time.Millisecond)))
		}
		if got != test.want {
			t.Errorf("%s: %d violations, want %d", test.name, got, test.want)
		}
	}
}

func TestRecoveredStatus(t *testing.T) {
	n1 := Machine{Name: "n1", Address: netip.MustParseAddr("10.0.0.1")}
	o := New(nil, io.Discard, []Machine{n1})
	for name, damage := range map[string]func(*Status){
		"":              func(*Status) {},
		"no leader":     func(st *Status) { st.Cluster.Leader = "" },
		"not ready":     func(st *Status) { st.Nodes[0].State = "NotReady" },
		"old commit":    func(st *Status) { st.Nodes[0].Accepted = "old" },
		"other address": func(st *Status) { st.Nodes[0].Address = "10.0.0.10:7000" },
		"out of sync":   func(st *Status) { st.Deployments[0].Sync = "OutOfSync" },
		"degraded":      func(st *Status) { st.Deployments[1].Health = "Degraded" },
	} {
		st := &Status{
			Nodes:       []Node{{Name: "n1", Address: "10.0.0.1:7000", State: "Ready", Accepted: "head"}},
			Deployments: []Deployment{{Name: Web, Sync: "Synced", Health: "Healthy"}, {Name: Store, Sync: "Synced", Health: "Healthy"}},
		}
		st.Cluster.Leader = "n1"
		damage(st)
		if err := o.checkStatus(n1, st, "head"); (err == nil) != (name == "") {
			t.Errorf("status with damage %q: error = %v", name, err)
		}
	}
}
