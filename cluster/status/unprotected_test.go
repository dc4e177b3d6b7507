package status

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

func TestUnprotectedData(t *testing.T) {
	view := shopView(t, "shared_paths: [/mnt/nas]\nbackup: {targets: {main: {path: /backups}}}\n", `
services:
  db:
    image: db:1
    volumes: ["saved:/a", "data:/b", "memory:/c", "bound:/d", "/srv/db:/e", "/srv/init.sql:/f:ro", "/var/run/docker.sock:/g", "/mnt/nas/files:/h"]
  worker: {image: "db:1", volumes: ["/srv/db:/e"]}
volumes:
  saved: {x-jaco-backup: {schedule: "15 3 * * *"}}
  data: {}
  memory: {driver_opts: {type: tmpfs, device: tmpfs}}
  bound: {driver_opts: {type: none, o: bind, device: /srv/bound}}
`)
	s := clustertest.Initialized(t)
	s.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
	s.Must(&cluster.ReportVolumes{Node: "node-1", Volumes: []cluster.VolumeReport{{DockerName: "jaco_shop_data"}}, Complete: true})
	earlier := backupReport(s, "node-1", "jaco_shop_data", "shop")
	s.Must(earlier)
	s.Must(&cluster.ApplyPlan{HostPaths: []cluster.HostPath{
		{Node: "node-1", Path: "/srv/db", Writers: []cluster.PathWriter{{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "db"}, Slot: 1}}},
	}})
	in := Input{Snapshot: s.State.Read(), View: view, Now: s.Now}
	want := []Unprotected{
		{Deployment: "shop", Volume: "bound", Nodes: []string{}},
		{Deployment: "shop", Volume: "data", Nodes: []string{"node-1"}, SavedAt: &earlier.Backup.Saved},
		{Deployment: "shop", HostPath: "/mnt/nas/files", Nodes: []string{}},
		{Deployment: "shop", HostPath: "/srv/db", Nodes: []string{"node-1"}},
	}
	all := Build(in)
	if diff := cmp.Diff(want, all.Unprotected); diff != "" {
		t.Errorf("unprotected data (-want +got):\n%s", diff)
	}
	if other := NewReader(desired.ReadScope{Deployments: []string{"blog"}}, all).Status(all); len(other.Unprotected) > 0 {
		t.Errorf("a reader of another deployment sees %+v", other.Unprotected)
	}
	unnamed := []Volume{
		{Deployment: "shop", Engine: "in-use", Node: "node-1", Path: "/data", UsedBy: []string{"shop/worker.1"}},
		{Deployment: "shop", Engine: "orphan", Node: "node-1", Path: "/data", Orphan: true},
	}
	if got := unprotectedData(in, unnamed); len(got) != len(want)+1 || got[2].Volume != "in-use" {
		t.Errorf("with unnamed volumes, the list is %+v", got)
	}
}
