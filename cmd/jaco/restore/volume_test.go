package restore

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// restoreFixture is a clone with the deployment shop, and a cluster in which node n3 is down.
type restoreFixture struct {
	t      *testing.T
	dir    string
	status *status.Status

	reviewFollows bool // as with --sign
}

var goodBackupStart = noon.Add(2*time.Second + 5*time.Millisecond)

func newRestoreFixture(t *testing.T, environment string, files map[string]string) *restoreFixture {
	f := &restoreFixture{t: t, dir: t.TempDir(), status: &status.Status{
		Nodes:       []status.Node{{Name: "n1", State: cluster.NodeReady}, {Name: "n3", State: cluster.NodeDown}},
		Deployments: []status.Deployment{{Name: "shop", Environment: environment}},
		Backups: []status.Backup{{Deployment: "shop", Volume: "data", Node: "n1", Target: "main", Entries: []status.BackupEntry{
			{At: noon.Add(time.Hour), Verification: cluster.VerificationFailed},
			{At: goodBackupStart, Verification: cluster.VerifiedChecked},
			{At: noon.Add(-time.Hour), Verification: cluster.VerifiedChecked},
			{At: noon.Add(-2 * time.Hour), Cluster: "0123456789abcdef"},
		}}},
	}}
	if environment != "" {
		f.status.Cluster.Environments = []string{environment}
	}
	for name, text := range files {
		name = filepath.Join(f.dir, "deployments/shop", name)
		check(t, os.MkdirAll(filepath.Dir(name), 0o755))
		check(t, os.WriteFile(name, []byte(text), 0o644))
	}
	return f
}

func (f *restoreFixture) restore(name string, flags backupFlags) (string, error) {
	data, err := parseDataArgument(name)
	check(f.t, err)
	wanted, err := flags.selector()
	check(f.t, err)
	r, err := newVolumeRestore(f.status, data)
	if err != nil {
		return "", err
	}
	if err := r.choose(wanted, flags.cluster, noon.Add(24*time.Hour)); err != nil {
		return "", err
	}
	var out strings.Builder
	err = r.write(f.t.Context(), &out, f.dir, f.reviewFollows)
	return out.String(), err
}

func (f *restoreFixture) compile(environment string) *desired.Deployment {
	f.t.Helper()
	d, err := desired.CompileWith(os.DirFS(filepath.Join(f.dir, "deployments/shop")), "shop", "deployments/shop",
		desired.Options{Environment: environment, Ungated: true})
	check(f.t, err)
	return d
}

const (
	restoreService = "services:\n  db:\n    image: db:1 # keep\n    volumes: [data:/data]\n"
	restoreCompose = restoreService + "volumes:\n  data:\n    driver: local\n    x-jaco-backup: {schedule: '0 3 * * *'}\n"
	importedVolume = "volumes:\n  data: {driver: !reset null, labels: !reset null, external: true, name: shop_data, x-jaco-home: n3}\n"
	pinnedService  = "services:\n  - name: db # keep\n    placement: hosts\n    hosts: [n3]\n"
)

func TestRestoreVolumeEdits(t *testing.T) {
	const imported = "files: [compose.yaml, compose.jaco.yaml]\n" + pinnedService
	for name, test := range map[string]struct {
		environment, hostPath string
		files                 map[string]string
	}{
		"plain":           {files: map[string]string{"compose.yaml": restoreCompose}},
		"earlier restore": {files: map[string]string{"compose.yaml": restoreCompose + "    x-jaco-restore: {backup: latest, volume: shop/old}\n"}},
		"undone restore":  {files: map[string]string{"compose.yaml": restoreCompose + "    x-jaco-restore: none\n"}},
		"converted path":  {files: map[string]string{"compose.yaml": restoreCompose + "    x-jaco-from: /srv/db\n"}},
		"pinned volume":   {files: map[string]string{"compose.yaml": restoreCompose + "    x-jaco-node: n3\n"}},
		"driver_opts":     {files: map[string]string{"compose.yaml": restoreCompose + "    driver_opts: {type: none, o: bind, device: /srv/db}\n"}},
		"imported":        {files: map[string]string{"compose.yaml": restoreCompose, "compose.jaco.yaml": importedVolume, "jaco.yaml": imported}},
		"imported with its own name and labels": {files: map[string]string{
			"compose.yaml": restoreCompose + "    name: shop_data\n    labels: {a: b}\n", "compose.jaco.yaml": importedVolume, "jaco.yaml": imported}},
		"imported with environments": {environment: "prod", files: map[string]string{
			"compose.yaml": restoreCompose, "compose.jaco.yaml": importedVolume, "jaco.yaml": imported, "env/prod/.gitkeep": "", "env/staging/.gitkeep": ""}},
		"host path with a constraint": {hostPath: "/srv/db", files: map[string]string{"compose.yaml": "services:\n  db:\n    image: db:1 # keep\n" +
			"    volumes: [{type: bind, source: /srv/db, target: /data, x-jaco-backup: {schedule: '0 3 * * *'}}]\n" +
			"    deploy: {placement: {constraints: [node.hostname == n3, node.labels.disk == ssd]}}\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			f, argument := newRestoreFixture(t, test.environment, test.files), "shop/data"
			b := &f.status.Backups[0]
			if test.hostPath != "" {
				b.Volume, b.HostPath, argument = desired.HostPathName(test.hostPath), test.hostPath, "shop:"+test.hostPath
			}
			out, err := f.restore(argument, backupFlags{})
			check(t, err)
			d := f.compile(test.environment)
			v, placement := d.Volume(b.Volume), d.Services[0].Placement
			if want := `{backup: "2026-11-23T12:00:02", exact: true, from: main}`; !v.Restores() || v.Restore.Setting() != want || v.Backup == nil {
				t.Errorf("the volume is %+v, want backups and the line %s", v, want)
			}
			isPinned := len(placement.Hosts) > 0 || slices.ContainsFunc(placement.Constraints, func(c desired.Constraint) bool { return c.Value == "n3" })
			if v.External || v.Home+v.Node != "" || len(v.Options) > 0 || v.HostPath != nil || isPinned {
				t.Errorf("the restore cannot run with %+v and %+v", v, placement)
			}
			if test.hostPath != "" && len(placement.Constraints) != 1 {
				t.Errorf("the constraints are %v, want the label", placement.Constraints)
			}
			if test.environment != "" {
				if staging := f.compile("staging"); staging.Volume("data").Restores() || len(staging.Services[0].Placement.Hosts) == 0 {
					t.Error("the edit has changed staging")
				}
			}
			if text, _ := os.ReadFile(filepath.Join(f.dir, "deployments/shop/compose.yaml")); !strings.Contains(string(text), "db:1 # keep") {
				t.Errorf("the comment is lost:\n%s", text)
			}
			if !strings.Contains(out, "skips the newer backup") || !strings.Contains(out, "Later writes will be hidden") {
				t.Errorf("the output is:\n%s", out)
			}
			if again, err := f.restore(argument, backupFlags{}); err != nil || !strings.Contains(again, "No file was changed") {
				t.Errorf("a second run gave %v and:\n%s", err, again)
			}
		})
	}
}

func TestRestoreOfImportedVolumeNamesTheWayBack(t *testing.T) {
	f := newRestoreFixture(t, "", map[string]string{
		"compose.yaml": restoreCompose, "compose.jaco.yaml": importedVolume, "jaco.yaml": "files: [compose.yaml, compose.jaco.yaml]\n",
	})
	out, err := f.restore("shop/data", backupFlags{})
	check(t, err)
	settings := regexp.MustCompile("later, set `(.*)` and `(.*)`").FindStringSubmatch(out)
	if settings == nil {
		t.Fatalf("the output has no way back:\n%s", out)
	}
	overlay := "volumes:\n  data: {" + settings[1] + ", " + settings[2] + "}\n"
	check(t, os.WriteFile(filepath.Join(f.dir, "deployments/shop/compose.jaco.yaml"), []byte(overlay), 0o644))
	if got := f.compile("").EngineVolume("data"); got != "shop_data" {
		t.Errorf("the service mounts %s, want the imported volume", got)
	}
}

func TestRestoreVolumeKeepsPinOfLiveNode(t *testing.T) {
	f := newRestoreFixture(t, "", map[string]string{
		"compose.yaml": restoreCompose + "    x-jaco-node: n1\n", "jaco.yaml": strings.ReplaceAll(pinnedService, "n3", "n1, n3"),
	})
	_, err := f.restore("shop/data", backupFlags{})
	check(t, err)
	if d := f.compile(""); d.Volume("data").Node != "n1" || len(d.Services[0].Placement.Hosts) != 2 {
		t.Errorf("the pins have changed: %+v", d)
	}
}

// TestRestoreSameBackupAgain checks that each repetition selects the same backup and a new volume.
func TestRestoreSameBackupAgain(t *testing.T) {
	f := newRestoreFixture(t, "", map[string]string{"compose.yaml": restoreCompose})
	entries := []cluster.BackupEntry{{At: noon.Add(time.Hour)}, {At: goodBackupStart}, {At: noon.Add(-time.Hour)}}
	for round := range 4 {
		_, err := f.restore("shop/data", backupFlags{time: "2026-11-23 12:00:02"})
		check(t, err)
		v := f.compile("").Volume("data")
		isUsed := slices.ContainsFunc(f.status.Volumes, func(o status.Volume) bool { return o.Engine == v.Engine })
		if i, _ := cluster.ChooseRestore(entries, v.Restore, "self", noon.Add(24*time.Hour)); i != 1 || isUsed || round < 2 && !v.Restore.Exact {
			t.Fatalf("round %d: %s selects backup %d and volume %s", round, v.Restore.Setting(), i, v.Engine)
		}
		f.status.Volumes = append(f.status.Volumes, status.Volume{Engine: v.Engine, State: cluster.VolumePresent})
	}
}

func TestRestoreVolumeChoice(t *testing.T) {
	lost := func(l status.LostVolume) func(*status.Backup) { return func(b *status.Backup) { b.Lost = &l } }
	missingAfter := func(at time.Time) func(*status.Backup) { return func(b *status.Backup) { b.MissingAfter = &at } }
	abandon := func(b *status.Backup) { b.Entries[1].OtherCopy = true }
	earlier := noon.Add(-time.Hour)
	for _, test := range []struct {
		flags  backupFlags
		change func(*status.Backup)
		want   string
	}{
		{flags: backupFlags{time: "2026-11-23T11:59"}, want: "backup of 2026-11-23 11:00:00"},
		{flags: backupFlags{time: "2026-11-23T13:00:00"}, want: "has not passed verification"},
		{flags: backupFlags{time: "2026-11-23T12:00:03"}, want: "no good backup matches"},
		{flags: backupFlags{cluster: "0123456789abcdef"}, want: "Made by cluster 0123456789abcdef"},
		{change: func(b *status.Backup) { b.Entries = b.Entries[3:] }, want: "select it with --cluster"},
		{change: func(b *status.Backup) { b.Entries = b.Entries[:1] }, want: "no backup has passed verification"},
		{change: func(b *status.Backup) { b.Volume = "files" }, want: "has backups: shop/files"},
		{change: func(b *status.Backup) { b.Node = "n3" }, want: "lost unless node n3 returns"},
		{change: abandon, want: "the newest may be wrong: the backup is of another copy"},
		{change: func(b *status.Backup) { b.Entries[2].OtherCopy = true }, want: "copy's backup of 2026-11-23 11:00"},
		{change: abandon, flags: backupFlags{time: "2026-11-23T12:00:02"}, want: "pass --backup 2026-11-23T11:00:00"},
		{change: missingAfter(noon), want: "the newest may be wrong: URLs went missing after"},
		{change: missingAfter(noon), flags: backupFlags{time: "2026-11-23T12:00:02"}, want: "may not have their data"},
		{change: missingAfter(noon.Add(time.Minute)), want: "backup of 2026-11-23 12:00:02"},
		{change: missingAfter(noon.Add(-3 * time.Hour)), want: "may not have their data"},
		{change: lost(status.LostVolume{Advice: "reading"}), want: "the newest backup is not known: reading"},
		{change: lost(status.LostVolume{Listed: true, BackupAt: &earlier, Restore: `{backup: "2026-11-23T11:01"}`}), want: "backup of 2026-11-23 11:00:00"},
	} {
		f := newRestoreFixture(t, "", map[string]string{"compose.yaml": restoreCompose})
		if test.change != nil {
			test.change(&f.status.Backups[0])
		}
		out, err := f.restore("shop/data", test.flags)
		if err != nil {
			out = err.Error()
		}
		if !strings.Contains(out, test.want) || f.compile("").Volume("data").Restores() != (err == nil) {
			t.Errorf("want %q, and an edit only on success; got:\n%s", test.want, out)
		}
	}
}

func TestTargetFileFromClusterFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	check(t, os.WriteFile(file, []byte("backup:\n  targets:\n    nas: {path: /mnt/nas}\n    main:\n"+
		"      s3: {endpoint: s3.test, bucket: backups, access_key: id, secret_key: '-----BEGIN AGE ENCRYPTED FILE-----'}\n"), 0o644))
	for _, name := range []string{"nas", "main"} {
		var out, notes strings.Builder
		check(t, printTargetFile(&out, &notes, file, &rpc.BackupKey{Target: name, Password: "0123", Previous: []string{"a: b"}}))
		target, err := desired.ParseBackupTarget([]byte(strings.Replace(out.String(), `secret_key: ""`, "secret_key: s3cr3t", 1)))
		check(t, err)
		if target.Password != "0123" || !slices.Equal(target.PreviousPasswords, []string{"a: b"}) || (target.S3 != nil) != (notes.Len() > 0) {
			t.Errorf("the file for %s is\n%swith the notes %q", name, &out, &notes)
		}
	}
}

func TestLostImportedVolume(t *testing.T) {
	for _, isLocal := range []bool{true, false} {
		f := newRestoreFixture(t, "", map[string]string{
			"compose.yaml": restoreCompose, "compose.jaco.yaml": importedVolume, "jaco.yaml": "files: [compose.yaml, compose.jaco.yaml]\n" + pinnedService,
		})
		f.status.Backups[0].Lost = &status.LostVolume{
			Listed: true, Local: isLocal, BackupAt: &goodBackupStart, Remove: []string{"external", "name", "x-jaco-home"},
			Restore: `{backup: "2026-11-23T12:00:02", exact: true, from: main}`,
		}
		var out strings.Builder
		err := restoreVolumes(t.Context(), &out, f.dir, f.status)
		d := f.compile("")
		isRestored := d.Volume("data").Restores() && len(d.Services[0].Placement.Hosts) == 0
		if isRestored != isLocal || (err == nil) != isLocal {
			t.Errorf("with local=%t, the command returns %v and prints:\n%s", isLocal, err, &out)
		}
	}
}

func TestRestoreVolumeLeavesTheFilesToTheReview(t *testing.T) {
	for _, reviewFollows := range []bool{false, true} {
		f := newRestoreFixture(t, "", map[string]string{"compose.yaml": restoreCompose})
		f.reviewFollows = reviewFollows
		out, err := f.restore("shop/data", backupFlags{})
		check(t, err)
		if strings.Contains(out, "Wrote deployments/shop/compose.yaml") == reviewFollows {
			t.Errorf("with reviewFollows=%t, the output is:\n%s", reviewFollows, out)
		}
	}
}
