package liveness

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

// tick is the step of the simulated time.
const tick = 100 * time.Millisecond

// liveSim simulates the liveness loop of the leader n1. It applies the updates to its member table
// and records a transcript.
type liveSim struct {
	t        *testing.T
	config   Config
	tracker  *Monitor
	now      time.Time
	members  map[string]cluster.Node
	index    uint64
	silent   map[string]bool // nodes whose heartbeats do not arrive
	beats    map[string]Heartbeat
	clock    map[string]time.Duration // how far a node's clock is ahead
	opinions func(p Probe) (answers, given bool)
	// unanswered reports whether the leader's connections to a node get no response at all.
	unanswered func(node string) bool
	pending    []probeAnswer
	next       time.Time
	pause      time.Time
	frozen     bool // the leader process is paused
	refuse     bool // updates are not applied
	lines      []string
}

type probeAnswer struct {
	Probe
	answers bool
	at      time.Time
}

// newLiveSim begins a term in which every node is Ready.
func newLiveSim(t *testing.T, nodes ...string) *liveSim {
	s := &liveSim{
		t: t, config: DefaultConfig(), now: clustertest.Start, members: map[string]cluster.Node{}, silent: map[string]bool{}, beats: map[string]Heartbeat{}, clock: map[string]time.Duration{},
	}
	s.opinions = func(p Probe) (bool, bool) { return !s.silent[p.Node], true }
	s.unanswered = func(string) bool { return false }
	for i, name := range nodes {
		n := clustertest.Node(name)
		n.CertificateKey, n.CPU, n.Memory, n.Since = [32]byte{byte(i + 1)}, 2e9, 1<<30, clustertest.Start.Add(-time.Hour)
		s.put(n)
		s.beats[name] = Heartbeat{Node: name, Version: "v1", Ready: true, CPU: 2e9, Memory: 1 << 30}
	}
	s.startTerm()
	return s
}

// startTerm begins a new term of n1.
func (s *liveSim) startTerm() {
	s.t.Helper()
	s.config.Self = "n1"
	tracker, err := NewMonitor(s.config, s.now)
	if err != nil {
		s.t.Fatal(err)
	}
	s.tracker, s.next, s.pending, s.pause = tracker, time.Time{}, nil, time.Time{}
	s.assess()
}

// put stores a node record and sets its indexes and Since, as Apply does.
func (s *liveSim) put(n cluster.Node) {
	old, known := s.members[n.Name]
	s.index++
	n.ModifyIndex = s.index
	if !known {
		n.CreateIndex = s.index
	} else if n.State != old.State {
		n.Since = s.now
	}
	s.members[n.Name] = n
}

func (s *liveSim) list() []cluster.Node {
	var list []cluster.Node
	for _, n := range s.members { // random order, which must not affect the result
		list = append(list, n)
	}
	return list
}

// run advances the simulated time. Every node sends one heartbeat per second, each at a different
// offset.
func (s *liveSim) run(d time.Duration) {
	s.t.Helper()
	names := make([]string, 0, len(s.beats))
	for name := range s.beats {
		names = append(names, name)
	}
	slices.Sort(names)
	for range int(d / tick) {
		s.now = s.now.Add(tick)
		if s.frozen {
			continue
		}
		moment := int(s.now.Sub(clustertest.Start)/tick) % 10
		heard := false
		for i, name := range names {
			if i%10 == moment && !s.silent[name] {
				s.beat(name)
				heard = true
			}
		}
		for _, answer := range s.pending {
			if !s.now.Before(answer.at) {
				s.tracker.RecordProbe(answer.Node, answer.By, answer.answers, s.now)
				if s.unanswered(answer.Node) {
					s.tracker.RecordUnanswered(answer.Node, s.now)
				}
				heard = true
			}
		}
		s.pending = slices.DeleteFunc(s.pending, func(a probeAnswer) bool { return !s.now.Before(a.at) })
		if heard || !s.next.IsZero() && !s.now.Before(s.next) {
			s.assess()
		}
	}
}

func (s *liveSim) beat(name string) {
	hb := s.beats[name]
	hb.SentAt = s.now.Add(s.clock[name])
	s.tracker.RecordHeartbeat(hb, s.now)
}

func (s *liveSim) assess() {
	a := s.tracker.Assess(s.now, s.list())
	s.next = a.NextAt
	if !a.MassLossUntil.Equal(s.pause) {
		s.pause = a.MassLossUntil
		if s.pause.IsZero() {
			s.record("the pause is over")
		} else {
			s.record("pause until %s", s.pause.Sub(clustertest.Start))
		}
	}
	for _, n := range a.Updates {
		s.record("%s %s: %s", n.Name, n.State, n.Reason)
		if !s.refuse {
			s.put(n)
		}
	}
	for _, p := range a.Probes {
		s.record("ask %s about %s", p.By, p.Node)
		if answers, given := s.opinions(p); given {
			s.pending = append(s.pending, probeAnswer{p, answers, s.now.Add(2 * tick)})
		}
	}
	for _, e := range a.Events {
		s.record("%s %s", e.Type, e.Message)
	}
}

func (s *liveSim) record(format string, args ...any) {
	s.lines = append(s.lines, strings.TrimSpace(fmt.Sprintf("%s ", s.now.Sub(clustertest.Start))+fmt.Sprintf(format, args...)))
}

// want checks the transcript since the last call. Probe lines are ignored unless the expected text
// contains "ask ".
func (s *liveSim) want(text string) {
	s.t.Helper()
	var want []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			want = append(want, line)
		}
	}
	got := s.lines
	if !strings.Contains(text, "ask ") {
		got = slices.DeleteFunc(slices.Clone(got), func(line string) bool { return strings.Contains(line, " ask ") })
	}
	if diff := cmp.Diff(strings.Join(want, "\n"), strings.Join(got, "\n")); diff != "" {
		s.t.Errorf("transcript (-want +got):\n%s", diff)
	}
	s.lines = nil
}
