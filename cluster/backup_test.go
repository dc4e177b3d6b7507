package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

// TestReportBackup checks that a report is accepted only if it is valid and comes from the node
// that has the volume.
func TestReportBackup(t *testing.T) {
	s := initialized(t)
	began := s.now
	report := func(node, engine string, change func(*Backup)) *ReportBackup {
		c := &ReportBackup{Node: node, Engine: engine, Backup: Backup{
			Deployment: "shop", Volume: "data", Target: "main", Began: began, Ended: began.Add(time.Minute), Saved: began, Size: 5, Kept: []time.Time{began},
		}}
		if change != nil {
			change(&c.Backup)
		}
		return c
	}
	s.must(&SetFormat{Format: FormatNewest})
	s.must(&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{Engine: "jaco_shop_data", Deployment: "shop", Name: "data"}}, Complete: true})
	for name, c := range map[string]struct {
		command *ReportBackup
		want    error
	}{
		"another node":         {report("node-2", "jaco_shop_data", nil), ErrConflict},
		"another volume":       {report("node-1", "jaco_blog_data", nil), ErrConflict},
		"another deployment":   {report("node-1", "jaco_shop_data", func(b *Backup) { b.Deployment = "blog" }), ErrConflict},
		"ended before":         {report("node-1", "jaco_shop_data", func(b *Backup) { b.Ended = began.Add(-time.Hour) }), ErrInvalid},
		"no name":              {report("node-1", "jaco_shop_data", func(b *Backup) { b.Volume = "" }), ErrInvalid},
		"more than remembered": {report("node-1", "jaco_shop_data", func(b *Backup) { b.Kept = make([]time.Time, maxKeptBackups+1) }), ErrInvalid},
	} {
		if err := s.apply(c.command).Err; !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	s.must(report("node-1", "jaco_shop_data", nil))
	got, found := s.state.Read().Backup("shop", "data")
	want := report("node-1", "jaco_shop_data", nil).Backup
	want.Engine = "jaco_shop_data"
	want.Node, want.CreateIndex, want.ModifyIndex = "node-1", got.CreateIndex, got.ModifyIndex
	if diff := cmp.Diff(want, got); !found || diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestBackupStatus checks the state, reason and warnings that status shows for a volume's backups.
func TestBackupStatus(t *testing.T) {
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	view := &View{Deployments: map[string]*Accepted{"shop": {Name: "shop", Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{{
		Name: "data", Backup: &desired.VolumeBackup{Schedule: desired.Schedule{Cron: "15 3 * * *", Timezone: "UTC"}},
	}}}}}}
	view.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main", Path: "/b"}}}
	good := Backup{Deployment: "shop", Volume: "data", Began: now.Add(-8 * time.Hour), Ended: now.Add(-8 * time.Hour), Saved: now.Add(-8 * time.Hour), Target: "main"}
	for name, c := range map[string]struct {
		change func(*Backup)
		view   func(*View)
		state  BackupState
		reason string
	}{
		"good":          {state: BackupOK},
		"none yet":      {change: func(b *Backup) { *b = Backup{} }, state: BackupOverdue, reason: "due at"},
		"failed":        {change: func(b *Backup) { b.Problem = "the disk is full" }, state: BackupFailed, reason: "the disk is full"},
		"unproved":      {change: func(b *Backup) { b.Unproved = "no orders" }, state: BackupUnproved, reason: "no orders"},
		"overdue":       {change: func(b *Backup) { b.Saved = now.Add(-40 * time.Hour) }, state: BackupOverdue, reason: "due at 2026-12-20T03:15:00Z"},
		"nowhere to go": {view: func(v *View) { v.Cluster.Backup = nil }, state: BackupFailed, reason: "backup.targets"},
	} {
		t.Run(name, func(t *testing.T) {
			s := initialized(t)
			s.must(&SetFormat{Format: FormatNewest})
			s.now = now.Add(-50 * time.Hour)
			s.must(&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{Engine: "jaco_shop_data", Deployment: "shop", Name: "data"}}, Complete: true})
			b, v := good, *view
			if c.change != nil {
				c.change(&b)
			}
			if c.view != nil {
				c.view(&v)
			}
			if !b.Began.IsZero() {
				s.must(&ReportBackup{Node: "node-1", Engine: "jaco_shop_data", Backup: b})
			}
			in := StatusInput{Snapshot: s.state.Read(), View: &v, Now: now}
			got := backupStatuses(in)
			if len(got) != 1 || got[0].State != c.state || !strings.Contains(got[0].Reason, c.reason) || got[0].Node != "node-1" {
				t.Errorf("%+v, want %s %q", got, c.state, c.reason)
			}
			if warned := len(backupWarnings(in)) > 0; warned != (c.state != BackupOK && c.state != BackupWaits) {
				t.Errorf("warned: %t", warned)
			}
		})
	}
}

// TestStateBackups checks that a node can report only on its own backup of the cluster's state,
// that status lists each voter, and that removing a node deletes its record.
func TestStateBackups(t *testing.T) {
	s := initialized(t)
	s.must(&SetFormat{Format: FormatNewest})
	began := s.now
	report := func(by, node string) *ReportBackup {
		return &ReportBackup{Node: by, Backup: Backup{Deployment: StateBackup, Volume: node, Target: "main", Began: began, Ended: began, Saved: began, Kept: []time.Time{began}}}
	}
	for by, node := range map[string]string{"node-1": "node-2", "node-3": "node-3"} {
		if err := s.apply(report(by, node)).Err; !errors.Is(err, ErrConflict) {
			t.Errorf("%s speaks for %s: %v", by, node, err)
		}
	}
	s.must(report("node-2", "node-2"))
	view := &View{}
	view.Cluster.Backup = &desired.Backup{
		Targets: []desired.BackupTarget{{Name: "main", Path: "/b"}}, Cluster: &desired.VolumeBackup{Schedule: desired.Schedule{Cron: "*/30 * * * *", Timezone: "UTC"}},
	}
	in := StatusInput{Snapshot: s.state.Read(), View: view, Now: began.Add(time.Minute)}
	in.Soft.Voters = map[string]bool{"node-1": true, "node-2": true, "node-3": false}
	var got []string
	for _, b := range backupStatuses(in) {
		got = append(got, strings.Join([]string{b.Deployment, b.Volume, b.Node, b.Target, string(b.State)}, " "))
	}
	if diff := cmp.Diff([]string{"cluster node-1 node-1 main waits", "cluster node-2 node-2 main ok"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	in.Now = began.Add(3 * time.Hour)
	if warnings := backupWarnings(in); len(warnings) != 1 || !strings.Contains(warnings[0], "backup of cluster/node-2 overdue") {
		t.Errorf("warnings: %q", warnings)
	}
	s.must(&RemoveNode{Name: "node-2"})
	if _, found := s.state.Read().Backup(StateBackup, "node-2"); found {
		t.Error("what a removed node kept is still known")
	}
}
