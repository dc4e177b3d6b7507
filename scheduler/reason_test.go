package scheduler

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// reasonScenarios each bring the service shop/web into a state in which the scheduler acts on a
// recorded reason.
var reasonScenarios = map[string]struct {
	setUp func(t *testing.T, m *sim)
	code  cluster.ServiceReason
}{
	"no node": {func(t *testing.T, m *sim) {
		m.accept("shop", svc("web", "v1", 1, memory(100*gib)))
		m.settled(t)
	}, cluster.ServiceNoNode},
	"volume on a node that is down": {func(t *testing.T, m *sim) {
		m.accept("shop", svc("api", "v1", 3), svc("web", "v1", 1, volume("data")))
		m.settled(t)
		m.node(m.get(t, "shop", "web", 1).Node, cluster.NodeDown)
		m.settled(t)
	}, cluster.ServiceVolumeUnavailable},
	"mass loss": {func(t *testing.T, m *sim) {
		m.accept("shop", svc("web", "v1", 3))
		m.settled(t)
		m.pause = m.now.Add(time.Hour)
		m.node("n1", cluster.NodeDown)
		m.node("n2", cluster.NodeDown)
		m.plan()
	}, cluster.ServiceMassLossPause},
	"no address": {func(t *testing.T, m *sim) {
		m.accept("shop", svc("web", "v1", 3))
		m.settled(t)
		m.mesh.slices, m.mesh.pool = nil, netip.MustParsePrefix("192.168.0.0/20")
		for _, n := range m.mesh.nodes {
			n.Blocks, n.Next = nil, netip.Addr{}
		}
		for _, r := range m.replicas {
			r.Addresses = ""
		}
		m.settled(t)
	}, cluster.ServiceNoAddress},
	"restart policy exhausted": {func(t *testing.T, m *sim) {
		m.accept("shop", svc("web", "v1", 1, func(s *desired.Service) { s.Restart.Condition = desired.RestartNone }))
		m.settled(t)
		m.report(m.get(t, "shop", "web", 1), cluster.Failed, "exited with code 3", 3)
		m.settled(t)
	}, cluster.ServiceGaveUp},
	"paused rollout": {func(t *testing.T, m *sim) {
		m.fate["v1-web"] = crashes
		m.accept("shop", svc("web", "v1", 1))
		m.settle(30)
		m.fate["v1-web"] = hangs
		m.settled(t)
	}, ""},
	"volume move":         {func(t *testing.T, m *sim) { moveVolumeTo(t, m, "n2") }, cluster.ServiceVolumeMoving},
	"blocked volume move": {func(t *testing.T, m *sim) { moveVolumeTo(t, m, "n9") }, cluster.ServiceVolumeStuck},
	"failed run": {func(t *testing.T, m *sim) {
		m.report(startHourlyRun(t, m), cluster.Failed, "", 3)
		m.plan()
	}, cluster.ServiceRunFailed},
	"skipped run": {func(t *testing.T, m *sim) {
		startHourlyRun(t, m)
		m.now = m.now.Add(time.Hour)
		m.plan()
	}, cluster.ServiceRunSkipped},
	"rollback": {func(t *testing.T, m *sim) {
		m.accept("shop", svc("web", "v1", 2))
		m.settled(t)
		m.fate["v2-web"] = crashes
		m.accept("shop", svc("web", "v2", 2))
		m.settled(t)
		if got := blamedServices(m.input()); got[cluster.ServiceKey{Deployment: "shop", Service: "web"}] != "v2-web" {
			t.Fatalf("blamed services: %v", got)
		}
	}, ""},
	"move in progress": {func(t *testing.T, m *sim) {
		m.accept("shop", svc("web", "v1", 6))
		m.settled(t)
		m.join("n4")
		m.view.Cluster.NoRebalance = false
		for range 100 {
			if m.services["shop/web"].Rollout.Move() != nil {
				m.plan()
				return
			}
			m.now = m.now.Add(time.Minute)
			m.plan()
		}
		t.Fatal("no move began")
	}, ""},
}

// moveVolumeTo runs shop/web with a volume on n1, and then asks for the volume on another node.
func moveVolumeTo(t *testing.T, m *sim, node string) {
	m.accept("shop", svc("web", "v1", 1, volume("data")))
	m.settled(t)
	m.options("shop", desired.Volume{Name: "data", Node: node})
	m.plan()
}

// startHourlyRun makes shop/web an hourly job, and returns its first run once that is running.
func startHourlyRun(t *testing.T, m *sim) *cluster.Replica {
	m.accept("shop", svc("web", "v1", 1, every("0 * * * *")))
	m.plan()
	m.now = m.now.Add(time.Hour)
	m.plan()
	run := m.get(t, "shop", "web", 1)
	m.report(run, cluster.Running, "", 0)
	return run
}

// ignoreTexts compares health without its reasons.
var ignoreTexts = cmp.Options{
	cmpopts.IgnoreFields(DeploymentHealth{}, "Reason", "Problem"), cmpopts.IgnoreFields(ServiceHealth{}, "Reason"),
}

// reword replaces every recorded sentence with one that older releases would misread.
func (m *sim) reword() {
	replace := func(text *string, with string) {
		if *text != "" {
			*text = with
		}
	}
	for _, s := range m.services {
		replace(&s.Reason, "moves its volume nowhere")
		replace(&s.Rollout.Reason, "slot 9 moves from a to b: a was short of CPU")
	}
	for _, d := range m.statuses {
		replace(&d.Failure, "api: not the culprit")
	}
}

// TestDecisionsIgnoreWording checks that only the typed fields of a record count.
func TestDecisionsIgnoreWording(t *testing.T) {
	type decisions struct {
		Health []DeploymentHealth
		Blamed map[cluster.ServiceKey]string
		Move   *cluster.SlotMove
		Events []cluster.Event
		Wake   time.Time
		Placed string
	}
	for name, tt := range reasonScenarios {
		t.Run(name, func(t *testing.T) {
			run := func(change func(*sim)) decisions {
				m := newSim(t, "n1", "n2", "n3")
				tt.setUp(t, m)
				if got := m.services["shop/web"].ReasonCode; got != tt.code {
					t.Errorf("recorded code %q, want %q", got, tt.code)
				}
				change(m)
				d := decisions{Health: Health(m.input()), Blamed: blamedServices(m.input()), Move: m.services["shop/web"].Rollout.Move()}
				result := m.plan()
				m.settle(100)
				d.Events, d.Wake, d.Placed = result.Events, result.Wake, m.perNode("")
				return d
			}
			if diff := cmp.Diff(run(func(*sim) {}), run((*sim).reword), ignoreTexts); diff != "" {
				t.Errorf("decisions changed (-original +reworded):\n%s", diff)
			}
		})
	}
}

// removeTypedFields rewrites the records as release 0.2 stored them, with all facts in their sentences.
func (m *sim) removeTypedFields() {
	prefixes := map[cluster.ServiceReason]string{
		cluster.ServiceNoNode:            "no node: ",
		cluster.ServiceNoAddress:         "no address: ",
		cluster.ServiceVolumeUnavailable: "its volume is unavailable: ",
		cluster.ServiceVolumeMoving:      "moves its volume to another node: ",
		cluster.ServiceVolumeStuck:       "cannot move its volume to another node: ",
		cluster.ServiceRunFailed:         "failed: the run of a job: ",
		cluster.ServiceRunSkipped:        "left out the run of a job: ",
	}
	for _, s := range m.services {
		s.Reason = prefixes[s.ReasonCode] + s.Reason
		s.ReasonCode = ""
		s.Rollout.Reason = strings.Replace(s.Rollout.Reason, " is moving from ", " moves from ", 1)
		s.Rollout.SlotMove = cluster.SlotMove{}
	}
	for _, d := range m.statuses {
		d.FailedService = ""
	}
}

// TestOldRecordsKeepTheirMeaning checks records without typed fields. They may cause one plan, which only
// drops the legacy prefixes from the reasons.
func TestOldRecordsKeepTheirMeaning(t *testing.T) {
	for name, tt := range reasonScenarios {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			tt.setUp(t, m)
			record := m.services["shop/web"]
			typed := *record
			health := Health(m.input())
			m.removeTypedFields()
			if got := record.Code(); got != tt.code {
				t.Errorf("code %q, want %q", got, tt.code)
			}
			if diff := cmp.Diff(health, Health(m.input()), ignoreTexts); diff != "" {
				t.Errorf("health differs (-typed +old):\n%s", diff)
			}
			result := m.plan()
			if len(result.Events) > 0 || slices.ContainsFunc(result.Decisions, func(d Decision) bool { return d.Action != ActionWait }) {
				t.Errorf("the old records caused work:\n%s", result)
			}
			if record.Rollout.Move() != nil { // the sentence stays until the move ends
				typed.Rollout.Reason = record.Rollout.Reason
			}
			if !sameRecord(typed, *record) {
				t.Errorf("the record is %+v, want %+v", *record, typed)
			}
			if result := m.plan(); result.Plan != nil {
				t.Errorf("the old records caused a second plan:\n%s", result)
			}
		})
	}
}

// TestWording compares the reasons and events of each scenario with a golden file.
func TestWording(t *testing.T) {
	var all strings.Builder
	for _, name := range slices.Sorted(maps.Keys(reasonScenarios)) {
		fmt.Fprintf(&all, "== %s\n", name)
		m := newSim(t, "n1", "n2", "n3")
		reasonScenarios[name].setUp(t, m)
		s := m.services["shop/web"]
		texts := [][2]string{{"service", s.Reason}, {"rollout", s.Rollout.Reason}, {"deployment", Health(m.input())[0].Reason}}
		for _, text := range texts {
			if text[1] != "" {
				fmt.Fprintf(&all, "%s: %s\n", text[0], text[1])
			}
		}
		for _, e := range m.emitted {
			fmt.Fprintf(&all, "event %s: %s\n", e.Type, e.Message)
		}
	}
	compareGolden(t, "wording", all.String())
}

// TestAwaitingInventoryIsNoFault checks that the short wait for a new node's list of volumes does
// not degrade a service.
func TestAwaitingInventoryIsNoFault(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1))
	in := m.input()
	in.Inventories = nil
	result := Compute(in)
	if s := result.Plan.Services[0]; s.Code() != cluster.ServiceAwaitingNode || len(result.Events) > 0 {
		t.Errorf("reason %q with code %q, events %v", s.Reason, s.Code(), result.Events)
	}
}

// TestJobEventsIgnoreWording checks that each failed or skipped run gets exactly one event, even if
// another version has recorded its reason in other words.
func TestJobEventsIgnoreWording(t *testing.T) {
	for name, tt := range map[string]struct {
		takes time.Duration
		exit  int
		want  cluster.EventType
	}{
		"failed runs":  {exit: 3, want: cluster.EventJobFailed},
		"skipped runs": {takes: 18 * time.Minute, want: cluster.EventJobLeftOut},
	} {
		t.Run(name, func(t *testing.T) {
			m := newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *")))
			m.takes = tt.takes
			m.exit = tt.exit
			m.planUntilIdle()
			for len(m.eventLog) < 3 && m.now.Before(epoch.Add(time.Hour)) {
				if s := m.services["shop/backup"]; s.Reason != "" {
					s.Reason += " (in other words)"
				}
				m.elapse(time.Minute)
			}
			want := slices.Repeat([]string{string(tt.want)}, 3)
			if took := m.now.Sub(epoch); !slices.Equal(m.eventLog, want) || took < 15*time.Minute || took > 20*time.Minute {
				t.Errorf("events after %s: %v, want %v, one every five minutes", took, m.eventLog, want)
			}
		})
	}
}
