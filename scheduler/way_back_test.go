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

// webRelease returns the service web with a setting and an image tag. Its spec hash is "MODE.TAG-web".
func webRelease(mode string, tag int) desired.Service {
	return svc("web", fmt.Sprintf("%s.%d", mode, tag), 1, stopFirst, func(s *desired.Service) {
		s.Container.Image, s.Container.Environment = fmt.Sprint("web:", tag), map[string]string{"MODE": mode}
	})
}

// ship commits the services, and runs the cluster without letting a tag expire. The specs whose
// hash starts with "crash" fail.
func (m *rollbackSim) ship(services ...desired.Service) signing.Hash {
	for i := range services {
		if hash := services[i].SpecHash; strings.HasPrefix(hash, "crash") {
			m.fate[hash] = crashes
		}
	}
	revision := m.commit("", services...)
	m.rounds(60)
	return revision
}

// offer returns the rollbacks that status shows.
func (m *rollbackSim) offer() *status.Rollback {
	m.storeEdits()
	return diagnosis.Build(diagnosis.Input{Snapshot: m.state.Read(), View: m.view, Now: m.now}).Deployments[0].Rollback
}

func (m *rollbackSim) wantReleases(want ...signing.Hash) {
	have := m.offer().Releases
	if !slices.EqualFunc(have, want, func(r status.Release, commit signing.Hash) bool {
		return r.Revision == commit.String() && r.Reason == ""
	}) {
		m.t.Fatalf("status lists the releases %+v, want %v", have, want)
	}
}

func TestGoodRevisionOutlastsFailures(t *testing.T) {
	for _, action := range []desired.FailureAction{desired.Rollback, desired.Pause} {
		m := newRollbackSim(t, "n1")
		m.ship(dbService("v1"))
		for n := range 10 {
			broken := dbService(fmt.Sprint("crash", n))
			broken.Update.FailureAction = action
			m.ship(broken)
			m.wantRunning("v1-db:1")
		}
	}
}

func TestGoodRevisionRestartsWhileNoNodeFitsTheUpdate(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.ship(svc("web", "v1", 1))
	for n := range 6 {
		m.ship(svc("web", fmt.Sprint("next", n), 1, func(s *desired.Service) {
			s.Placement.Constraints = []desired.Constraint{{Key: "node.labels.disk", Equal: true, Value: "ssd"}}
		}))
		m.report(m.await("v1-web", cluster.Healthy), cluster.Failed, "exited", 1)
		m.rounds(60)
		m.wantRunning("v1-web:1")
	}
}

func TestRequestedRollbackOutlastsBuilds(t *testing.T) {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("wrong", 1))
	m.requestRollback("alice", good, 2)
	m.ship(webRelease("wrong", 2)) // a build between the two signatures
	m.requestRollback("bob", good, 2)
	for tag := 3; tag < 10; tag++ {
		m.ship(webRelease("wrong", tag))
		m.wantRunning("good.1-web:1")
	}
	m.wantAction(status.TagDone, "runs until")
	m.wantStatus("New images are not deployed")
	m.ship(webRelease("fixed", 9))
	m.wantRunning("fixed.9-web:1")
	m.wantReleases(good)
	m.ship(webRelease("wrong", 9)) // a person may still choose the withdrawn setting
	m.wantRunning("wrong.9-web:1")
}

func TestEveryRevisionOfOldRulesEndsARollback(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.view.Rules = signing.RulesChanges
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("wrong", 1))
	m.requestRollback("alice", good, 1)
	m.wantRunning("good.1-web:1")
	m.ship(webRelease("wrong", 2))
	m.wantRunning("wrong.2-web:1")
}

func TestTagKeepsBuildsFromRetryingAFailure(t *testing.T) {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("crash", 1))
	if offer := m.offer(); offer.Revision != good.String() || offer.Command != "" {
		t.Fatalf("after an automatic rollback, status shows %+v", offer)
	}
	serving := m.await("good.1-web", cluster.Healthy).ID
	m.requestRollback("alice", good, 1)
	m.ship(webRelease("crash", 2))
	if now := m.await("good.1-web", cluster.Healthy).ID; now != serving {
		t.Errorf("replica %s has replaced %s", now, serving)
	}
}

func TestChoiceOfReleases(t *testing.T) {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	var builds []signing.Hash
	for tag := range 6 {
		m.ship(webRelease("crash", tag))
		m.ship(webRelease("wrong", tag))
		builds = append(builds, m.ship(webRelease("wrong", tag))) // only a comment has changed
	}
	m.wantReleases(builds[4], builds[3], builds[2], good)
	m.requestRollback("alice", builds[3], 1)
	m.wantRunning("wrong.3-web:1")
	m.wantReleases(builds[2], good)
	m.requestRollback("alice", good, 1)
	m.ship(webRelease("wrong", 6))
	m.wantRunning("good.1-web:1")
}

func TestDeepRollbackProtectsData(t *testing.T) {
	for name, last := range map[string][]desired.Service{
		"the database is unchanged": {webRelease("good", 3), dbService("v2")},
		"the database was removed":  {webRelease("good", 3)},
		"the last revision failed":  {webRelease("crash", 3), dbService("v2")},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			first := m.ship(webRelease("good", 1), dbService("v1"))
			m.ship(webRelease("good", 2), dbService("v2"))
			m.ship(last...)
			m.requestRollback("alice", first, 1)
			m.wantRunning("good.1-web:1 v2-db:1")
		})
	}
}

func TestNoOfferAfterAnInvalidCommit(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.ship(webRelease("good", 1))
	if m.ship(webRelease("good", 2)); m.offer().Command == "" {
		t.Errorf("after a release, status shows %+v", m.offer())
	}
	if m.view.Deployments["shop"].Invalid = (&verified.Invalid{Reason: "line 31"}); m.offer().Command != "" {
		t.Errorf("after an invalid commit, status shows %+v", m.offer())
	}
}

func TestNoOfferForAnUnchangedService(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.ship(webRelease("good", 1), dbService("v1"))
	m.ship(webRelease("good", 2), dbService("v1"))
	if m.report(m.await("v1-db", cluster.Healthy), cluster.Unhealthy, "", 0); m.offer().Command != "" {
		t.Errorf("with an unhealthy database, status shows %+v", m.offer())
	}
	if m.report(m.await("good.2-web", cluster.Healthy), cluster.Unhealthy, "", 0); m.offer().Command == "" {
		t.Errorf("with an unhealthy release, status shows %+v", m.offer())
	}
}

func TestNoRollbackAwayFromTheData(t *testing.T) {
	on := func(node string) func(*desired.Service) {
		return func(s *desired.Service) {
			s.Placement.Constraints = []desired.Constraint{{Key: "node.hostname", Equal: true, Value: node}}
			s.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: "/srv/db", Target: "/data"}}
		}
	}
	m := newRollbackSim(t, "n1", "n2")
	first := m.ship(svc("db", "v1", 1, stopFirst, on("n1")))
	m.ship(svc("db", "v1", 1, stopFirst, on("n2")))
	const why = "does not allow service db on n2, and a rollback does not move data"
	if offer := m.offer(); offer.Command != "" || !strings.Contains(offer.Reason, why) {
		t.Errorf("status shows %+v", offer)
	}
	m.requestRollback("alice", first, 1)
	m.wantAction(status.TagFailed, why)
}

// shipSigned is like ship for a change that was signed at the given times.
func (m *rollbackSim) shipSigned(signed verified.SignatureTimes, service desired.Service) {
	m.commit("", service)
	m.view.Deployments["shop"].Signed = signed
	m.rounds(60)
}

func TestRollbackOutlastsOlderSignatures(t *testing.T) {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("wrong", 1))
	before := m.now.Add(-time.Minute)
	m.requestRollback("alice", good, 1)

	m.shipSigned(verified.SignatureTimes{Latest: before, Settings: before}, webRelease("still wrong", 1)) // an old pull request
	m.wantRunning("good.1-web:1")
	m.wantStatus("its change was signed before the rollback")
	m.shipSigned(verified.SignatureTimes{Latest: m.now, Settings: before}, webRelease("still wrong", 2)) // the image bot
	m.wantRunning("good.1-web:1")
	m.shipSigned(verified.SignatureTimes{Latest: m.now, Settings: m.now}, webRelease("fixed", 2))
	m.wantRunning("fixed.2-web:1")
}

func TestFutureDatedRollbackTagBlocksNoFix(t *testing.T) {
	m := newRollbackSim(t, "n1")
	good := m.ship(webRelease("good", 1))
	m.ship(webRelease("wrong", 1))
	m.pushTag(signing.ActionRollback, "", func(q *cluster.TagRequest) { q.Revision, q.SignedAt = good, m.now.Add(4*time.Minute) })
	m.rounds(30)
	m.wantRunning("good.1-web:1")
	m.shipSigned(verified.SignatureTimes{Latest: m.now, Settings: m.now}, webRelease("fixed", 1))
	m.wantRunning("fixed.1-web:1")
}
