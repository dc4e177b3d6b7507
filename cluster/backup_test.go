package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestReportBackup checks that a report is accepted only if it is valid and comes from the node
// that has the volume.
func TestReportBackup(t *testing.T) {
	s := initialized(t)
	began := s.now
	report := func(node, engine string, change func(*Backup)) *ReportBackup {
		c := &ReportBackup{Node: node, DockerName: engine, Backup: Backup{
			Deployment: "shop", Volume: "data", Target: "main", Began: began, Ended: began.Add(time.Minute), Saved: began, Size: 5, Kept: []time.Time{began},
		}}
		if change != nil {
			change(&c.Backup)
		}
		return c
	}
	s.must(&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "jaco_shop_data", Deployment: "shop", Name: "data"}}, Complete: true})
	for name, c := range map[string]struct {
		command *ReportBackup
		want    error
	}{
		"another node":         {report("node-2", "jaco_shop_data", nil), ErrConflict},
		"another volume":       {report("node-1", "jaco_blog_data", nil), ErrConflict},
		"another deployment":   {report("node-1", "jaco_shop_data", func(b *Backup) { b.Deployment = "blog" }), ErrConflict},
		"ended before":         {report("node-1", "jaco_shop_data", func(b *Backup) { b.Ended = began.Add(-time.Hour) }), ErrInvalid},
		"no name":              {report("node-1", "jaco_shop_data", func(b *Backup) { b.Volume = "" }), ErrInvalid},
		"more than remembered": {report("node-1", "jaco_shop_data", func(b *Backup) { b.Kept = make([]time.Time, MaxKeptBackups+1) }), ErrInvalid},
	} {
		if err := s.apply(c.command).Err; !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	s.must(report("node-1", "jaco_shop_data", nil))
	got, found := s.state.Read().Backup("shop", "data")
	want := report("node-1", "jaco_shop_data", nil).Backup
	want.DockerName = "jaco_shop_data"
	want.Node, want.CreateIndex, want.ModifyIndex = "node-1", got.CreateIndex, got.ModifyIndex
	if diff := cmp.Diff(want, got); !found || diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
