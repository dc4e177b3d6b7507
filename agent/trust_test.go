package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// unknown returns an assignment whose spec is in no revision. The constant rejected is its expected
// plan.
func unknown(phase cluster.Phase) cluster.Replica {
	r := replica("a", phase)
	r.Revision, r.SpecHash = rev2, "hash-evil"
	return r
}

const rejected = `
	outcome a Rejected "this node has not accepted the assigned definition of shop/web (spec hash-evil, revision 020000000000)" event=leader-misbehaviour
	report a Rejected "this node has not accepted the assigned definition of shop/web (spec hash-evil, revision 020000000000)"`

// TestDiffStartsOnlyWhatIsAccepted checks guarantee G1 in diff: no assignment can start a spec that
// is not in the view.
func TestDiffStartsOnlyWhatIsAccepted(t *testing.T) {
	checkPlans(t, []diffCase{
		{"no view: nothing is started", func(s *scene) {
			s.view = nil
			s.assign(replica("a", cluster.Assigned))
		}, ``},
		{"no view: nothing is stopped", func(s *scene) {
			s.view = nil
			s.stop("a", cluster.Running)
			s.runs(containerOf(replica("a", cluster.Running)))
			s.runs(containerOf(replica("stray", cluster.Running)))
			s.remember("b", memory{busy: actStart})
		}, ``},
		{"unknown spec, all claims verified", func(s *scene) {
			s.assign(unknown(cluster.Assigned))
		}, rejected},
		{"unverified claims are newer than the assignment", func(s *scene) {
			s.nextClaim = 101
			s.assign(unknown(cluster.Assigned))
		}, rejected},
		{"an older unverified claim may contain the spec", func(s *scene) {
			s.nextClaim = 99
			s.assign(unknown(cluster.Assigned))
			s.remember("a", memory{waitingSince: noon.Add(-time.Hour)})
		}, ``},
		{"known spec starts despite unverified claims", func(s *scene) {
			s.nextClaim = 1
			s.assign(replica("a", cluster.Assigned))
		}, `
			start a`},
		{"forged phase changes nothing", func(s *scene) {
			s.assign(unknown(cluster.Starting))
		}, rejected},
		{"a container left behind is not started without its spec", func(s *scene) {
			r := unknown(cluster.Starting)
			s.assign(r)
			c := containerOf(r)
			c.Status = engine.StatusCreated
			s.runs(c)
		}, rejected},
		{"known revision lacks the hash", func(s *scene) {
			r := unknown(cluster.Assigned)
			r.Revision = rev1
			s.assign(r)
		}, strings.ReplaceAll(rejected, "020000000000", "010000000000")},
		{"another service's hash does not count", func(s *scene) {
			d := shop("1", 1)
			d.Services = append(d.Services, desired.Service{Name: "db", SpecHash: "hash-db"})
			s.view = accepted(rev1, d, nil)
			r := replica("a", cluster.Assigned)
			r.SpecHash = "hash-db"
			s.assign(r)
		}, `
			outcome a Rejected "this node has not accepted the assigned definition of shop/web (spec hash-db, revision 010000000000)" event=leader-misbehaviour
			report a Rejected "this node has not accepted the assigned definition of shop/web (spec hash-db, revision 010000000000)"`},
		{"a service that no accepted revision has", func(s *scene) {
			r := replica("a", cluster.Assigned)
			r.Service = "miner"
			s.assign(r)
		}, `
			outcome a Rejected "service shop/miner is not in any revision that this node has accepted" event=leader-misbehaviour
			report a Rejected "service shop/miner is not in any revision that this node has accepted"`},
		{"an unreadable spec hash does not break the message", func(s *scene) {
			r := unknown(cluster.Assigned)
			r.SpecHash = ""
			s.assign(r)
		}, `
			outcome a Rejected "this node has not accepted the assigned definition of shop/web (spec , revision 020000000000)" event=leader-misbehaviour
			report a Rejected "this node has not accepted the assigned definition of shop/web (spec , revision 020000000000)"`},
	})
}

// TestDiffReportsOnlyRealMisbehaviour checks that a rejection counts as misbehaviour only if an
// honest leader could not have made the assignment.
func TestDiffReportsOnlyRealMisbehaviour(t *testing.T) {
	checkPlans(t, []diffCase{
		{"claim was refused for its timestamp", func(s *scene) {
			s.view.Refusal = &signing.Refusal{Reason: cluster.ReasonWrongTime}
			s.assign(unknown(cluster.Assigned))
		}, strings.NewReplacer("leader-misbehaviour", "", `outcome a Rejected "`, `outcome a Rejected "`+clockSkewReason,
			`report a Rejected "`, `report a Rejected "`+clockSkewReason).Replace(rejected)},
		{"claim was refused for its signature", func(s *scene) {
			s.view.Refusal = &signing.Refusal{Reason: signing.ReasonUnsigned}
			s.assign(unknown(cluster.Assigned))
		}, rejected},
		{"deployment was never accepted", func(s *scene) {
			r := replica("a", cluster.Assigned)
			r.Deployment = "mine"
			s.view.ClaimIndex = 99
			s.assign(r)
		}, `
			outcome a Rejected "service mine/web is not in any revision that this node has accepted" event=leader-misbehaviour
			report a Rejected "service mine/web is not in any revision that this node has accepted"`},
		{"a deployment that a later claim may have removed", func(s *scene) {
			r := replica("a", cluster.Assigned)
			r.Deployment = "old"
			s.view.ClaimIndex = 100
			s.assign(r)
		}, `
			outcome a Rejected "service old/web is not in any revision that this node has accepted" event=
			report a Rejected "service old/web is not in any revision that this node has accepted"`},
		{"previous revision may still start", func(s *scene) {
			old := accepted(rev1, shop("1", 1), nil).Deployments["shop"]
			s.view = accepted(rev2, shop("2", 1), old)
			s.assign(replica("a", cluster.Assigned))
		}, `
			start a`},
		{"two revisions behind and assigned afterwards is misbehaviour", func(s *scene) {
			old := accepted(rev1, shop("1", 1), nil).Deployments["shop"]
			old.ClaimIndex = 99
			s.view = accepted(rev2, shop("2", 1), old)
			s.assign(unknown(cluster.Assigned))
		}, rejected},
		{"two revisions behind but assigned earlier is not misbehaviour", func(s *scene) {
			old := accepted(rev1, shop("1", 1), nil).Deployments["shop"]
			old.ClaimIndex = 100
			s.view = accepted(rev2, shop("2", 1), old)
			s.assign(unknown(cluster.Assigned))
		}, strings.Replace(rejected, "event=leader-misbehaviour", "event=", 1)},
		{"running replica continues after its spec leaves the view", func(s *scene) {
			s.view = accepted(rev2, shop("2", 1), nil)
			s.assign(recorded())
			s.runs(containerOf(recorded()))
		}, ``},
	})
}

// crowd assigns n replicas of shop/web, one per slot.
func crowd(s *scene, n int) {
	for i := range n {
		r := replica(string(rune('a'+i)), cluster.Assigned)
		r.Slot, r.CreateIndex = i+1, uint64(101+i)
		s.assign(r)
	}
}

// elsewhere adds a replica on another node, with the given slot and creation index.
func elsewhere(s *scene, slot int, index uint64) {
	r := replica("x"+string(rune('0'+slot)), cluster.Running)
	r.Node, r.Slot, r.CreateIndex = "node-2", slot, index
	s.others = append(s.others, r)
}

const waits = `
	start a
	start b
	waiting c since 12:00:00
	wake 12:00:30.000`

func TestDiffBoundsReplicas(t *testing.T) {
	const tooMany = `
		outcome c Rejected "more replicas of shop/web than the accepted revision allows: at most 2 in the cluster, and 2 per slot" event=leader-misbehaviour
		report c Rejected "more replicas of shop/web than the accepted revision allows: at most 2 in the cluster, and 2 per slot"`
	checkPlans(t, []diffCase{
		{"declared count plus surge", func(s *scene) { crowd(s, 2) }, `
			start a
			start b`},
		{"excess replica waits", func(s *scene) { crowd(s, 3) }, waits},
		{"excess replica is rejected after the wait", func(s *scene) {
			crowd(s, 3)
			s.remember("c", memory{waitingSince: noon.Add(-time.Minute)})
		}, "start a\nstart b" + tooMany},
		{"no rejection while an older claim is unverified", func(s *scene) {
			crowd(s, 3)
			s.nextClaim = 103
			s.remember("c", memory{waitingSince: noon.Add(-time.Minute)})
		}, `
			start a
			start b`},
		{"stopping replicas do not count", func(s *scene) {
			crowd(s, 3)
			s.assigned[0].Stop = true
		}, `
			start b
			start c
			outcome a Stopped "" event=
			report a Stopped`},
		{"running replica is not rejected when the leader is slow to scale down", func(s *scene) {
			crowd(s, 3)
			for i := range s.assigned {
				r := &s.assigned[i]
				r.Phase, r.ImageDigest, r.StartedAt = cluster.Running, "sha256:image", noon.Add(-time.Minute)
				r.ContainerID, r.Address, r.Addresses = "c-"+r.ID, "10.0.0.2", "jaco_shop_default=10.0.0.2"
				s.runs(containerOf(*r))
			}
		}, ``},
		{"begun replica takes precedence over a new one", func(s *scene) {
			crowd(s, 3)
			s.remember("c", memory{tries: 1})
		}, `
			start a
			start c
			waiting b since 12:00:00
			wake 12:00:30.000`},
		{"begun replica is not rejected later", func(s *scene) {
			crowd(s, 3)
			for _, id := range []string{"a", "b", "c"} {
				s.remember(id, memory{tries: 1})
			}
		}, `
			start a
			start b
			start c`},
		{"locally ended replica does not count", func(s *scene) {
			crowd(s, 3)
			s.remember("a", memory{outcome: &outcome{phase: cluster.Failed, reason: "exited"}})
		}, `
			start b
			start c
			report a Failed "exited"`},
		{"forged phase gives no precedence", func(s *scene) {
			crowd(s, 3)
			s.assigned[2].Phase = cluster.Starting
			s.assigned[2].CreateIndex = 900
		}, waits},
	})
}

func TestDiffBoundsOverAllNodes(t *testing.T) {
	checkPlans(t, []diffCase{
		{"replicas on other nodes count", func(s *scene) {
			crowd(s, 1)
			elsewhere(s, 8, 50)
			elsewhere(s, 9, 51)
		}, `
			waiting a since 12:00:00
			wake 12:00:30.000`},
		{"ended or stopping replicas on other nodes do not count", func(s *scene) {
			crowd(s, 1)
			elsewhere(s, 8, 50)
			elsewhere(s, 9, 51)
			s.others[0].Phase, s.others[1].Stop = cluster.Lost, true
		}, `
			start a`},
		{"later assignments wait for earlier ones", func(s *scene) {
			crowd(s, 1)
			elsewhere(s, 8, 50)
			elsewhere(s, 9, 200)
		}, `
			start a`},
		{"replicas of another service do not count", func(s *scene) {
			crowd(s, 1)
			elsewhere(s, 8, 50)
			elsewhere(s, 9, 51)
			s.others[0].Service = "db"
		}, `
			start a`},
	})
}

func TestDiffBoundsSlotsAndModes(t *testing.T) {
	checkPlans(t, []diffCase{
		{"third replica in a slot", func(s *scene) {
			s.view = accepted(rev1, shop("1", 5), nil)
			crowd(s, 3)
			for i := range s.assigned {
				s.assigned[i].Slot = 4
			}
		}, waits},
		{"second replica in a stop-first slot", func(s *scene) {
			d := shop("1", 5)
			d.Services[0].Update.Order = desired.StopFirst
			s.view = accepted(rev1, d, nil)
			crowd(s, 2)
			s.assigned[1].Slot = 1
			s.remember("b", memory{waitingSince: noon.Add(-time.Minute)})
		}, `
			start a
			outcome b Rejected "more replicas of shop/web than the accepted revision allows: at most 5 in the cluster, and 1 per slot" event=leader-misbehaviour
			report b Rejected "more replicas of shop/web than the accepted revision allows: at most 5 in the cluster, and 1 per slot"`},
		{"excess from a forgotten revision waits without a misbehaviour event", func(s *scene) {
			s.view.Deployments["shop"].ClaimIndex = 110
			crowd(s, 3)
			s.remember("c", memory{waitingSince: noon.Add(-time.Hour)})
		}, `
			start a
			start b
			waiting c since 11:00:00`},
		{"global: one replica plus its replacement", func(s *scene) {
			d := shop("1", 0)
			d.Services[0].Mode = desired.Global
			s.view = accepted(rev1, d, nil)
			crowd(s, 3)
		}, waits},
		{"global: limit is per node", func(s *scene) {
			d := shop("1", 0)
			d.Services[0].Mode = desired.Global
			s.view = accepted(rev1, d, nil)
			crowd(s, 1)
			for i := range 5 {
				elsewhere(s, i, 50)
			}
		}, `
			start a`},
		{"parallelism 0 replaces all at once", func(s *scene) {
			d := shop("1", 2)
			d.Services[0].Update.Parallelism = 0
			s.view = accepted(rev1, d, nil)
			crowd(s, 5)
		}, `
			start a
			start b
			start c
			start d
			waiting e since 12:00:00
			wake 12:00:30.000`},
	})
}

// TestDiffReturningNode checks that a returning node stops the replicas that were replaced in its
// absence, and cancels their starts.
func TestDiffReturningNode(t *testing.T) {
	lost := func(id string) cluster.Replica {
		r := recorded()
		r.ID, r.Phase, r.Reason = id, cluster.Lost, "node node-1 is down"
		return r
	}
	with := func(r cluster.Replica, status engine.Status) engine.Container {
		c := containerOf(r)
		c.Status = status
		return c
	}
	checkPlans(t, []diffCase{
		{"lost replica is still running", func(s *scene) {
			s.assign(lost("a"))
			s.runs(with(lost("a"), engine.StatusRunning))
		}, `
			remove a container=c-a (ended as Lost)`},
		{"paused", func(s *scene) {
			s.assign(lost("a"))
			s.runs(with(lost("a"), engine.StatusPaused))
		}, `
			remove a container=c-a (ended as Lost)`},
		{"exited: no exit reason is collected", func(s *scene) {
			s.assign(lost("a"))
			s.runs(with(lost("a"), engine.StatusExited))
		}, `
			remove a container=c-a (ended as Lost)`},
		{"created but not started", func(s *scene) {
			s.assign(lost("a"))
			s.runs(with(lost("a"), engine.StatusCreated))
		}, `
			remove a container=c-a (ended as Lost)`},
		{"container is gone", func(s *scene) { s.assign(lost("a")) }, ``},
		{"start in progress is cancelled", func(s *scene) {
			s.assign(lost("a"))
			s.remember("a", memory{busy: actStart})
		}, `
			cancel a`},
		{"unreported local failure is dropped", func(s *scene) {
			s.assign(lost("a"))
			s.runs(with(lost("a"), engine.StatusExited))
			s.remember("a", memory{outcome: &outcome{phase: cluster.Failed, reason: "exited with code 1"}})
		}, `
			remove a container=c-a (ended as Lost)`},
		{"missing from the state", func(s *scene) {
			s.runs(with(lost("a"), engine.StatusRunning))
		}, `
			remove a container=c-a (no assignment)`},
		{"missing from the state during a start", func(s *scene) {
			s.remember("a", memory{busy: actStart})
		}, `
			cancel a`},
		{"replacement on the same node", func(s *scene) {
			s.assign(lost("a"))
			s.runs(with(lost("a"), engine.StatusRunning))
			b := replica("b", cluster.Assigned)
			s.assign(b)
		}, `
			remove a container=c-a (ended as Lost)
			start b`},
		{"lost after a stop request", func(s *scene) {
			r := lost("a")
			r.Stop = true
			s.assign(r)
			s.runs(with(r, engine.StatusRunning))
		}, `
			remove a container=c-a (ended as Lost)`},
		{"spec was never accepted", func(s *scene) {
			r := lost("a")
			r.SpecHash, r.Service = "hash-evil", "miner"
			s.assign(r)
			s.runs(with(r, engine.StatusRunning))
		}, `
			remove a container=c-a (ended as Lost)`},
	})
}

// TestSpecOf checks that specOf returns the assignment's revision if that has the spec, and
// otherwise the newest revision that has it.
func TestSpecOf(t *testing.T) {
	old := accepted(rev1, shop("1", 1), nil).Deployments["shop"]
	v := accepted(rev2, shop("1", 3), old) // scaled: the same spec in both
	for _, tt := range []struct{ named, want signing.Hash }{
		{rev1, rev1}, {rev2, rev2}, {signing.Hash{9}, rev2},
	} {
		r := replica("a", cluster.Assigned)
		r.Revision = tt.named
		s, a := specOf(v, r)
		if s == nil || a.Revision != tt.want {
			t.Errorf("assignment at %s: found at %v, want %s", tt.named.Short(), a, tt.want.Short())
		}
	}
}
