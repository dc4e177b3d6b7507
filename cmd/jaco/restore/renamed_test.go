package restore

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/show"
	"github.com/jaco-sh/jaco/desired"
)

// singleBackup is a target with one backup. It implements only List.
type singleBackup struct {
	backup.Archive
	saved backup.Info
}

func (a singleBackup) List(_ context.Context, _ *desired.BackupTarget, name cluster.DataName) ([]backup.Info, error) {
	if name != a.saved.Name {
		return nil, nil
	}
	return []backup.Info{a.saved}, nil
}

func (f *restoreFixture) view() *verified.View {
	view := &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Name: "shop", Desired: f.compile("")}}}
	view.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main", Path: "/backups"}}}
	return view
}

// TestRestoreAfterRename checks that a node finds a backup from before a rename to shop/data, with the line that the
// command writes and with the lines that status prints or advises for a lost volume.
func TestRestoreAfterRename(t *testing.T) {
	const imported = "    external: true\n    name: shop_old\n"
	for name, test := range map[string]struct {
		settings      string // of the renamed volume
		former        string
		saved, live   string // the Docker volume in the backup, and the Docker volume in use
		backedUpAgain bool   // the volume has a record under its new name
		omitsVolume   bool
	}{
		"imported":                  {settings: imported, former: "shop/old", saved: "shop_old", live: "shop_old"},
		"imported, backed up again": {settings: imported, former: "shop/old", saved: "shop_old", live: "shop_old", backedUpAgain: true},
		"imported, then split":      {settings: imported, former: "store/data", saved: "shop_old", live: "shop_old"},
		"imported, then restored":   {settings: "    x-jaco-from: shop/old.latest\n", former: "shop/old", saved: "shop_old", live: "jaco_shop_old.latest"},
		"restored host path": {settings: "    x-jaco-from: shop/host-srv.latest\n", former: "shop/host-srv", saved: "jaco_shop_host-srv",
			live: "jaco_shop_host-srv.latest"},
		"renamed deployment": {settings: "    x-jaco-from: store/data\n", former: "store/data", saved: "jaco_store_data", live: "jaco_store_data"},
		"renamed deployment, backed up again": {settings: "    x-jaco-from: store/data\n", former: "store/data", saved: "jaco_store_data", live: "jaco_store_data",
			backedUpAgain: true, omitsVolume: true},
	} {
		t.Run(name, func(t *testing.T) {
			state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
			apply := func(command cluster.Command) {
				data, err := cluster.Encode(cluster.Entry{Time: noon, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
				check(t, err)
				check(t, state.Apply(state.Read().Index()+1, data).Err)
			}
			apply(&cluster.InitCluster{
				Meta: cluster.Meta{ID: "0123456789abcdef", Name: "jaco", CA: []byte("ca"), Anchor: [20]byte{1}, Repo: cluster.Repo{URL: "/srv/fleet.git", Branch: "main"}},
				Node: cluster.Node{Name: "n1", Address: "10.0.0.1:7000", State: cluster.NodeReady},
			})
			apply(&cluster.SetFormat{Format: cluster.FormatNewest})
			apply(&cluster.ReportVolumes{Node: "n1", Volumes: []cluster.VolumeReport{{DockerName: test.live}}, Complete: true})
			saved := backup.Info{At: noon, Engine: test.saved, Verification: cluster.VerifiedChecked}
			saved.Name.Deployment, saved.Name.Volume, _ = strings.Cut(test.former, "/")
			owner := saved.Name
			if test.backedUpAgain {
				owner = cluster.DataName{Deployment: "shop", Volume: "data"}
			}
			record := cluster.Backup{Deployment: owner.Deployment, Volume: owner.Volume, Target: "main", Began: noon, Ended: noon, Saved: saved.At}
			record.SetEntries([]cluster.BackupEntry{saved.Entry(owner, "")}, noon)
			apply(&cluster.ReportBackup{Node: "n1", DockerName: test.live, Backup: record})

			wantFound := func(f *restoreFixture) {
				t.Helper()
				view := f.view()
				v := view.Deployments["shop"].Desired.Volume("data")
				found, err := backup.List(t.Context(), singleBackup{saved: saved}, &view.Cluster.Backup.Targets[0], view, state.Read().Backups(), verified.RestoreSource("shop", v))
				check(t, err)
				var entries []cluster.BackupEntry
				for _, b := range found {
					entries = append(entries, b.Entry(owner, ""))
				}
				if _, err := view.ChooseRestore("shop", v.Restore, entries, cluster.Era{ID: "self"}, noon); err != nil {
					t.Errorf("%s: %v", v.Restore.Setting(), err)
				}
				if test.omitsVolume && v.Restore.Volume != "" {
					t.Errorf("%s may need an approval that the restore does not need otherwise", v.Restore.Setting())
				}
			}
			f := newRestoreFixture(t, "", map[string]string{"compose.yaml": strings.Replace(restoreCompose, "    driver: local\n", test.settings, 1)})
			apply(voterListing(t, f.view(), state.Read(), saved, test.live))
			f.status.Backups = diagnosis.Build(diagnosis.Input{Snapshot: state.Read(), View: f.view(), Now: noon}).Backups
			f.status.Backups[0].Lost = nil
			var out strings.Builder
			check(t, show.RenderBackups(&out, f.status, true))
			check(t, show.ListBackups(&out, f.status, "shop", "wide"))
			lines := regexp.MustCompile(`x-jaco-restore: \{.*\}`).FindAllString(out.String(), -1)
			command := regexp.MustCompile(`restore volume (\S+) --backup (\S+)`).FindStringSubmatch(out.String())
			if len(lines) != 2 || command == nil {
				t.Fatalf("want two lines and a command, got:\n%s", &out)
			}
			advice := verified.NewWitness(state.Read(), f.view(), noon).RestoreAdvice("shop", "data").Restore
			if advice == "" {
				t.Fatal("a loss of the volume gets no advice")
			}
			lines = append(lines, "x-jaco-restore: "+advice)
			_, err := f.restore(command[1], backupFlags{time: command[2]})
			check(t, err)
			wantFound(f)
			for _, line := range lines {
				kept := strings.TrimPrefix(test.settings, imported) // restore_steps asks to remove these settings
				wantFound(newRestoreFixture(t, "", map[string]string{"compose.yaml": restoreCompose + kept + "    " + line + "\n"}))
			}
		})
	}
}

// voterListing returns a voter's report of the backups of shop/data, at a target that holds one backup.
func voterListing(t *testing.T, view *verified.View, state *cluster.Snapshot, saved backup.Info, live string) cluster.Command {
	t.Helper()
	name := cluster.DataName{Deployment: "shop", Volume: "data"}
	found, err := backup.List(t.Context(), singleBackup{saved: saved}, &view.Cluster.Backup.Targets[0], view, state.Backups(), name)
	check(t, err)
	report := &cluster.ReportBackupList{Node: "n1", Name: name, DockerName: live, Target: "main"}
	report.Listing.At = noon.Add(time.Minute)
	for _, b := range found {
		report.Entries = append(report.Entries, b.Entry(name, ""))
	}
	return report
}
