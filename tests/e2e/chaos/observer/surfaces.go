package observer

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// AgreementPeriod defines two properties. If a live ingress node has failed most requests of a deployment in each minute
// of this period, no surface may say that the deployment is healthy. If every node has served all of them for this period,
// no surface may say that its clients get errors.
const AgreementPeriod = 3 * time.Minute

// surfaceInterval is the time between two checks of one node's surfaces.
const surfaceInterval = 10 * time.Second

// clientCodes are the codes with which a status says that clients get errors.
var clientCodes = []string{"failing-requests", "ingress-not-ready", "no-certificate"}

// result is the result of one request.
type result struct {
	at       time.Time
	isServed bool
}

// history holds a route's results of the last AgreementPeriod, oldest first.
type history []result

func (h *history) add(r result) {
	*h = append(slices.DeleteFunc(*h, func(old result) bool { return r.at.Sub(old.at) > AgreementPeriod }), r)
}

// inEachMinute reports whether a condition holds in each minute of the last AgreementPeriod, and each has enough requests.
func (h *history) inEachMinute(now time.Time, holds func(served, failed int) bool) bool {
	for age := time.Duration(0); age < AgreementPeriod; age += time.Minute {
		served, failed := 0, 0
		for _, r := range *h {
			switch elapsed := now.Sub(r.at); {
			case elapsed < age || elapsed >= age+time.Minute:
			case r.isServed:
				served++
			default:
				failed++
			}
		}
		if served+failed < minSamples || !holds(served, failed) {
			return false
		}
	}
	return true
}

func mostFail(served, failed int) bool { return failed > served }
func allFail(served, _ int) bool       { return served == 0 }
func noneFails(_, failed int) bool     { return failed == 0 }

// hasLastingFailure reports whether a route still fails, and has failed most requests in each minute of the last
// AgreementPeriod. Failures before the cluster's last recovery belong to another fault, and do not count.
func (t *traffic) hasLastingFailure(now time.Time) bool {
	stillFails := len(t.streak) == 0
	return stillFails && now.Sub(t.recoveredAt) >= AgreementPeriod && t.recent.inEachMinute(now, mostFail)
}

// judge returns the surfaces of a node that must not say "healthy", as arguments of the CLI, and the violations in its status.
func judge(st *Status, d Deployment, routes map[route]*traffic, now time.Time) (mustFail [][]string, violations []string) {
	isServed := len(st.Nodes) > 0
	for _, n := range st.Nodes {
		t := routes[route{n.Name, d.Name}]
		isServed = isServed && t != nil && t.recent.inEachMinute(now, noneFails)
		failsClients := n.Alive() && t != nil && t.hasLastingFailure(now)
		if !failsClients || mustFail != nil { // one failing node is enough
			continue
		}
		mustFail = [][]string{{"status", d.Name, "--exit-code"}}
		if t.recent.inEachMinute(now, allFail) { // any client can cause some errors, so only these block a receipt
			mustFail = append(mustFail, []string{"status", d.Name, "--receipt"})
		}
		if d.Health == "Healthy" {
			violations = append(violations, fmt.Sprintf("%s is Healthy, but %s has failed most of its requests for %s", d.Name, n.Name, AgreementPeriod))
		}
	}
	if isServed && slices.Contains(clientCodes, d.Outcome.Code) {
		violations = append(violations, fmt.Sprintf("all requests of %s were served for %s, but status says: %s", d.Name, AgreementPeriod, d.Reason))
	}
	return mustFail, violations
}

// pollSurfaces compares a node's status, --exit-code and --receipt with the results of the requests.
func (o *Observer) pollSurfaces(ctx context.Context, m Machine) {
	var commands [][]string
	o.mu.Lock()
	if st := o.statuses[m.Name]; st != nil {
		for _, d := range st.Deployments {
			mustFail, violations := judge(st, d, o.traffic, time.Now())
			commands = append(commands, mustFail...)
			for _, v := range violations {
				o.report("on " + m.Name + ", " + v)
			}
		}
	}
	o.mu.Unlock()
	for _, args := range commands {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		_, err := m.Jaco(call, args...)
		cancel()
		o.mu.Lock()
		if o.checked[m.Name]++; err == nil {
			o.report(fmt.Sprintf("on %s, jaco %v succeeds, although requests have failed for %s", m.Name, args, AgreementPeriod))
		}
		o.mu.Unlock()
	}
}

// SurfaceChecks returns how many commands on a node were checked during a long failure of requests.
func (o *Observer) SurfaceChecks(node string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.checked[node]
}
