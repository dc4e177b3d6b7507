package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// drawInput generates a random input for diff, including assignments from a dishonest leader.
func drawInput(t *rapid.T) *input {
	in := &input{
		cluster: testCluster, now: noon, rejectAfter: 30 * time.Second,
		containers: map[string]engine.Container{}, memory: map[string]memory{}, covered: map[string]bool{},
	}
	if rapid.IntRange(0, 9).Draw(t, "view") > 0 {
		old := accepted(rev1, drawDeployment(t), nil).Deployments["shop"]
		in.view = accepted(rev2, drawDeployment(t), old)
	}
	phases := []cluster.Phase{cluster.Assigned, cluster.Preparing, cluster.Starting, cluster.Running,
		cluster.Healthy, cluster.Unhealthy, cluster.Stopping, cluster.Stopped, cluster.Failed, cluster.Lost}
	for i := range rapid.IntRange(0, 12).Draw(t, "replicas") {
		r := replica(fmt.Sprintf("r%02d", i), rapid.SampledFrom(phases).Draw(t, "phase"))
		r.Revision = rapid.SampledFrom([]signing.Hash{rev1, rev2, {3}}).Draw(t, "revision")
		r.SpecHash = rapid.SampledFrom([]string{"hash-1", "hash-2", "hash-3"}).Draw(t, "hash")
		r.Service = rapid.SampledFrom([]string{"web", "web", "web", "db"}).Draw(t, "service")
		r.Stop = rapid.IntRange(0, 4).Draw(t, "stop") == 0
		r.CreateIndex = uint64(i)
		if rapid.Bool().Draw(t, "served") {
			r.HealthyAt = noon
		}
		r.Drift = r.Phase == cluster.Failed && rapid.Bool().Draw(t, "drift")
		in.covered[r.ID] = rapid.Bool().Draw(t, "covered")
		in.assigned = append(in.assigned, r)
		if rapid.IntRange(0, 2).Draw(t, "container") == 0 {
			c := containerOf(r)
			c.Status = rapid.SampledFrom([]engine.Status{engine.StatusCreated, engine.StatusRunning, engine.StatusPaused, engine.StatusExited, engine.StatusRemoving}).Draw(t, "status")
			if rapid.IntRange(0, 9).Draw(t, "forged") == 0 {
				c.Labels[engine.LabelSpec] = "hash-forged"
			}
			in.containers[c.ID] = c
		}
		in.memory[r.ID] = memory{
			busy:         rapid.SampledFrom([]actionKind{"", "", "", actStart, actDrain, actRemove, actSaveExitLogs}).Draw(t, "busy"),
			waitingSince: rapid.SampledFrom([]time.Time{{}, noon.Add(-time.Second), noon.Add(-time.Hour)}).Draw(t, "waiting"),
			tries:        rapid.IntRange(0, 2).Draw(t, "tries"),
		}
	}
	in.peers = slices.Clone(in.assigned)
	for i := range rapid.IntRange(0, 6).Draw(t, "elsewhere") {
		r := replica(fmt.Sprintf("x%02d", i), cluster.Running)
		r.Node, r.CreateIndex = "node-2", uint64(rapid.IntRange(0, 12).Draw(t, "created"))
		in.peers = append(in.peers, r)
	}
	in.nextClaim = rapid.Uint64Range(0, 12).Draw(t, "next claim")
	drawVolumes(t, in)
	return in
}

// drawVolumes adds random volumes to the node, some of which were given up. The deployment shop
// declares only "data".
func drawVolumes(t *rapid.T, in *input) {
	in.volumes = map[string]engine.Volume{}
	for _, name := range []string{"data", "old", "older"} {
		engineName := "jaco_shop_" + name
		if rapid.Bool().Draw(t, "volume") {
			owner := rapid.SampledFrom([]string{"shop", "shop", "other"}).Draw(t, "owner")
			in.volumes[engineName] = engine.Volume{Name: engineName, Labels: map[string]string{engine.LabelDeployment: owner, engine.LabelVolume: name}}
		}
		if in.view != nil && rapid.Bool().Draw(t, "given up") {
			in.view.Prune = append(in.view.Prune, verified.PrunedVolume{Deployment: "shop", Volume: name, DockerName: engineName})
		}
	}
}

func drawDeployment(t *rapid.T) *desired.Deployment {
	tag := rapid.SampledFrom([]string{"1", "2"}).Draw(t, "tag")
	d := shop(tag, rapid.IntRange(0, 4).Draw(t, "declared"))
	d.Services[0].Update.Parallelism = rapid.IntRange(0, 2).Draw(t, "parallelism")
	return d
}

// TestDiffKeepsItsRules checks the invariants of diff on random inputs:
//   - Only accepted specs start, within the replica limit.
//   - There are no actions without a view, and at most one per replica.
//   - The container of an active assignment is never removed.
func TestDiffKeepsItsRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := drawInput(t)
		p := diff(in)
		if in.view == nil && len(p.actions) > 0 {
			t.Fatalf("without a view: %s", p)
		}
		keys, begun := map[string]bool{}, map[string]int{}
		for _, a := range p.actions {
			if keys[a.key] || in.memory[a.key].busy != "" {
				t.Fatalf("two actions at a time on %s:\n%s", a.key, p)
			}
			keys[a.key] = true
			switch a.kind {
			case actStart:
				s, acc := in.view.Spec(a.replica.Deployment, a.replica.Service, a.replica.SpecHash)
				if s == nil || a.service.SpecHash != a.replica.SpecHash || acc == nil {
					t.Fatalf("started a spec that was not accepted:\n%s", p)
				}
				if a.replica.Stop || a.replica.Phase.Final() {
					t.Fatalf("started a replica that has ended or must stop:\n%s", p)
				}
				if in.memory[a.key].tries == 0 && a.container == nil {
					begun[a.replica.Service]++
				}
			case actRemove, actDrain:
				checkRemoval(t, in, a)
			case actRemoveVolume:
				v, given := in.volumes[a.volume.DockerName], slices.Contains(in.view.Prune, a.volume)
				if !given || v.Labels[engine.LabelDeployment] != a.volume.Deployment || a.volume.Volume == "data" {
					t.Fatalf("removed a volume that was not given up:\n%s", p)
				}
			case actSaveExitLogs, actRecheck, actCheck, actConnect, actMeasure, actDiscard:
			}
		}
		for service, n := range begun {
			most := 0
			for _, l := range in.view.Limits("shop", service) {
				most = max(most, l.Replicas)
			}
			if n > most {
				t.Fatalf("%d new replicas of %s, at most %d may run:\n%s", n, service, most, p)
			}
		}
		for _, rep := range p.reports {
			for _, r := range in.assigned {
				if r.ID == rep.ID && (r.Phase.Final() || phaseRank(rep.Phase) < phaseRank(r.Phase)) {
					t.Fatalf("a report moves %s back from %s:\n%s", r.ID, r.Phase, p)
				}
			}
		}
	})
}

// checkRemoval fails if a removes the container of an active assignment.
func checkRemoval(t *rapid.T, in *input, a action) {
	for _, r := range in.assigned {
		if r.ID != a.container.Labels[engine.LabelReplica] || a.container.Labels[engine.LabelSpec] != r.SpecHash {
			continue
		}
		if !r.Stop && !r.Phase.Final() {
			t.Fatalf("removed the container of %s, which is %s and was not asked to stop", r.ID, r.Phase)
		}
	}
}
