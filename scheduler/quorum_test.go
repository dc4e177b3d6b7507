package scheduler

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// members returns a service of three replicas, each with its own copy of a volume.
func members(version string, change ...func(*desired.Service)) desired.Service {
	return svc("db", version, 3, append(change, volume("data"))...)
}

func newClusteredSim(t *testing.T) *rollbackSim {
	m := newRollbackSim(t, "n1", "n2", "n3")
	m.ship(members("v1"))
	m.wantRunning("v1-db:3")
	return m
}

func TestUpdateWaitsForALostMember(t *testing.T) {
	for name, resume := range map[string]func(*rollbackSim){
		"the node returns": func(m *rollbackSim) { m.reboot("n2") },
		"the printed override": func(m *rollbackSim) {
			m.commit("", members("v2", updates(func(u *desired.Update) { u.Parallelism = 2 })))
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newClusteredSim(t)
			m.powerOff("n2")
			m.ship(members("v2"))
			m.run()
			m.wantStarts("v2-db", 0)
			m.wantStatus("The update waits, because only 2 of 3 replicas serve. To update anyway, which can take the service down, set deploy.update_config.parallelism to 2")
			resume(m)
			if m.rounds(120); m.startsOf("v2-db") < 2 {
				t.Errorf("afterwards, the replicas are %s", m.runs())
			}
		})
	}
}

// TestUpdateWaitsForAMemberWithoutANode covers the time in which a member has neither its data nor a new machine.
func TestUpdateWaitsForAMemberWithoutANode(t *testing.T) {
	m := newClusteredSim(t)
	m.powerOff("n2")
	m.giveUp("n2", "jaco_shop_data")
	m.ship(members("v2"))
	m.rounds(60)
	m.wantStarts("v2-db", 0)
	m.wantStatus("The update waits, because only 2 of 3 replicas serve.")
}

// TestChangeReachesAllUnhealthyMembers models a healthcheck that needs a quorum: no new replica becomes healthy alone.
func TestChangeReachesAllUnhealthyMembers(t *testing.T) {
	for spec, change := range map[string]func(*rollbackSim){
		"v1-db": func(m *rollbackSim) { m.pushTag(signing.ActionRestart, "db") },
		"v2-db": func(m *rollbackSim) { m.commit("", members("v2")) },
	} {
		m := newClusteredSim(t)
		for _, r := range byValue(m.replicas) {
			m.fate[r.ID] = turnsUnhealthy
			m.report(r, cluster.Unhealthy, "no quorum", 0)
		}
		m.fate[spec] = hangs
		change(m)
		m.rounds(20)
		if m.wantRunning(spec + ":3"); m.inPhase("v1-db", cluster.Unhealthy) != nil {
			t.Errorf("%s: an unhealthy member is left", spec)
		}
	}
}

func TestDrainOfAMember(t *testing.T) {
	m := newClusteredSim(t)
	m.view.Cluster.Nodes["n3"] = desired.NodeSettings{Availability: desired.NodeDrain}
	m.rounds(10)
	if d := Drains(m.input())["n3"]; !d.Done || !strings.Contains(d.Stays[0].Reason, "#replace-a-member") {
		t.Errorf("with all members, the drain is %+v", d)
	}
	m.powerOff("n2")
	m.rounds(10)
	if d := Drains(m.input())["n3"]; d.Done || !slices.Equal(d.NeededBy, []string{"shop/db"}) || strings.Contains(d.Text(), "can be stopped") {
		t.Errorf("while a member is down, the drain is %+v: %s", d, d.Text())
	}
}

func TestRemedyForALostMemberCopy(t *testing.T) {
	m := newClusteredSim(t)
	m.powerOff("n2")
	m.volumes.wipe("n2")
	m.reboot("n2")
	m.volumes.reportAll(m.sim, "n2")
	m.rounds(30)
	m.storeEdits()
	waits := Status(diagnosis.Input{Snapshot: m.state.Read(), View: m.view, Now: m.now}).Deployments[0].DataWaits
	if len(waits) != 1 || len(waits[0].Remedies) != 1 || waits[0].Remedies[0].Trailer != "Give-Up: n2/jaco_shop_data" {
		t.Fatalf("the deployment waits with %+v", waits)
	}
	m.giveUp("n2", "jaco_shop_data")
	m.rounds(30)
	m.wantRunning("v1-db:3")
}
