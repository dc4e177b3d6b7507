package cluster

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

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
	volume := func(engine string, state VolumeState) *ApplyPlan {
		return &ApplyPlan{Volumes: []Volume{{Node: "node-1", DockerName: engine, State: state, HasData: state != VolumePlanned, UsedAt: start, Lineage: Lineage{Origin: OriginEmpty, Branch: 1}}}}
	}
	invent := func(complete bool, target string) *ReportVolumes {
		return &ReportVolumes{Node: "node-1", Complete: complete, Volumes: []VolumeReport{{DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", Target: target}}}
	}
	values := func(all ...string) map[string]bool {
		set := map[string]bool{}
		for _, value := range all {
			set[value] = true
		}
		return set
	}
	series := func(deployment string) BackupSeries { return BackupSeries{"s3", DataName{deployment, "data"}} }
	shop := SecretGrants{
		Values:       values("shop registry", "s3 key"),
		Repositories: map[BackupRepository]bool{{"s3", "shop"}: true},
		Backups:      map[BackupSeries]BackupGrant{series("shop"): {Right: BackupManage}},
	}
	for name, test := range map[string]struct {
		commands []Command
		want     SecretGrants
	}{
		"an idle node":                        {},
		"an invented volume":                  {[]Command{invent(false, "")}, SecretGrants{}},
		"an invented new volume":              {[]Command{invent(false, "/data")}, SecretGrants{}},
		"an invented volume that was missing": {[]Command{invent(true, ""), &ReportVolumes{Node: "node-1", Complete: true}, invent(true, "")}, SecretGrants{}},
		"a replica without the volume": {[]Command{&ApplyPlan{Create: []Replica{{
			ID: ReplicaID("0123456789abcdef", "blog", "web", 1, 1), Deployment: "blog", Service: "web", Slot: 1, Serial: 1, Node: "node-1",
			Revision: signing.Hash{1}, SpecHash: strings.Repeat("a", 64), Phase: Assigned,
		}}}}, SecretGrants{Values: values("blog registry")}},
		"the live copy":     {[]Command{volume("jaco_shop_data", VolumePresent)}, shop},
		"a superseded copy": {[]Command{volume("jaco_shop_data", VolumeSuperseded)}, SecretGrants{}},
		"a state record that names the volume": {[]Command{volume("jaco_shop_data", VolumePresent), &ReportBackup{
			Node: "node-1", DockerName: "jaco_shop_data", Backup: Backup{Deployment: StateBackup, Volume: "node-1", Began: start, Ended: start},
		}}, shop},
		"a former name from a record": {[]Command{volume("jaco_shop_data", VolumePresent), &ReportBackup{
			Node: "node-1", DockerName: "jaco_shop_data", Backup: Backup{Deployment: "gone", Volume: "data", Began: start, Ended: start},
		}}, SecretGrants{Values: shop.Values, Repositories: shop.Repositories, Backups: map[BackupSeries]BackupGrant{
			series("shop"): {Right: BackupManage}, series("gone"): {Right: BackupManage, DockerName: "jaco_shop_data"},
		}}},
		"a planned restore": {[]Command{volume("jaco_staging_data.latest", VolumePlanned)}, SecretGrants{
			Values: values("s3 key"), Backups: map[BackupSeries]BackupGrant{series("shop"): {Right: BackupRead}},
		}},
		"a finished restore": {[]Command{volume("jaco_staging_data.latest", VolumePresent)}, SecretGrants{}},
		"a renamed volume": {[]Command{volume("jaco_old_data", VolumePresent)}, SecretGrants{
			Values:       values("s3 key"),
			Repositories: map[BackupRepository]bool{{"s3", "store"}: true},
			Backups:      map[BackupSeries]BackupGrant{series("store"): {Right: BackupManage}, series("old"): {Right: BackupManage}},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := initialized(t)
			s.must(&SetFormat{Format: FormatNewest})
			for _, command := range test.commands {
				s.must(command)
			}
			for node, want := range map[string]SecretGrants{"node-1": test.want, "node-2": {}} {
				if diff := cmp.Diff(want, GrantsOf(s.state.Read(), grantsView(), node), cmpopts.EquateEmpty()); diff != "" {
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
	snapshot := initialized(t).state.Read()
	for node, want := range map[string]bool{"node-1": true, "node-2": false} {
		for _, secret := range []string{"mac key", "token", "tsig key"} {
			if got := GrantsOf(snapshot, view, node).Values[secret]; got != want {
				t.Errorf("%s gets the %s: %t, want %t", node, secret, got, want)
			}
		}
	}
}

func TestReplicaMayListBackupsAfterGiveUp(t *testing.T) {
	s := initialized(t)
	s.must(&SetFormat{Format: FormatNewest})
	s.must(&ApplyPlan{Create: []Replica{{
		ID: ReplicaID("0123456789abcdef", "blog", "web", 1, 1), Deployment: "blog", Service: "web", Slot: 1, Serial: 1, Node: "node-1",
		Revision: signing.Hash{1}, SpecHash: strings.Repeat("a", 64), Phase: Assigned,
	}}})
	view := grantsView()
	view.GiveUps = []GiveUp{{Node: "node-1", Volume: "jaco_blog_data"}}
	if grants := GrantsOf(s.state.Read(), view, "node-1"); !grants.Repositories[BackupRepository{"ssh", "blog"}] {
		t.Errorf("grants: %+v", grants)
	}
}
