package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

const noSpaceText = "cannot create the container: no space left on device"

// reportNoSpace reports as an agent whose engine has no space for r. It returns whether the record changed.
func (m *sim) reportNoSpace(r *cluster.Replica) bool {
	report := cluster.ReplicaReport{Phase: cluster.Preparing, Reason: noSpaceText, ReasonCode: cluster.ReplicaDiskFull}
	switch {
	case r.Stop && !r.Due.IsZero():
		report.Phase = cluster.Rejected
	case r.Stop:
		report.Phase = cluster.Stopped
	case r.ReasonCode == report.ReasonCode:
		return false
	}
	m.sendReport(r, report)
	return true
}

// fillDisks leaves no space for new replicas on the nodes. The result lists the nodes that were tried.
func (m *sim) fillDisks(nodes ...string) (tried func() []string) {
	var ids, names []string
	m.noSpace = func(r *cluster.Replica) bool {
		full := slices.Contains(nodes, r.Node)
		if full && !slices.Contains(ids, r.ID) {
			ids, names = append(ids, r.ID), append(names, r.Node)
		}
		return full
	}
	return func() []string { return names }
}

func updatesStopFirst(s *desired.Service) { s.Update.Order = desired.StopFirst }

func TestReplicaLeavesFullDisk(t *testing.T) {
	for name, tt := range map[string]struct {
		update  bool
		changes []func(*desired.Service)
	}{
		"new service":        {},
		"new volume":         {changes: []func(*desired.Service){volume("data")}},
		"start-first update": {update: true},
		"stop-first update":  {update: true, changes: []func(*desired.Service){updatesStopFirst}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			if tt.update {
				m.accept("shop", svc("web", "v1", 1, tt.changes...))
				m.settle(50)
			}
			tried := m.fillDisks("n1", "n2")
			began, next := m.now, m.accept("shop", svc("web", "v2", 1, tt.changes...))
			m.settle(100)
			if st := m.statuses["shop"]; st == nil || st.Converged != next || m.now.Sub(began) > time.Minute {
				t.Fatalf("the revision did not converge within a minute:\n%s", m.log.String())
			}
			if r := m.get(t, "shop", "web", 1); r.Node != "n3" || len(m.replicas) != 1 || !slices.Equal(tried(), []string{"n1", "n2"}) {
				t.Errorf("the replica is on %s after trying %v, with %d records", r.Node, tried(), len(m.replicas))
			}
		})
	}
}

func TestReplicaWithDataWaitsOnFullDisk(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.settle(50)
	home := m.get(t, "shop", "db", 1)
	tried := m.fillDisks(home.Node)
	m.report(home, cluster.Failed, "", 1)
	m.settle(50)
	if why := Health(m.input())[0].Reason; len(tried()) != 1 || !strings.Contains(why, noSpaceText) {
		t.Fatalf("tried %v; status: %s", tried(), why)
	}
	m.noSpace = nil
	m.settle(50)
	if r := m.get(t, "shop", "db", 1); r.Node != home.Node || !r.Phase.Live() {
		t.Errorf("after space was freed, the replica is %s on %s", r.Phase, r.Node)
	}
}

func TestImageThatFitsNowhere(t *testing.T) {
	nodes := []string{"n1", "n2", "n3", "n4", "n5"}
	m := newSim(t, nodes...)
	m.accept("shop", svc("web", "v1", 1))
	m.settle(50)
	old := m.get(t, "shop", "web", 1)
	tried := m.fillDisks(nodes...)
	full := m.noSpace
	m.noSpace = func(r *cluster.Replica) bool { return r.Deployment == "shop" && full(r) }
	m.accept("shop", svc("web", "huge", 1))
	blog := m.accept("blog", svc("app", "v1", len(nodes)))
	if !m.settle(200) || len(tried()) != maxStarts || old.Stop {
		t.Fatalf("tried %v; the old replica is stopped: %t\n%s", tried(), old.Stop, tail(m.log.String()))
	}
	if why := Health(m.input()); !strings.Contains(why[0].Reason+why[1].Reason, noSpaceText) || m.statuses["blog"].Converged != blog {
		t.Errorf("status: %+v", why)
	}
}

func TestStopFirstUpdateLeavesFullDisk(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 1, updatesStopFirst))
	m.settle(50)
	next := svc("web", "v2", 1, updatesStopFirst)
	m.accept("shop", next)
	image := []string{next.Container.Image}
	m.images = map[string]*liveness.PrefetchStatus{
		"n1": {Claim: m.view.Claim, Missing: map[string]string{image[0]: noSpaceText}, NoSpace: image},
		"n2": {Claim: m.view.Claim, Here: image},
	}
	m.settle(50)
	if r := m.get(t, "shop", "web", 1); r.Node != "n2" || r.SpecHash != next.SpecHash {
		t.Errorf("spec %s runs on %s:\n%s", r.SpecHash, r.Node, m.log.String())
	}
}

func TestRunLeavesFullDisk(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*desired.Service)
		full   []string
		runs   int
	}{
		"scheduled":    {every("5 12 * * *"), []string{"n1", "n2"}, 1},
		"requested":    {onDemand, []string{"n1", "n2"}, 1},
		"fits nowhere": {every("5 12 * * *"), []string{"n1", "n2", "n3"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			job := svc("backup", "v1", 1, tt.change)
			m := newJobSim(t, job)
			m.fate[job.SpecHash] = succeedsF
			tried := m.fillDisks(tt.full...)
			m.plan()
			if job.OnDemand {
				m.requestRun()
			}
			for end := m.now.Add(2 * time.Hour); m.now.Before(end); {
				if _, busy := m.round(); !busy {
					break
				}
			}
			runs := 0
			for _, r := range m.replicas {
				if r.Succeeded() && r.FinishedAt.Sub(r.Due) < time.Minute {
					runs++
				}
			}
			failed := strings.Contains(m.reasonOf("shop/backup"), noSpaceText)
			if runs != tt.runs || !slices.Equal(tried(), tt.full) || failed != (tt.runs == 0) {
				t.Errorf("%d timely runs after trying %v: %s", runs, tried(), m.reasonOf("shop/backup"))
			}
		})
	}
}
