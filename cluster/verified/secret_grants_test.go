package verified

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// grantsView returns a view in which the deployments shop and blog each have their own registry and
// backup target. The deployment staging restores shop's volume, and store has taken over the volume
// of a deployment named old.
func grantsView() *View {
	deployment := func(name, image string, volume desired.Volume) *Accepted {
		volume.Name = "data"
		service := desired.Service{Name: "web"}
		service.Container.Image = image
		service.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data"}}
		return &Accepted{Name: name, Desired: &desired.Deployment{Name: name, Services: []desired.Service{service}, Volumes: []desired.Volume{volume}}}
	}
	view := &View{Deployments: map[string]*Accepted{
		"shop":    deployment("shop", "example.com/shop/web", desired.Volume{Backup: &desired.VolumeBackup{Target: "s3"}}),
		"blog":    deployment("blog", "example.com/blog/web", desired.Volume{Backup: &desired.VolumeBackup{Target: "ssh"}}),
		"staging": deployment("staging", "web", desired.Volume{Engine: "jaco_staging_data.latest", Restore: &desired.VolumeRestore{Target: "s3", Volume: "shop/data"}}),
		"store":   deployment("store", "web", desired.Volume{Engine: "jaco_old_data", Backup: &desired.VolumeBackup{Target: "s3"}}),
	}}
	view.Cluster.Registries = []desired.Registry{{Prefix: "example.com/shop", Password: "shop registry"}, {Prefix: "example.com/blog", Password: "blog registry"}}
	view.Cluster.Backup = &desired.Backup{Cluster: &desired.VolumeBackup{Target: "s3"}, Targets: []desired.BackupTarget{
		{Name: "s3", S3: &desired.S3Target{SecretKey: "s3 key"}, Password: "s3 password"},
		{Name: "ssh", SFTP: &desired.SFTPTarget{Key: "ssh key"}, Password: "ssh password"},
	}}
	return view
}

func TestSecretGrants(t *testing.T) {
	volume := func(engine string, state cluster.VolumeState) *cluster.ApplyPlan {
		return &cluster.ApplyPlan{Volumes: []cluster.Volume{{Node: "node-1", DockerName: engine, State: state, HasData: state != cluster.VolumePlanned, UsedAt: clustertest.Start, Lineage: cluster.Lineage{Origin: cluster.OriginEmpty, Branch: 1}}}}
	}
	invent := func(complete bool, target string) *cluster.ReportVolumes {
		return &cluster.ReportVolumes{Node: "node-1", Complete: complete, Volumes: []cluster.VolumeReport{{DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", Target: target}}}
	}
	values := func(all ...string) map[string]bool {
		set := map[string]bool{}
		for _, value := range all {
			set[value] = true
		}
		return set
	}
	series := func(deployment string) BackupSeries {
		return BackupSeries{"s3", cluster.DataName{Deployment: deployment, Volume: "data"}}
	}
	shop := SecretGrants{
		Values:       values("shop registry", "s3 key"),
		Repositories: map[BackupRepository]bool{{"s3", "shop"}: true},
		Backups:      map[BackupSeries]BackupGrant{series("shop"): {Right: BackupManage}},
	}
	for name, test := range map[string]struct {
		commands []cluster.Command
		want     SecretGrants
	}{
		"an idle node":                        {},
		"an invented volume":                  {[]cluster.Command{invent(false, "")}, SecretGrants{}},
		"an invented new volume":              {[]cluster.Command{invent(false, "/data")}, SecretGrants{}},
		"an invented volume that was missing": {[]cluster.Command{invent(true, ""), &cluster.ReportVolumes{Node: "node-1", Complete: true}, invent(true, "")}, SecretGrants{}},
		"a replica without the volume": {[]cluster.Command{&cluster.ApplyPlan{Create: []cluster.Replica{{
			ID: cluster.ReplicaID("0123456789abcdef", "blog", "web", 1, 1), Deployment: "blog", Service: "web", Slot: 1, Serial: 1, Node: "node-1",
			Revision: signing.Hash{1}, SpecHash: strings.Repeat("a", 64), Phase: cluster.Assigned,
		}}}}, SecretGrants{Values: values("blog registry")}},
		"the live copy":     {[]cluster.Command{volume("jaco_shop_data", cluster.VolumePresent)}, shop},
		"a superseded copy": {[]cluster.Command{volume("jaco_shop_data", cluster.VolumeSuperseded)}, SecretGrants{}},
		"a state record that names the volume": {[]cluster.Command{volume("jaco_shop_data", cluster.VolumePresent), &cluster.ReportBackup{
			Node: "node-1", DockerName: "jaco_shop_data", Backup: cluster.Backup{Deployment: cluster.StateBackup, Volume: "node-1", Began: clustertest.Start, Ended: clustertest.Start},
		}}, shop},
		"a former name from a record": {[]cluster.Command{volume("jaco_shop_data", cluster.VolumePresent), &cluster.ReportBackup{
			Node: "node-1", DockerName: "jaco_shop_data", Backup: cluster.Backup{Deployment: "gone", Volume: "data", Began: clustertest.Start, Ended: clustertest.Start},
		}}, SecretGrants{Values: shop.Values, Repositories: shop.Repositories, Backups: map[BackupSeries]BackupGrant{
			series("shop"): {Right: BackupManage}, series("gone"): {Right: BackupManage, DockerName: "jaco_shop_data"},
		}}},
		"a planned restore": {[]cluster.Command{volume("jaco_staging_data.latest", cluster.VolumePlanned)}, SecretGrants{
			Values: values("s3 key"), Backups: map[BackupSeries]BackupGrant{series("shop"): {Right: BackupRead}},
		}},
		"a finished restore": {[]cluster.Command{volume("jaco_staging_data.latest", cluster.VolumePresent)}, SecretGrants{}},
		"a renamed volume": {[]cluster.Command{volume("jaco_old_data", cluster.VolumePresent)}, SecretGrants{
			Values:       values("s3 key"),
			Repositories: map[BackupRepository]bool{{"s3", "store"}: true},
			Backups:      map[BackupSeries]BackupGrant{series("store"): {Right: BackupManage}, series("old"): {Right: BackupManage}},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := clustertest.Initialized(t)
			for _, command := range test.commands {
				s.Must(command)
			}
			for node, want := range map[string]SecretGrants{"node-1": test.want, "node-2": {}} {
				if diff := cmp.Diff(want, GrantsOf(s.State.Read(), grantsView(), node), cmpopts.EquateEmpty()); diff != "" {
					t.Errorf("%s (-want +got):\n%s", node, diff)
				}
			}
		})
	}
}

func TestOnlyIngressNodesGetTheACMEKey(t *testing.T) {
	view := &View{}
	view.Cluster.Nodes = map[string]desired.NodeSettings{"node-2": {Ingress: new(false)}}
	view.Cluster.Ingress = &desired.Ingress{ACME: desired.ACME{EAB: &desired.EAB{MACKey: "mac key"}, DNS: desired.DNSZones{{Token: "token"}, {Key: "tsig key"}}}}
	snapshot := clustertest.Initialized(t).State.Read()
	for node, want := range map[string]bool{"node-1": true, "node-2": false} {
		for _, secret := range []string{"mac key", "token", "tsig key"} {
			if got := GrantsOf(snapshot, view, node).Values[secret]; got != want {
				t.Errorf("%s gets the %s: %t, want %t", node, secret, got, want)
			}
		}
	}
}

func TestReplicaMayListBackupsAfterGiveUp(t *testing.T) {
	s := clustertest.Initialized(t)
	s.Must(&cluster.ApplyPlan{Create: []cluster.Replica{{
		ID: cluster.ReplicaID("0123456789abcdef", "blog", "web", 1, 1), Deployment: "blog", Service: "web", Slot: 1, Serial: 1, Node: "node-1",
		Revision: signing.Hash{1}, SpecHash: strings.Repeat("a", 64), Phase: cluster.Assigned,
	}}})
	view := grantsView()
	view.GiveUps = []GiveUp{{Node: "node-1", Volume: "jaco_blog_data"}}
	if grants := GrantsOf(s.State.Read(), view, "node-1"); !grants.Repositories[BackupRepository{"ssh", "blog"}] {
		t.Errorf("grants: %+v", grants)
	}
}
