package main

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/signedlog"
)

// lostVolumes is the state of testdata/script/restore_volumes.txtar.
func lostVolumes(s *status.Status) {
	s.Cluster.Environments = []string{"prod"}
	s.Deployments[0].Folder, s.Deployments[0].Environment = "blog", "prod" // its folder has no environments
	s.Deployments[1].Folder, s.Deployments[1].Environment = "shop", "prod"
	add := func(deployment, volume string, lost status.LostVolume) {
		lost.Listed = true
		if volume != "empty" {
			lost.Restore, lost.BackupAt = `{backup: "`+signedlog.Noon.Format("2006-01-02T15:04:05")+`", exact: true, from: main}`, &signedlog.Noon
		}
		s.Backups = append(s.Backups, status.Backup{Deployment: deployment, Volume: volume, Target: "main", Lost: &lost})
	}
	add("blog", "posts", status.LostVolume{Remove: []string{"x-jaco-node"}})
	s.Backups[0].Entries = []status.BackupEntry{{At: signedlog.Noon.Add(time.Hour),
		Verification: cluster.VerificationPending}}
	add("shop", "data", status.LostVolume{})
	add("shop", "locked", status.LostVolume{Locked: "deployments/shop/0123", Advice: "no known password opens deployments/shop/0123"})
	add("shop", "empty", status.LostVolume{})
	add("shop", "failed", status.LostVolume{Verification: cluster.VerificationFailed})
	add("shop", "nfs", status.LostVolume{Remove: []string{"driver_opts"}})
	s.Volumes = []status.Volume{
		{Node: "gone", Deployment: "shop", Name: "cache", State: cluster.VolumePresent, Reason: "give it up"},
		{Node: "gone", Deployment: "shop", Name: "moved", State: cluster.VolumeSuperseded},
		{Node: "node-1", Deployment: "shop", Name: "moved", State: cluster.VolumePresent, Live: true},
	}
}
