package verified

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

// TestRebuiltClusterWithEnvironments creates a cluster beside a target that has the backups of other clusters.
func TestRebuiltClusterWithEnvironments(t *testing.T) {
	created := clustertest.Start
	saved := func(id, environment string, hours time.Duration) cluster.BackupEntry {
		return cluster.BackupEntry{At: created.Add(hours * time.Hour), Cluster: id, Environment: environment, Verification: cluster.VerifiedReadBack}
	}
	type entries = []cluster.BackupEntry
	for name, test := range map[string]struct {
		runs, deployment string
		entries          entries
		offered          string // the cluster whose backup is offered
		privileged       bool   // the line names that cluster
	}{
		"production":                      {"prod", "shop", entries{saved("staging", "staging", -1), saved("old", "prod", -2)}, "old", false},
		"rebuilt twice":                   {"prod", "shop", entries{saved("old", "prod", -2), saved("older", "prod", -3)}, "old", false},
		"staging beside production":       {"staging", "shop", entries{saved("prod", "prod", -1)}, "", false},
		"staging beside an older release": {"staging", "shop", entries{saved("prod", "", -1)}, "", false},
		"staging first on one cluster":    {"staging prod", "shop", entries{saved("prod", "prod", -1)}, "", false},
		"another running production":      {"prod", "shop", entries{saved("east", "prod", 1), saved("east", "prod", -1)}, "", false},
		"an older release on one cluster": {"prod staging", "shop", entries{saved("old", "", -1)}, "old", true},
		"an older release, by name":       {"qa prod", "shop--prod", entries{saved("old", "", -1)}, "old", true},
	} {
		d := &desired.Deployment{Name: test.deployment, Environment: "any", Volumes: []desired.Volume{{Name: "data", Backup: &desired.VolumeBackup{}}}}
		w := &Witness{
			View: &View{
				Environments: strings.Fields(test.runs), DeclaredEnvironments: []string{"staging", "prod"}, Deployments: map[string]*Accepted{d.Name: {Desired: d}},
			},
			Cluster: cluster.Era{ID: "self", Since: created}, Now: created.Add(2 * time.Hour),
			Records: []cluster.Backup{{Deployment: d.Name, Volume: "data", Entries: test.entries, Listing: cluster.BackupListing{At: created.Add(time.Hour)}}},
		}
		why, advice := w.Objection(d.Name, &d.Volumes[0]), w.RestoreAdvice(d.Name, "data")
		if (why != "") != (test.offered != "") || advice.Backup.Cluster != test.offered || strings.Contains(advice.Restore, "cluster:") != test.privileged {
			t.Errorf("%s: the objection is %q, and the advice %+v", name, why, advice)
		}
		i, err := w.View.ChooseRestore(d.Name, &desired.VolumeRestore{}, test.entries, w.Cluster, w.Now)
		if implicit := test.offered != "" && !test.privileged; (err == nil) != implicit || implicit && test.entries[i].Cluster != test.offered {
			t.Errorf("%s: latest selects backup %d, %v", name, i, err)
		}
		// A repository without a password does not show its environment.
		if got, want := w.IsOwn(d.Name, created.Add(-time.Hour)), strings.Contains(test.runs, " "); got != want {
			t.Errorf("%s: a locked repository counts as own data: %t, want %t", name, got, want)
		}
	}
}
