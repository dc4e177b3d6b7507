package dryrun

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// TestBeforeUpdate checks that a plan mentions the backup and follows the rollout past it.
func TestBeforeUpdate(t *testing.T) {
	revision := func(n byte, previous *verified.Accepted) (*verified.View, *verified.Accepted) {
		db := desired.Service{Name: "db", Mode: desired.Replicated, Replicas: 1, SpecHash: string('0' + n), Restart: desired.Restart{Condition: desired.RestartAny}}
		db.Container.Isolation.Network = desired.NoNetwork
		db.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
		a := &verified.Accepted{Name: "shop", Rules: signing.RulesNewest, Revision: signing.Hash{n}, Claim: uint64(n), Previous: previous, Desired: &desired.Deployment{
			Name: "shop", Services: []desired.Service{db}, Volumes: []desired.Volume{{Name: "data", Backup: &desired.VolumeBackup{BeforeUpdate: true}}},
		}}
		return &verified.View{Rules: signing.RulesNewest, Claim: a.Claim, Deployments: map[string]*verified.Accepted{"shop": a}}, a
	}
	first, running := revision(1, nil)
	second, _ := revision(2, running)
	w := newSimulation(scheduler.Input{
		ClusterID: "0123456789abcdef", Now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), View: first,
		Nodes: []cluster.Node{{Name: "n1", State: cluster.NodeReady}}, Inventories: []cluster.Inventory{{Node: "n1"}},
	})
	p := &planner{plan: &Plan{}}
	p.backupsBeforeUpdate(w, first)
	w.run(t.Context(), first)
	before := w.running()
	p.backupsBeforeUpdate(w, second)
	if got := p.plan.Warnings; len(got) != 1 || !strings.HasPrefix(got[0], "volume shop/data will be backed up first") {
		t.Errorf("warnings: %q", got)
	}
	settled := w.run(t.Context(), second)
	if got := changes(before, w.running()); !settled || len(got) != 1 || got[0].Action != ActionReplace {
		t.Errorf("settled: %t, changes: %v", settled, got)
	}
}
