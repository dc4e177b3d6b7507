package protection

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// listedArchive lists fixed backups, by target name.
type listedArchive struct {
	backup.Archive
	saved map[string][]backup.Info
}

func (a listedArchive) List(_ context.Context, at *desired.BackupTarget, _ cluster.DataName) ([]backup.Info, error) {
	return slices.Clone(a.saved[at.Name]), nil
}

func (listedArchive) Locked(context.Context, *desired.BackupTarget, cluster.DataName) ([]backup.LockedRepository, error) {
	return nil, nil
}

// After a recovery, all targets are read. The newest backup is of a copy that a restore has replaced.
func TestListingPrefersTheCurrentCopy(t *testing.T) {
	const current, replaced = "jaco_shop_data.latest", "jaco_shop_data"
	now, name := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC), cluster.DataName{Deployment: "shop", Volume: "data"}
	view := &verified.View{Deployments: map[string]*verified.Accepted{
		"shop": {Name: "shop", Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{{Name: "data", Engine: current}}}},
	}}
	view.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main"}, {Name: "second"}}}
	l := &backupLister{cluster: "c1", archive: listedArchive{saved: map[string][]backup.Info{
		"main":   {{Name: name, Cluster: "c1", Engine: replaced, At: now.Add(-time.Minute)}},
		"second": {{Name: name, Cluster: "c1", Engine: current, At: now.Add(-time.Hour)}},
	}}}
	w := verified.NewWitness(cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments()).Read(), view, now)
	w.Cluster.Recovered, w.Cluster.Since = true, now
	listed := l.read(t.Context(), w, &view.Cluster.Backup.Targets[1], name, current)
	if listed.report.Target != "second" || len(listed.own) != 2 {
		t.Errorf("the listing is %+v, from the backups %+v; want target second, after reading both targets", listed.report, listed.own)
	}
}
