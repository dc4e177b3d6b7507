package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

func TestVolumeDoesNotReplaceAFile(t *testing.T) {
	const remedy = "jaco bootstrap restore files 'shop:/srv/app.db' --target"
	lost := &status.LostVolume{
		Listed: true, Restore: "latest", BackupAt: new(time.Time), Verification: cluster.VerifiedReadBack,
	}
	st := &status.Status{
		Deployments: []status.Deployment{{Name: "shop"}},
		Backups: []status.Backup{
			{Deployment: "shop", Volume: "host", HostPath: "/srv/app.db", File: true, Lost: lost},
		},
	}
	if found := findLostVolumes(st); len(found) != 1 || !strings.Contains(found[0].problem, remedy) {
		t.Errorf("the lost data is %+v, want a problem with the remedy", found)
	}
	r, err := newVolumeRestore(st, dataArgument{deployment: "shop", volume: "host"})
	check(t, err)
	if err := r.choose(&desired.VolumeRestore{}, "", time.Now()); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("got %v, want the remedy", err)
	}
}
