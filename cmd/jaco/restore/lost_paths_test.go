package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

func TestLostVolumeNamesABackupThatShrank(t *testing.T) {
	b := &status.Backup{
		Volume:   "data",
		Lost:     &status.LostVolume{Listed: true, Restore: "{}", BackupAt: new(time.Time), Verification: cluster.VerifiedReadBack},
		Warnings: []cluster.BackupWarning{{Kind: cluster.BackupShrank, Message: "the backup shrank from 4667 to 851 bytes"}},
	}
	if v := chooseRestore(&status.Deployment{Name: "shop"}, b); !strings.Contains(v.note, "shrank") {
		t.Errorf("the result is %+v", v)
	}
}

func TestLostHostPaths(t *testing.T) {
	const line = `{backup: "2026-12-19T03:15:02", exact: true, from: main}`
	st := &status.Status{
		Nodes: []status.Node{{Name: "n1"}}, Deployments: []status.Deployment{{Name: "shop"}},
		Backups: []status.Backup{{Deployment: "shop", Volume: "host-srv-db", HostPath: "/srv/db", Lost: &status.LostVolume{
			Listed: true, Restore: line, BackupAt: new(time.Time), Verification: cluster.VerifiedReadBack,
		}}},
		Unprotected: []status.Unprotected{
			{Deployment: "shop", HostPath: "/srv/files", Nodes: []string{"n2"}}, {Deployment: "shop", HostPath: "/srv/logs", Nodes: []string{"n1"}},
		},
		HostPaths: []status.HostPath{{Node: "n2", Path: "/srv/files", State: status.HostPathLive}, {Node: "n1", Path: "/srv/logs", State: status.HostPathLive}},
	}
	lost := findLostVolumes(st)
	files := []dryrun.File{{Path: "deployments/shop/compose.yaml", Mode: dryrun.Plain, Data: []byte(
		"services:\n  db:\n    image: db:1\n    volumes:\n      - {type: bind, source: /srv/db, target: /d, x-jaco-backup: {schedule: '0 3 * * *'}}\n",
	)}}
	drafts, err := worktree.Drafts(files, nil)
	check(t, err)
	changes := editLostVolumes(st, &worktree.Tree{Files: files}, drafts, lost)
	var out strings.Builder
	if err := printLostVolumes(&out, ".", lost, changes, &worktree.Result{}); err == nil || len(lost) != 2 || !strings.Contains(out.String(), "shop:/srv/files") {
		t.Errorf("the command returns %v and prints:\n%s", err, &out)
	}
	if len(changes) != 1 || !strings.Contains(string(changes[0].Data), "type: volume, source: host-srv-db") || !strings.Contains(string(changes[0].Data), line) {
		t.Errorf("the changes are %+v", changes)
	}
}

// TestLostDataWithDefaultBackups restores a host path and an unnamed volume, which no line of the files backs up.
func TestLostDataWithDefaultBackups(t *testing.T) {
	lost := &status.LostVolume{
		Listed: true, Restore: `{backup: "2026-12-19T03:15"}`, BackupAt: new(time.Time), Verification: cluster.VerifiedReadBack,
	}
	st := &status.Status{
		Nodes: []status.Node{{Name: "n1"}}, Deployments: []status.Deployment{{Name: "shop"}},
		Volumes: []status.Volume{{Deployment: "shop", Service: "db", Path: "/data", Engine: "jaco_shop_db.1_0123abcd", Node: "n2"}},
		Backups: []status.Backup{
			{Deployment: "shop", Volume: "host-srv-db", HostPath: "/srv/db", Lost: lost},
			{Deployment: "shop", Volume: "db.1_0123abcd", Service: "db", Path: "/data", Lost: lost, Entries: make([]status.BackupEntry, 1)},
		},
	}
	files := []dryrun.File{{
		Path: "deployments/shop/compose.yaml", Mode: dryrun.Plain,
		Data: []byte("services:\n  db:\n    image: db:1\n    volumes:\n      - /srv/db:/d\n"),
	}}
	drafts, err := worktree.Drafts(files, nil)
	check(t, err)
	volumes := findLostVolumes(st)
	changes := editLostVolumes(st, &worktree.Tree{Files: files}, drafts, volumes)
	if len(volumes) != 2 || len(changes) != 1 {
		t.Fatalf("the lost volumes are %+v, with the changes %+v", volumes, changes)
	}
	edited := string(changes[0].Data)
	for _, mount := range []string{"source: host-srv-db, target: /d", "source: db.1_0123abcd, target: /data"} {
		if !strings.Contains(edited, mount) || strings.Count(edited, "x-jaco-restore") != 2 {
			t.Errorf("want a restored volume with %q:\n%s", mount, edited)
		}
	}
}

func TestVolumesWithoutBackupLeaveTheLostNode(t *testing.T) {
	st := &status.Status{
		Nodes: []status.Node{{Name: "n1"}}, Deployments: []status.Deployment{{Name: "shop"}},
		Volumes: []status.Volume{
			{Deployment: "shop", Name: "cache", Engine: "jaco_shop_cache", Node: "n2"},
			{Deployment: "shop", Service: "search", Path: "/index", Engine: "0123", Node: "n2"},
		},
	}
	const pin = "    deploy: {placement: {constraints: [node.hostname == n2]}}\n"
	files := []dryrun.File{{Path: "deployments/shop/compose.yaml", Mode: dryrun.Plain, Data: []byte("services:\n" +
		"  cache:\n    image: cache:1\n    volumes: [cache:/data]\n" +
		"  search:\n    image: search:1\n    volumes: [/index]\n" + pin +
		"volumes:\n  cache: {x-jaco-node: n2}\n")}}
	drafts, err := worktree.Drafts(files, nil)
	check(t, err)
	lost := findLostVolumes(st)
	changes := editLostVolumes(st, &worktree.Tree{Files: files}, drafts, lost)
	if len(changes) != 1 || strings.Contains(string(changes[0].Data), "n2") {
		t.Errorf("the changes are %+v, and the volumes %+v", changes, lost)
	}
	var out strings.Builder
	_ = printLostVolumes(&out, ".", lost, changes, &worktree.Result{}) // the volumes are left out
	for _, want := range []string{"Give-Up: n2/jaco_shop_cache", "unpins search", "jaco audit review . --sign"} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}
