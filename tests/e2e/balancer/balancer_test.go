package balancer

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// watchPeriod is how long an answer must stay the same. It covers several of a node's probes.
const watchPeriod = 12 * time.Second

// TestHealthCheck runs its steps on one cluster.
func TestHealthCheck(t *testing.T) {
	s := newSite(t)
	for _, step := range []struct {
		name string
		run  func(*site)
	}{
		{"a node is cut off", cutOffNode},
		{"a node misses an update", missedUpdate},
		{"the nodes ignore pings", ignoredPings},
		{"a node is drained", drainedNode},
		{"the leader dies and boots", lostLeader},
		{"no node is ready", noReadyNode},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			s.In(t)
			step.run(s)
		})
		if !passed {
			return
		}
	}
}

func cutOffNode(s *site) {
	l := s.startClients()
	s.cutOff()
	s.awaitInUse(s.without(s.other)...)
	s.awaitServed(l)
	s.keepsAnswering(http.StatusServiceUnavailable, s.other)
	l.Stop()
	s.Check(s.Rig.Heal(s.T.Context()))
	s.awaitInUse(s.Members()...)
	s.awaitRoute(s.other)
	s.MeshReady(timeout)
}

// missedUpdate replaces the replica while jacod is down on another node, whose edge keeps the old routes.
func missedUpdate(s *site) {
	l := s.startClients()
	s.Kill(s.other)
	s.Leader()
	s.Commit(s.files("2"))
	s.Push()
	rig.Eventually(s.T, timeout, "the outdated node to leave", func(ctx context.Context) (bool, string) {
		s.get(ctx, s.Rig.LAN.Address, "shop.test", "/")
		return s.get(ctx, s.other.Node.Address, "", readyPath) == http.StatusServiceUnavailable, ""
	})
	s.awaitInUse(s.without(s.other)...)
	s.awaitServed(l)
	l.Stop()
	s.Start(s.other)
	s.awaitInUse(s.Members()...)
	s.Settle(timeout)
	s.awaitRoute(s.other)
}

func ignoredPings(s *site) {
	ignore := func(value int) {
		for _, m := range s.Members() {
			line := fmt.Sprintf("echo %d > /proc/sys/net/ipv4/icmp_echo_ignore_all", value)
			rig.Must[string](s.T)(m.Node.Run(s.T.Context(), "sh", "-c", line))
		}
	}
	ignore(1)
	s.keepsAnswering(http.StatusOK, s.Members()...)
	ignore(0)
}

func drainedNode(s *site) {
	s.Deploy(map[string]string{"cluster.yaml": fmt.Sprintf("nodes: {%s: {availability: drain}}\n", s.other.Name())})
	s.awaitInUse(s.without(s.other)...)
	s.awaitRoute(s.other)
	s.Deploy(map[string]string{"cluster.yaml": "nodes: {}\n"})
	s.awaitInUse(s.Members()...)
}

// lostLeader checks that the other nodes stay ready. The old leader misses a new route, and must not be ready
// before it has that route.
func lostLeader(s *site) {
	leader := s.Leader()
	s.Check(leader.Node.PowerOff(s.T.Context()))
	s.keepsAnswering(http.StatusOK, s.without(leader)...)
	s.awaitInUse(s.without(leader)...)
	s.Leader()
	s.Commit(map[string]string{routesFile: routes + "  - {domain: new.test, tls: off, service: web, port: 8080}\n"})
	s.Push()
	hasRoute := func(ctx context.Context, m stage.Member) bool {
		code := s.get(ctx, m.Node.Address, "new.test", "/")
		return code != 0 && code != http.StatusNotFound
	}
	rig.Eventually(s.T, timeout, "the new route", func(ctx context.Context) (bool, string) { return hasRoute(ctx, s.Any()), "" })
	s.Check(leader.Node.PowerOn(s.T.Context()))
	s.Start(leader)
	s.awaitStatus(leader, "", readyPath, http.StatusOK)
	if !hasRoute(s.T.Context(), leader) {
		s.T.Fatal(leader.Name(), "is ready, but lacks the route that it missed")
	}
	s.awaitInUse(s.Members()...)
	s.Settle(timeout)
	s.awaitRoute(s.other)
}

// noReadyNode leaves only a node without the replica. HAProxy must still pass requests to that node.
func noReadyNode(s *site) {
	for _, m := range s.without(s.other) {
		s.Check(m.Node.PowerOff(s.T.Context()))
	}
	s.awaitInUse()
	rig.Eventually(s.T, timeout, "a response through HAProxy", func(ctx context.Context) (bool, string) {
		got := s.get(ctx, s.Rig.LAN.Address, "unknown.test", "/")
		return got == http.StatusNotFound, fmt.Sprint("status ", got)
	}, s.haproxy)
}

// keepsAnswering fails the test if one of the nodes responds to the check with another status within watchPeriod.
func (s *site) keepsAnswering(want int, members ...stage.Member) {
	s.T.Helper()
	for end := time.Now().Add(watchPeriod); time.Now().Before(end); stage.Pass(s.T, 200*time.Millisecond) {
		for _, m := range members {
			if got := s.get(s.T.Context(), m.Node.Address, "", readyPath); got != want {
				s.T.Fatal(m.Name(), "responds to the check with", got, "instead of", want)
			}
		}
	}
}

func (s *site) awaitRoute(m stage.Member) {
	s.T.Helper()
	s.awaitStatus(m, "shop.test", "/", http.StatusOK)
}

func (s *site) awaitStatus(m stage.Member, host, path string, want int) {
	s.T.Helper()
	rig.Eventually(s.T, timeout, fmt.Sprintf("status %d for %s%s on %s", want, host, path, m.Name()), func(ctx context.Context) (bool, string) {
		got := s.get(ctx, m.Node.Address, host, path)
		return got == want, fmt.Sprint("status ", got)
	})
}

// BenchmarkCutOff reports the time from the partition until the last failed request has ended. Each request
// uses a new connection, because a client silently repeats a request whose reused connection is closed.
func BenchmarkCutOff(b *testing.B) {
	const confirmPeriod = 20 * time.Second
	s := newSite(b)
	for _, m := range s.Members() {
		s.awaitRoute(m)
	}
	s.awaitInUse(s.Members()...)
	start := time.Now()
	s.cutOff()
	var failing time.Duration
	for time.Since(start) < failing+confirmPeriod && failing < timeout {
		ctx, cancel := context.WithTimeout(b.Context(), time.Second)
		if s.get(ctx, s.Rig.LAN.Address, "shop.test", "/") != http.StatusOK {
			failing = time.Since(start)
		}
		cancel()
		stage.Pass(b, 20*time.Millisecond)
	}
	if failing == 0 {
		b.Fatal("no request failed, so HAProxy did not use the node")
	}
	b.ReportMetric(failing.Seconds(), "s-failing")
}
