package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// pushTag records a request for an action in shop's newest revision, and returns its ID.
func (m *sim) pushTag(action signing.Action, service string, change ...func(*cluster.TagRequest)) cluster.RunID {
	n := len(m.requests) + 1
	q := cluster.TagRequest{
		ID: cluster.RunID{byte(n)}, Tag: fmt.Sprintf("%s/shop/%s/%d", action, service, n), Deployment: "shop", Signer: "alice", SignedAt: m.now, Content: []byte("tag"),
		ActionDetails: cluster.ActionDetails{Service: service, Revision: m.view.Deployments["shop"].Revision, Command: "true", Timeout: time.Hour},
	}
	for _, f := range change {
		f(&q)
	}
	m.must(&cluster.RequestRun{Request: q})
	return q.ID
}

// wantAction checks what status shows for shop's newest action.
func (m *sim) wantAction(state status.TagState, reason string) status.Action {
	m.storeEdits()
	health := map[string]diagnosis.DeploymentHealth{"shop": {Health: Health(m.input())[0].State}}
	a := diagnosis.Build(diagnosis.Input{Snapshot: m.state.Read(), View: m.view, Now: m.now, Health: health}).Deployments[0].Actions[0]
	if a.State != state || !strings.Contains(a.Reason, reason) {
		m.t.Fatalf("tag %s is %s: %s; want %s: %s\n%s", a.Tag, a.State, a.Reason, state, reason, tail(m.log.String()))
	}
	return a
}

// rounds runs n rounds without skipping to the next wake-up.
func (m *sim) rounds(n int) {
	for range n {
		at := m.now
		r, _ := m.round()
		m.log.WriteString(r.String())
		m.now = at.Add(time.Second)
	}
}

// commands returns the records of one-off commands, oldest first.
func (m *sim) commands() (list []*cluster.Replica) {
	for _, id := range m.byAge() {
		if r := m.replicas[id]; cluster.IsExecService(r.Service) {
			list = append(list, r)
		}
	}
	return list
}

// TestRestartByTag relies on Compute keeping no state, so that every pass is like the first pass of a
// new leader.
func TestRestartByTag(t *testing.T) {
	for _, order := range []desired.Order{desired.StartFirst, desired.StopFirst} {
		m := newRollbackSim(t, "n1", "n2")
		m.commit("", svc("web", "v1", 3, updates(func(u *desired.Update) { u.Order = order })), svc("api", "v1", 1))
		m.run()
		m.pushTag(signing.ActionRestart, "web")
		id := m.pushTag(signing.ActionRestart, "web")
		m.step()
		m.wantAction(status.TagPending, "being replaced")
		for m.step() {
			if h := Health(m.input())[0].Services[1]; h.Healthy < 2 || order == desired.StartFirst && h.Healthy < 3 {
				t.Fatalf("%s: only %d replicas are healthy", order, h.Healthy)
			}
		}
		m.wantStarts("v1-web", 6)
		m.wantStarts("v1-api", 1)
		m.wantAction(status.TagDone, "")
		if r, rec := m.get(t, "shop", "web", 3), m.services["shop/web"]; r.Request != id || rec.ReplaceBefore != 0 {
			t.Errorf("%s: replica %+v, record %+v", order, r, rec)
		}
	}
}

func TestRestartWaitsForUpdate(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 2))
	m.run()
	m.commit("", svc("web", "v2", 2))
	m.pushTag(signing.ActionRestart, "web")
	m.step()
	m.wantAction(status.TagPending, "not being updated")
	m.run()
	m.wantStarts("v2-web", 4)
	m.wantConverged()
}

func TestFailedRestartPausesUntilRetry(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 2))
	m.run()
	m.fate["v1-web"] = crashes
	m.pushTag(signing.ActionRestart, "web")
	m.run()
	m.wantRunning("v1-web:2")
	m.wantAction(status.TagFailed, "the rollout is paused")
	m.wantStatus("jaco audit review shop --retry --sign")
	delete(m.fate, "v1-web")
	before := m.startsOf("v1-web")
	m.pushTag(signing.ActionRetry, "")
	m.run()
	m.wantStarts("v1-web", before+2)
	m.wantAction(status.TagDone, "")
}

func TestRetryByTag(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 1, stopFirst))
	m.run()
	m.commit("", svc("web", "v2", 1, stopFirst))
	m.reportImages("web:v2")
	m.wantHeld(true)
	m.wantStatus("jaco audit review shop --retry --sign")
	retry := func(refused ...string) {
		m.reportImages()
		m.pushTag(signing.ActionRetry, "")
		m.pushTag(signing.ActionRetry, "")
		m.rounds(10)
		m.wantAction(status.TagPending, "checked their images")
		m.reportImages(refused...)
		m.images["n1"].Retry = m.index
		m.run()
	}
	retry("web:v2")
	m.wantAction(status.TagFailed, "rolled back again")
	m.wantStarts("v1-web", 1) // the old replica was never stopped for an image that is missing
	if len(m.events) != 2 {
		t.Errorf("two tags at once must cause one retry, but the rollbacks are %q", m.events)
	}
	retry()
	m.wantRunning("v2-web:1")
	m.wantAction(status.TagDone, "")
	if m.get(t, "shop", "web", 1).Request == (cluster.RunID{}) {
		t.Error("the new replica does not refer to the tag, so its node cannot verify the tag")
	}
}

func TestRetryOfFirstRevision(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.fate["v1-web"] = crashes
	m.commit("", svc("web", "v1", 1, restarts(desired.Restart{Condition: desired.RestartAny, MaxAttempts: 2})))
	m.run()
	delete(m.fate, "v1-web")
	m.pushTag(signing.ActionRetry, "")
	m.run()
	m.wantConverged()
}

func TestRetryKeepsData(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", dbService("v1"))
	m.run()
	m.fate["v2-db@restored"] = crashes
	revision := m.commit("restored", dbService("v2"))
	m.wantHeld(true)
	q := cluster.TagRequest{Tag: "retry/shop/1", Deployment: "shop"}
	if _, err := verified.ActionRevision(m.state.Read(), m.view, &q, []signing.Hash{revision}); err == nil || !strings.Contains(err.Error(), "changes a volume") {
		t.Errorf("the tag is not refused: %v", err)
	}
	before := m.startsOf("v2-db@restored")
	m.pushTag(signing.ActionRetry, "")
	m.rounds(20)
	m.wantStarts("v2-db@restored", before)
}

func TestRetryNeedsValidApprovals(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 1))
	m.run()
	m.fate["v2-web"] = crashes
	revision := m.commit("", svc("web", "v2", 1))
	m.wantHeld(true)
	m.view.Deployments["shop"].Outdated = &verified.Outdated{Suspect: true, Reason: "the key is compromised"}
	q := cluster.TagRequest{Tag: "retry/shop/1", Deployment: "shop"}
	if _, err := verified.ActionRevision(m.state.Read(), m.view, &q, []signing.Hash{revision}); err == nil || !strings.Contains(err.Error(), "compromised") {
		t.Errorf("the tag is not refused: %v", err)
	}
	before := m.startsOf("v2-web")
	m.pushTag(signing.ActionRetry, "") // a tag that was accepted before the key was revoked
	m.rounds(20)
	m.wantStarts("v2-web", before)
}

func TestCommandNeedsApprovals(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2", "n3")
	m.commit("", svc("web", "v1", 1, hostPort(80), maxPerNode(1)))
	m.run()
	id := m.pushTag(signing.ActionExec, "web", func(q *cluster.TagRequest) { q.Need, q.Eligible, q.Command = 2, []string{"alice", "bob"}, "echo 'a b'" })
	approve := func(signer string) {
		m.pushTag(signing.ActionExec, "web", func(q *cluster.TagRequest) { q.Approves, q.Signer = id, signer })
		m.rounds(10)
	}
	approve("alice")
	a := m.wantAction(status.TagPending, "1 of 2 approvals (alice); waiting for bob")
	if !strings.HasPrefix(a.Approve, `git fetch origin && git tag -s -m 'echo '\''a b'\''' `) || !strings.Contains(a.Approve, "refs/tags/exec/shop/web/1+2") || len(m.commands()) > 0 {
		t.Errorf("%d commands run, and the advice is %s", len(m.commands()), a.Approve)
	}
	approve("bob")
	m.pushTag(signing.ActionExec, "web")
	m.rounds(10)
	m.wantAction(status.TagPending, "waiting for the previous command")
	first := m.commands()[0]
	if h := Health(m.input())[0]; first.Node != m.get(t, "shop", "web", 1).Node || h.State != status.HealthHealthy || len(h.Services) != 1 {
		t.Errorf("the command runs on %s, and the health is %+v", first.Node, h)
	}
	m.commit("", svc("web", "v2", 1, hostPort(80)))
	m.rounds(30)
	m.wantConverged()
	if first.Stop || first.Phase != cluster.Running {
		t.Errorf("the update interrupted the command: %+v", first)
	}
	m.report(first, cluster.Failed, "exited with code 3", 3)
	m.rounds(10)
	m.wantAction(status.TagFailed, "a commit changed the deployment")
	if len(m.commands()) != 1 {
		t.Errorf("%d commands ran, want 1", len(m.commands()))
	}
	if m.run(); len(m.commands()) > 0 || len(m.services) != 1 || m.plan().Plan != nil {
		t.Errorf("a day later, the state has %d commands and %d services", len(m.commands()), len(m.services))
	}
}

func TestCommandIsNotRepeated(t *testing.T) {
	for what, end := range map[string]func(*sim, *cluster.Replica){
		"may have run":       func(m *sim, r *cluster.Replica) { m.powerOff(r.Node) },
		"rejected":           func(m *sim, r *cluster.Replica) { m.report(r, cluster.Rejected, "rejected", 0) },
		"exited with code 3": func(m *sim, r *cluster.Replica) { m.report(r, cluster.Failed, "exited with code 3", 3) },
	} {
		m := newRollbackSim(t, "n1", "n2", "n3")
		m.commit("", svc("web", "v1", 3))
		m.run()
		m.pushTag(signing.ActionExec, "web")
		m.plan()
		end(m.sim, m.commands()[0])
		m.rounds(100)
		m.wantAction(status.TagFailed, what)
		if n := len(m.commands()); n != 1 {
			t.Errorf("%s: %d commands", what, n)
		}
	}
}

func TestCommandBorrowsVolumes(t *testing.T) {
	m := newRollbackSim(t, "n1", "n2", "n3")
	idle := svc("db", "v1", 0, volume("data"))
	m.commit("", idle)
	m.pushTag(signing.ActionExec, "db")
	m.rounds(10)
	m.wantAction(status.TagPending, "waiting for service db to create or restore volume")
	commit := func(node string, s desired.Service) {
		m.commit("", s)
		m.options("shop", desired.Volume{Name: "data", Node: node})
		m.rounds(20)
	}
	commit("n2", dbService("v1"))
	commit("n2", idle)
	m.pushTag(signing.ActionExec, "db")
	m.rounds(10)
	run := m.commands()[0]
	if v := byValue(m.volumes.records); run.Node != "n2" || len(v) != 1 || v[0].Service != "db" {
		t.Fatalf("the command runs on %s, and the volumes are %+v", run.Node, v)
	}

	commit("n3", idle)
	data := &simData{holds: map[string]int{}}
	moved := func() bool {
		for range 30 {
			m.rounds(1)
			data.copy(m.sim, never)
		}
		return slices.ContainsFunc(byValue(m.volumes.records), func(v *cluster.Volume) bool {
			return v.Node == "n3" && (v.State == cluster.VolumePresent || v.Step == cluster.CopyLast || v.Step == cluster.CopyWhole)
		})
	}
	if moved() {
		t.Fatal("the volume moved while the command wrote to it")
	}
	m.report(run, cluster.Failed, "", 0)
	if !moved() {
		t.Errorf("the volume did not move after the command: %s", m.reasonOf("shop/db"))
	}
}

func TestRestoreWaitsForCommand(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", dbService("v1"))
	m.options("shop", desired.Volume{Name: "data"})
	m.rounds(20)
	m.pushTag(signing.ActionExec, "db")
	m.rounds(10)
	old, run := m.get(t, "shop", "db", 1), m.commands()[0]
	m.commit("", dbService("v2"))
	m.options("shop", desired.Volume{Name: "data", Engine: "jaco_shop_data.latest", Restore: &desired.VolumeRestore{}})
	restores := func() bool {
		m.rounds(30)
		return m.volumes.records[cluster.VolumeKey("n1", "jaco_shop_data.latest")] != nil
	}
	if restores() || old.Stop || !strings.Contains(m.reasonOf("shop/db"), "to finish on node n1") {
		t.Fatalf("the restore does not wait for the command: %s", m.reasonOf("shop/db"))
	}
	m.report(run, cluster.Failed, "", 0)
	if !restores() {
		t.Errorf("no restore after the command: %s", m.reasonOf("shop/db"))
	}
}

func TestWaitingCommandFailsWithItsRevision(t *testing.T) {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("wrong", 1))
	m.pushTag(signing.ActionExec, "web", func(q *cluster.TagRequest) { q.Need, q.Eligible = 2, []string{"alice", "bob"} })
	m.requestRollback("alice", good, 1)
	actions := diagnosis.Build(diagnosis.Input{Snapshot: m.state.Read(), View: m.view, Now: m.now}).Deployments[0].Actions
	if a := actions[1]; a.State != status.TagFailed || !strings.Contains(a.Reason, "no longer runs") || a.Approve+a.Review != "" {
		t.Errorf("the command is %+v", a)
	}
}
