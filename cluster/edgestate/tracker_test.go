package edgestate

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

// trackerRig is a Tracker with a simulated edge, which applies each configuration immediately
// unless lag is set.
type trackerRig struct {
	t       *testing.T
	tracker *Tracker
	now     time.Time
	state   State
	report  Report
	lag     bool
}

func newTrackerRig(t *testing.T) *trackerRig {
	r := &trackerRig{t: t, tracker: NewTracker(clustertest.Start), now: clustertest.Start, state: State{Cluster: "c1", Node: "n1"}}
	r.report = Report{PID: 100, MeshStatus: MeshStatus{Mode: "kernel", Firewall: FirewallStatus{Ready: true}}}
	return r
}

// changeReport modifies the edge's report and passes it to the tracker.
func (r *trackerRig) changeReport(change func(*Report)) (news bool) {
	change(&r.report)
	said := r.report
	return r.tracker.RecordReport(&said, r.now)
}

// changeState modifies the state at the next raft index and offers it to the tracker.
func (r *trackerRig) changeState(change func(*State)) (held bool) {
	r.state.Index++
	r.state.Networks = slices.Clone(r.state.Networks)
	change(&r.state)
	return r.setDesired()
}

func (r *trackerRig) setDesired() (held bool) {
	state := r.state
	held = r.tracker.SetDesired(&state, state.Index, 0, r.now)
	r.applyDesired()
	return held
}

// applyDesired simulates the edge applying the desired configuration.
func (r *trackerRig) applyDesired() {
	told := r.tracker.Desired()
	if told == nil || r.lag || r.tracker.Report() == nil {
		return
	}
	r.changeReport(func(report *Report) {
		report.Applied, report.Names, report.Networks = told.Index, told.Index, nil
		for _, n := range told.Networks {
			for _, s := range n.Slices {
				report.Networks = append(report.Networks, SliceStatus{Network: n.Name, Serial: s.Serial, Prefix: s.Prefix, Ready: true})
			}
		}
	})
}

// setNetwork replaces the slices of a network.
func (r *trackerRig) setNetwork(name string, prefixes ...string) {
	r.changeState(func(e *State) {
		n := Network{Name: name}
		for i, p := range prefixes {
			n.Slices = append(n.Slices, Slice{Serial: i + 1, Prefix: netip.MustParsePrefix(p)})
		}
		e.Networks = append(slices.DeleteFunc(e.Networks, func(o Network) bool { return o.Name == name }), n)
	})
}

// want checks the result of ReadySlices: the open slices, or the reason why a network is not ready.
func (r *trackerRig) want(want string, networks ...string) {
	r.t.Helper()
	open, got := r.tracker.ReadySlices(r.state.Index, networks)
	if got == "" {
		var all []string
		for _, n := range networks {
			for _, s := range open[n] {
				all = append(all, cluster.SliceNetwork(s.Network, s.Serial)+" "+s.Prefix.String())
			}
		}
		got = strings.Join(all, ", ")
	}
	if got != want {
		r.t.Errorf("open: %q, want %q", got, want)
	}
}

// TestReadySlices covers every condition under which a network is or is not ready.
func TestReadySlices(t *testing.T) {
	r := newTrackerRig(t)
	r.want("jacod has not connected to the edge yet", "back")
	r.changeReport(func(*Report) {})
	r.want("the edge's configuration has not been computed yet", "back")
	r.changeState(func(*State) {})
	r.want("network back has no subnet on this node yet", "back")
	r.setNetwork("back", "10.64.0.16/28")
	r.want("back 10.64.0.16/28", "back")
	r.setNetwork("front", "10.64.0.32/28", "10.64.0.64/27")
	r.want("back 10.64.0.16/28, front 10.64.0.32/28, front.jaco-2 10.64.0.64/27", "back", "front")
	r.want("network other has no subnet on this node yet", "back", "other")

	r.changeReport(func(e *Report) {
		e.Networks[1].Ready, e.Networks[1].Reason = false, "its bridge has another subnet"
	})
	r.want("front.jaco-2 10.64.0.64/27", "front")
	r.changeReport(func(e *Report) { e.Networks[2].Ready = false })
	r.want("network front: its bridge has another subnet; the firewall rules for network front.jaco-2 are not in place yet", "front")
	r.changeReport(func(e *Report) { e.Networks = e.Networks[:2] })
	r.want("network front: its bridge has another subnet; network front.jaco-2 has not been created yet", "front")
	r.want("back 10.64.0.16/28", "back")

	r.changeReport(func(e *Report) { e.Firewall.Ready = false })
	r.want("the firewall is not ready", "back")
	r.changeReport(func(e *Report) { e.Firewall.Reason = "operation not permitted" })
	r.want("the firewall is not ready: operation not permitted", "back")
	r.changeReport(func(e *Report) { e.Firewall.Ready, e.Problem = true, "no right to change the network" })
	r.want("the edge cannot run: no right to change the network", "back")
	r.changeReport(func(e *Report) { e.Problem = "" })
	r.want("back 10.64.0.16/28", "back")
	r.tracker.RecordDisconnect("the edge does not answer", r.now)
	r.want("the edge does not answer", "back")
}

// TestReadySlicesIgnoresStaleReport checks that a report for an earlier configuration does not make
// a changed network ready.
func TestReadySlicesIgnoresStaleReport(t *testing.T) {
	r := newTrackerRig(t)
	r.changeReport(func(*Report) {})
	r.setNetwork("back", "10.64.0.16/28")
	r.want("back 10.64.0.16/28", "back")
	if _, missing := r.tracker.ReadySlices(r.state.Index+1, []string{"back"}); missing != "the edge's configuration has not been computed yet" {
		t.Errorf("for an index that the tracker has not seen: %q", missing)
	}

	r.lag = true
	r.setNetwork("back", "10.64.0.48/28")
	r.want("the edge has not applied the latest network changes yet", "back")
	r.changeReport(func(e *Report) { e.Applied = r.state.Index }) // but it still reports the old prefix
	r.want("network back has subnet 10.64.0.16/28, but the cluster assigned 10.64.0.48/28", "back")
	r.lag = false
	r.applyDesired()
	r.want("back 10.64.0.48/28", "back")

	r.lag = true
	r.changeState(func(e *State) { e.Networks[0].Internal = true }) // needs new firewall rules
	r.want("the edge has not applied the latest network changes yet", "back")
	r.lag = false
	r.applyDesired()
	r.lag = true
	r.changeState(func(e *State) { e.Services = []Service{{Name: "api"}} }) // does not affect readiness
	r.want("back 10.64.0.48/28", "back")
}

// TestOlderStateIsWithheld checks that the edge is not sent a state older than its configuration,
// unless the log was restored or belongs to another cluster.
func TestOlderStateIsWithheld(t *testing.T) {
	begin := func(t *testing.T, kept *State) *trackerRig {
		r := newTrackerRig(t)
		r.changeReport(func(e *Report) { e.ResumedFrom = kept })
		return r
	}
	wantHeld := func(r *trackerRig, held, want bool) {
		t.Helper()
		if held != want || (r.tracker.Desired() == nil) != want || (r.tracker.AwaitedIndex() == 4) != want {
			t.Errorf("state %d is held: %t, want %t", r.state.Index, held, want)
		}
	}
	newer := &State{Cluster: "c1", Node: "n1", Index: 4}
	t.Run("until it has come so far", func(t *testing.T) {
		r := begin(t, newer)
		for range 3 {
			wantHeld(r, r.changeState(func(*State) {}), true)
			r.want("waiting for this node to catch up with the edge's configuration (log index 4)", "back")
			if r.tracker.Previous() != newer {
				t.Error("the previous state is not the edge's configuration")
			}
		}
		wantHeld(r, r.changeState(func(*State) {}), false)
		r.want("network back has no subnet on this node yet", "back")
	})
	t.Run("until it was restored", func(t *testing.T) {
		r := begin(t, newer)
		wantHeld(r, r.changeState(func(*State) {}), true)
		r.now = r.now.Add(RestoredAfter - time.Second)
		wantHeld(r, r.setDesired(), true)
		r.now = r.now.Add(time.Second)
		wantHeld(r, r.setDesired(), false)
	})
	for name, kept := range map[string]*State{
		"of another cluster": {Cluster: "c0", Index: 4}, "of an edge without state": nil, "of the same": {Cluster: "c1", Index: 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := begin(t, kept)
			wantHeld(r, r.changeState(func(*State) {}), false)
		})
	}
}

// TestProblemGracePeriod checks that Problem ignores an edge restart but reports an outage of
// at least EdgeGrace. Mesh reports the firewall's status without delay.
func TestProblemGracePeriod(t *testing.T) {
	r := newTrackerRig(t)
	wantProblem := func(after time.Duration, want string) {
		t.Helper()
		r.now = r.now.Add(after)
		if got := r.tracker.Problem(r.now); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	if !r.tracker.RecordDisconnect("it is away", r.now) || r.tracker.RecordDisconnect("it is away", r.now) {
		t.Error("want a change for a new reason, and none for a repeated reason")
	}
	wantProblem(EdgeGrace-time.Second, "")
	wantProblem(time.Second, "it is away")
	if !r.changeReport(func(*Report) {}) || r.changeReport(func(*Report) {}) {
		t.Error("want a change for only the first report after reconnecting")
	}
	wantProblem(time.Hour, "")
	r.changeReport(func(e *Report) { e.Firewall = FirewallStatus{Reason: "busy"} })
	wantProblem(EdgeGrace-time.Second, "")
	if firewall := r.tracker.Mesh().Firewall; firewall.Ready || firewall.Reason != "busy" {
		t.Errorf("the firewall is shown as %+v", firewall)
	}
	r.changeReport(func(e *Report) { e.Firewall.Reason = "still busy" }) // a new reason does not restart the grace period
	wantProblem(time.Second, "the firewall is not ready: still busy")
}

// TestTrafficIndex checks that the traffic index advances for states that leave the configuration
// unchanged, but not past a change that the edge has not applied.
func TestTrafficIndex(t *testing.T) {
	r := newTrackerRig(t)
	r.changeReport(func(*Report) {})
	wantIndex := func(want uint64) {
		t.Helper()
		if got := r.tracker.Traffic().Index; got != want {
			t.Errorf("the traffic index is %d, want %d", got, want)
		}
	}
	r.changeState(func(*State) {})
	r.lag = true
	r.changeState(func(*State) {})
	wantIndex(2)
	r.changeState(func(e *State) { e.Services = []Service{{Name: "api"}} })
	r.changeState(func(*State) {})
	wantIndex(2)
	r.lag = false
	r.applyDesired()
	wantIndex(4)
}

// TestShowsProgress checks which traffic changes trigger an immediate heartbeat, because the leader
// may be waiting for them.
func TestShowsProgress(t *testing.T) {
	for _, test := range []struct {
		name        string
		before, now TrafficStatus
		release     uint64
		want        bool
	}{
		{"nothing", TrafficStatus{Index: 3}, TrafficStatus{Index: 4}, 2, false},
		{"names follow a release", TrafficStatus{Index: 3}, TrafficStatus{Index: 5}, 4, true},
		{"they do not yet", TrafficStatus{Index: 3}, TrafficStatus{Index: 4}, 5, false},
		{"a replica is out of use", TrafficStatus{Named: []string{"a", "b"}}, TrafficStatus{Named: []string{"b"}}, 0, true},
		{"it has requests still", TrafficStatus{Named: []string{"a"}}, TrafficStatus{Busy: []string{"a"}}, 0, false},
		{"those have ended", TrafficStatus{Busy: []string{"a"}}, TrafficStatus{}, 0, true},
	} {
		if got := test.now.ShowsProgress(&test.before, test.release); got != test.want {
			t.Errorf("%s: %t", test.name, got)
		}
	}
}

// TestMeshUpdate checks that a ReportMesh is returned when the edge's settings differ from the
// stored record, or the containers of lost replicas are gone.
func TestMeshUpdate(t *testing.T) {
	report := &Report{PublicKey: []byte(strings.Repeat("k", 32)), Port: 51820, MeshStatus: MeshStatus{Mode: "kernel"}}
	place := cluster.MeshNode{Port: 51820, Mode: "kernel"}
	copy(place.PublicKey[:], report.PublicKey)
	all := &cluster.ReportMesh{Node: "n1", PublicKey: place.PublicKey, Port: 51820, Mode: "kernel"}
	clean := *all
	clean.Clean = 7
	with := func(change func(*cluster.MeshNode)) *cluster.MeshNode { p := place; change(&p); return &p }
	for _, test := range []struct {
		name   string
		report *Report
		place  *cluster.MeshNode
		clean  uint64
		want   *cluster.ReportMesh
		dirty  bool
	}{
		{"no edge", nil, nil, 0, nil, false},
		{"an edge without a key", &Report{Port: 51820, MeshStatus: MeshStatus{Mode: "kernel"}}, nil, 0, nil, false},
		{"a new node", report, nil, 0, all, false},
		{"all is said", report, &place, 0, nil, false},
		{"another port", report, with(func(p *cluster.MeshNode) { p.Port = 1 }), 0, all, false},
		{"another mode", report, with(func(p *cluster.MeshNode) { p.Mode = "userspace" }), 0, all, false},
		{"another key", report, with(func(p *cluster.MeshNode) { p.PublicKey[0] = 0 }), 0, all, false},
		{"the container of what was lost runs", report, with(func(p *cluster.MeshNode) { p.UncleanSince = 7 }), 6, nil, true},
		{"it is gone", report, with(func(p *cluster.MeshNode) { p.UncleanSince = 7 }), 7, &clean, false},
	} {
		at, known := cluster.MeshNode{}, test.place != nil
		if known {
			at = *test.place
		}
		got, dirty := test.report.MeshUpdate("n1", at, known, func() uint64 { return test.clean })
		if diff := cmp.Diff(test.want, got); diff != "" || dirty != test.dirty {
			t.Errorf("%s: dirty %t (-want +got):\n%s", test.name, dirty, diff)
		}
	}
}

// TestRecordedEvents checks that event numbers from a replaced edge process are not attributed to
// the current process.
func TestRecordedEvents(t *testing.T) {
	r := newTrackerRig(t)
	r.changeReport(func(e *Report) { e.Events = []Event{{Number: 1}, {Number: 2}} })
	first := r.tracker.Report()
	r.tracker.MarkEventsLogged(first, 1)
	if fresh := first.EventsAfter(r.tracker.LastLoggedEvent()); len(fresh) != 1 || fresh[0].Number != 2 {
		t.Errorf("left to record: %+v", fresh)
	}
	r.tracker.RecordDisconnect("", r.now)
	r.changeReport(func(e *Report) { e.PID = 101 })
	r.tracker.MarkEventsLogged(first, 2)
	if r.tracker.LastLoggedEvent() != 0 {
		t.Errorf("event %d of the new edge process counts as logged", r.tracker.LastLoggedEvent())
	}
	event := Event{Number: 3, Event: cluster.Event{Type: cluster.EventFirewallRepaired, Node: "n9", Message: "rule 3 was gone"}}
	if got := event.Entry("n1"); got.Node != "n1" || got.Message != "rule 3 was gone (event 3 of the edge)" {
		t.Errorf("the log has %+v", got)
	}
}
