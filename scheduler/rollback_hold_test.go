package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// requestHold is requestRollback for a rollback that only a person can end.
func (m *rollbackSim) requestHold(signer string, to signing.Hash, need int) {
	m.pushTag(signing.ActionRollback, "", func(q *cluster.TagRequest) {
		q.Tag = signing.RollbackOptions{Hold: true}.TagName("shop", signer)
		q.Signer, q.Revision, q.Need, q.Eligible = signer, to, need, []string{"alice", "bob"}
	})
	m.rounds(30)
}

func (m *rollbackSim) shipByBot(service desired.Service) {
	m.shipSigned(verified.SignatureTimes{Latest: m.now}, service)
}

func (m *rollbackSim) signedByPerson() verified.SignatureTimes {
	return verified.SignatureTimes{Latest: m.now, Settings: m.now, Person: m.now}
}

// newHeldShop returns a deployment that alice has rolled back from image 2 to image 1, with a hold.
func newHeldShop(t *testing.T) *rollbackSim {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("good", 2))
	m.requestHold("alice", good, 1)
	m.wantRunning("good.1-web:1")
	return m
}

func TestOnlyAPersonEndsAHold(t *testing.T) {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("good", 2))
	beforeRollback := m.signedByPerson()
	m.rounds(1)
	m.requestHold("alice", good, 1)
	m.wantStatus("A person must sign that change")
	for tag := 3; tag < 10; tag++ {
		m.shipByBot(webRelease("good", tag))
		m.wantRunning("good.1-web:1")
	}
	m.shipByBot(webRelease("reviewed by a bot", 9))
	m.wantRunning("good.1-web:1")
	m.shipSigned(beforeRollback, webRelease("good", 10))
	m.wantRunning("good.1-web:1")

	m.commit("", webRelease("good", 11))
	m.view.Deployments["shop"].Signed = m.signedByPerson()
	m.shipByBot(webRelease("good", 12)) // before the person's revision has converged
	m.wantRunning("good.12-web:1")
}

func TestPersonWhoKeepsTheFaultDoesNotEndAHold(t *testing.T) {
	m := newHeldShop(t)
	m.shipByBot(webRelease("good", 3))
	m.shipSigned(m.signedByPerson(), webRelease("good", 2))
	m.shipByBot(webRelease("good", 4))
	m.wantRunning("good.1-web:1")
}

func TestRetryDeploysTheFixOfABot(t *testing.T) {
	m := newHeldShop(t)
	m.view.TokenOwners = map[string]verified.TokenOwner{"alice": {Person: true}, "bot": {}}
	checkRetry := func(signer string) error {
		q := &cluster.TagRequest{Tag: "retry/shop/1", Deployment: "shop", Signer: signer}
		_, err := verified.ActionRevision(m.state.Read(), m.view, q, []signing.Hash{m.view.Deployments["shop"].Revision})
		return err
	}
	if err := checkRetry("alice"); err == nil {
		t.Error("a retry of the withdrawn revision is accepted")
	}
	m.shipByBot(webRelease("good", 3))
	m.wantStatus("no person has signed its images or settings")
	m.wantStatus("If it fixes the fault, run: jaco audit review shop --retry --sign")
	if err := checkRetry("bot"); err == nil || !strings.Contains(err.Error(), "only a person") {
		t.Errorf("the retry of a bot gives the error %v", err)
	}
	if err := checkRetry("alice"); err != nil {
		t.Fatal(err)
	}

	m.pushTag(signing.ActionRetry, "")
	for range 60 {
		m.rounds(1)
		m.storeEdits()
		for _, a := range diagnosis.Build(diagnosis.Input{Snapshot: m.state.Read(), View: m.view, Now: m.now}).Deployments[0].Actions {
			if a.State == status.TagFailed {
				t.Fatalf("tag %s has failed: %s", a.Tag, a.Reason)
			}
		}
		if in := m.input(); isRetried("shop", m.view.Deployments["shop"].Revision, &in) {
			t.Fatal("the revision skips its canary")
		}
	}
	m.wantRunning("good.3-web:1")
	m.shipByBot(webRelease("good", 4))
	m.wantRunning("good.4-web:1")
}

func TestOneSignerChoosesTheHold(t *testing.T) {
	for _, holds := range [][2]bool{{false, false}, {true, false}, {false, true}} {
		t.Run(fmt.Sprint(holds), func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			good := m.ship(webRelease("good", 1))
			m.ship(webRelease("good", 2))
			request := map[bool]func(string, signing.Hash, int){false: m.requestRollback, true: m.requestHold}
			request[holds[0]]("alice", good, 2)
			if command := m.wantAction(status.TagPending, "1 of 2").Approve; strings.Contains(command, "--hold") != holds[0] {
				t.Errorf("the command for the second signer is %q", command)
			}
			request[holds[1]]("bob", good, 2)
			m.shipByBot(webRelease("good", 3))
			if holds[0] || holds[1] {
				m.wantRunning("good.1-web:1")
			} else {
				m.wantRunning("good.3-web:1")
			}
		})
	}
}

func TestBotDoesNotOvertakeAHold(t *testing.T) {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("good", 2))
	m.requestHold("alice", good, 2)
	m.shipByBot(webRelease("good", 3))
	m.requestHold("bob", good, 2)
	m.wantRunning("good.1-web:1")
}

func TestDeeperRollbackKeepsTheHold(t *testing.T) {
	m := newRollbackSim(t, "n1")
	first := m.ship(webRelease("good", 1))
	second := m.ship(webRelease("good", 2))
	m.ship(webRelease("good", 3))
	m.requestHold("alice", second, 1)
	m.requestRollback("bob", first, 1)
	m.shipByBot(webRelease("good", 4))
	m.wantRunning("good.1-web:1")
}

func TestHoldEndsWithItsRollback(t *testing.T) {
	m := newHeldShop(t)
	m.shipSigned(m.signedByPerson(), webRelease("good", 3))
	fixed := m.view.Deployments["shop"].Revision
	m.shipByBot(webRelease("good", 4))
	m.requestRollback("alice", fixed, 1)
	m.shipByBot(webRelease("good", 5))
	m.wantRunning("good.5-web:1")
}

func TestStatusOffersAHold(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.ship(webRelease("good", 1))
	m.ship(webRelease("good", 2))
	if command := m.offer().Command; command != "jaco audit review shop --rollback --hold --sign" {
		t.Errorf("status offers %q", command)
	}
}

func TestRollbackToFailingReleaseIsReportedAndUndone(t *testing.T) {
	m := newRollbackSim(t, "n1")
	old := m.ship(webRelease("old", 1))
	m.ship(webRelease("new", 1))
	m.fate["old.1-web"] = crashes
	m.requestHold("alice", old, 1)
	m.rounds(100)
	m.wantAction(status.TagFailed, "has failed; see jaco status shop")
	m.wantStatus(verified.UndoAdvice)

	m.shipSigned(m.signedByPerson(), webRelease("new with a variable", 1))
	m.wantRunning("new with a variable.1-web:1")
	m.wantAction(status.TagDone, "a later commit has ended the rollback")
}

func TestRollbackAdviceNamesAnOldPassword(t *testing.T) {
	database := func(password string) desired.Service {
		return svc("db", password, 1, volume("data"), sameImage, func(s *desired.Service) {
			s.Container.Environment = map[string]string{"POSTGRES_PASSWORD": password}
		})
	}
	m := newRollbackSim(t, "n1")
	before := m.ship(database("old"), webRelease("good", 1))
	after := m.ship(database("new"), webRelease("good", 1))
	m.ship(database("new"), webRelease("good", 2))
	m.wantReleases(after, before)
	for release, want := range map[signing.Hash]bool{before: true, after: false} {
		if step := m.offer().Step("To roll back", release.String(), ""); strings.Contains(step.Text, "previous password") != want {
			t.Errorf("the advice for release %s is %q", release.Short(), step.Text)
		}
	}
}
