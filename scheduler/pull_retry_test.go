package scheduler

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

// setPassword accepts a commit that changes only a registry password.
func (m *rollbackSim) setPassword(prefix, password string) {
	m.view.Claim++
	others := slices.DeleteFunc(slices.Clone(m.view.Cluster.Registries), func(r desired.Registry) bool { return r.Prefix == prefix })
	m.view.Cluster.Registries = slices.Concat(others, []desired.Registry{{Prefix: prefix, Username: "deploy", Password: password}})
}

// reportImages makes n1 report that it has checked the newest claim, and that the registry refuses
// the given images.
func (m *rollbackSim) reportImages(refused ...string) {
	beat := &liveness.PrefetchStatus{Claim: m.view.Claim, Missing: map[string]string{}, Unknown: refused}
	for _, image := range refused {
		beat.Missing[image] = "denied"
	}
	m.images = map[string]*liveness.PrefetchStatus{"n1": beat}
}

// failPulls fails each replica of a spec as a refused pull does, until the revision is rolled back.
func (m *rollbackSim) failPulls(spec string) {
	m.runUntil("the rollback", func() bool {
		if r := m.inPhase(spec, cluster.Preparing); r != nil {
			m.sendReport(r, cluster.ReplicaReport{Phase: cluster.Failed, Reason: "denied", ReasonCode: cluster.ReplicaPullFailed})
		}
		return m.isHeld()
	})
	m.run()
}

func (m *rollbackSim) isHeld() bool {
	status := m.statuses["shop"]
	return status != nil && m.view.Deployments["shop"].RunsEarlierRevision(*status)
}

func (m *rollbackSim) wantHeld(want bool) {
	m.run()
	if m.isHeld() != want {
		m.t.Fatalf("held: %t, want %t\n%s", !want, want, tail(m.log.String()))
	}
}

func TestNewPasswordRetriesHeldRevision(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.setPassword("docker.io", "first")
	m.commit("", svc("web", "v1", 1, stopFirst))
	m.run()
	m.commit("", svc("web", "v2", 1, stopFirst))
	m.reportImages("web:v2")
	m.wantHeld(true)
	m.wantStatus("Changing the image's credentials in cluster.yaml retries it, but pushing the image does not")

	m.setPassword("registry.test", "unrelated")
	m.reportImages()
	m.wantHeld(true)

	m.setPassword("docker.io", "still wrong")
	m.wantHeld(true) // n1 has not checked the image yet
	m.reportImages("web:v2")
	m.wantHeld(true)
	if len(m.events) != 2 {
		t.Errorf("rollbacks: %q, want two", m.events)
	}
	m.wantStarts(svc("web", "v1", 1, stopFirst).SpecHash, 1)

	m.setPassword("docker.io", "second")
	m.reportImages()
	m.wantHeld(false)
	if status := m.statuses["shop"]; status.Converged != m.view.Deployments["shop"].Revision {
		t.Errorf("the status is %+v, want the newest revision converged", status)
	}
}

// TestRetryAfterReplicaFailedToPull covers updates that create the replica before the pull.
func TestRetryAfterReplicaFailedToPull(t *testing.T) {
	once := func(s *desired.Service) { s.Job, s.Restart = true, desired.Restart{Condition: desired.RestartNone} }
	old := svc("web", "v1", 1)
	for name, services := range map[string][]desired.Service{
		"start-first":      {svc("web", "v2", 1)},
		"added service":    {svc("api", "v2", 1), old},
		"one-shot service": {svc("migrate", "v2", 1, once), old},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			m.commit("", old)
			m.run()
			m.commit("", svc("web", "broken", 1))
			m.fate[svc("web", "broken", 1).SpecHash] = exitsAfterStart
			m.wantHeld(true)
			revision := m.commit("", services...)
			if services[0].Job {
				m.fate[services[0].SpecHash] = succeedsF
			}
			m.failPulls(services[0].SpecHash)
			m.setPassword("docker.io", "first")
			m.wantHeld(false)
			if status := m.statuses["shop"]; status.Converged != revision {
				t.Errorf("the status is %+v, want the newest revision converged\n%s", status, tail(m.log.String()))
			}
		})
	}
}

func TestCrashIsNotRetriedWithNewPassword(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 1))
	m.run()
	broken := svc("web", "v2", 1)
	m.fate[broken.SpecHash] = exitsAfterStart
	m.commit("", broken)
	m.wantHeld(true)
	starts := m.startsOf(broken.SpecHash)
	m.setPassword("docker.io", "first")
	m.wantHeld(true)
	m.wantStarts(broken.SpecHash, starts)
}

func TestRetryLeavesDataAlone(t *testing.T) {
	for name, change := range map[string]func(*desired.Deployment){
		"restore": func(d *desired.Deployment) {
			d.Volumes[0].Engine, d.Volumes[0].Restore = "restored", &desired.VolumeRestore{At: epoch}
		},
		"added restore": func(d *desired.Deployment) {
			d.Volumes = append(d.Volumes, desired.Volume{Name: "more", Engine: "restored", Restore: &desired.VolumeRestore{At: epoch}})
		},
		"removal":    func(d *desired.Deployment) { d.Volumes = nil },
		"other copy": func(d *desired.Deployment) { d.Volumes[0].Home = "n1" },
	} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			m.commit("", svc("web", "v1", 1))
			m.run()
			web := svc("web", "v2", 1)
			m.commit("", web)
			change(m.view.Deployments["shop"].Desired)
			m.failPulls(web.SpecHash)
			m.setPassword("docker.io", "first")
			m.wantHeld(true)
			m.wantStatus("It is not retried automatically, because it changes a volume")
		})
	}
}

// With pull_policy: always, a database may have upgraded its data under an unchanged tag.
func TestServiceThatPulledItsTagIsNotRolledBack(t *testing.T) {
	latest := func(s *desired.Service) { s.Container.Image, s.Container.PullPolicy = "db:latest", desired.PullAlways }
	m := newRollbackSim(t, "n1")
	m.commit("", dbService("v1", latest), svc("web", "v1", 1))
	m.run()
	broken := svc("web", "v2", 1, needs("db", desired.Healthy))
	m.fate[broken.SpecHash] = exitsAfterStart
	m.commit("", dbService("v2", latest), broken)
	m.wantHeld(true)
	m.wantStatus("db is not rolled back")
}
