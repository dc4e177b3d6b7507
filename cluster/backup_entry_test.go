package cluster_test

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

func TestBackupEnvironmentNeedsRelease5(t *testing.T) {
	entries := []cluster.BackupEntry{{At: clustertest.Start, Cluster: "other", Environment: "prod"}}
	for _, format := range []uint32{cluster.FormatRelease4, cluster.FormatRelease5} {
		r := clustertest.Initialized(t)
		r.Must(&cluster.SetFormat{Format: format})
		for _, report := range []cluster.Command{&cluster.ReportBackup{Backup: cluster.Backup{Entries: entries}}, &cluster.ReportBackupList{Entries: entries}} {
			if got := cluster.FormatOf(r.State.Downgrade(report)); (got == cluster.FormatRelease5) != (format == cluster.FormatRelease5) {
				t.Errorf("in format %d, %s needs format %d", format, report.Kind(), got)
			}
		}
	}
}
