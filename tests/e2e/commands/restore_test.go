package commands

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
)

func (f *fleet) dataFile(unit string) string { return f.containers()[unit+"/db"].path("/data/rows") }

// writeData writes new content to the volume of a shop, and returns it.
func (f *fleet) writeData(unit string) string {
	content := fmt.Sprint("rows of ", unit, " ", f.next())
	f.Check(os.WriteFile(f.dataFile(unit), []byte(content), 0o600))
	return content
}

// backUp writes new data to each shop, and waits for its verified backup.
func (f *fleet) backUp(units ...string) {
	var tags []string
	for _, unit := range units {
		f.backedUp[unit] = f.writeData(unit)
		tags = append(tags, f.pushTag(f.alice, "backup/"+f.deployment(unit).DisplayName(), f.deployment(unit).Revision))
	}
	f.waitUntil("the backups", func(st *status.Status) bool {
		done := slices.DeleteFunc(slices.Clone(st.BackupRequests), func(r status.BackupRequest) bool {
			b := backupOf(st, r.Deployment)
			return !slices.Contains(tags, r.Tag) || r.SavedAt == nil || b.ProvedAt == nil || b.ProvedAt.Before(*r.SavedAt)
		})
		return len(done) == len(tags)
	})
}

func backupOf(st *status.Status, unit string) status.Backup {
	for _, b := range st.Backups {
		if b.Deployment == unit {
			return b
		}
	}
	return status.Backup{}
}

// ensureBackups backs up the shops that have no backup yet.
func (f *fleet) ensureBackups() {
	f.backUp(slices.DeleteFunc(slices.Clone(f.shops()), func(unit string) bool { return f.backedUp[unit] != "" })...)
}

func checkBackups(f *fleet) {
	f.ensureBackups()
	for _, unit := range f.shops() {
		r := f.run(f.alice, "jaco status backups "+f.name(unit))
		for _, entry := range backupOf(f.node.Status(), unit).Entries {
			f.wantText(r, entry.At.UTC().Format(time.DateTime))
		}
	}
}

// checkBackupKey checks that the node has written its backups to the printed folder.
func checkBackupKey(f *fleet) {
	f.ensureBackups()
	for _, unit := range f.shops() {
		r := f.run(f.alice, "jaco bootstrap backup key nas --deployment "+f.name(unit))
		folder, _, _ := strings.Cut(r.stdout, "\t")
		if _, err := os.Stat(filepath.Join(f.backupTarget(), folder)); err != nil || !strings.Contains(folder, "/"+unit+"/") {
			f.t.Errorf("the folder does not have the backups of %s: %v\n%s", unit, err, r)
		}
	}
}

// checkRestoreFiles extracts the backup that the node lists.
func checkRestoreFiles(f *fleet) {
	f.ensureBackups()
	f.run(f.alice, "(umask 077; jaco bootstrap backup key nas --target-from cluster.yaml >~/nas.yaml)")
	for _, unit := range f.shops() {
		for _, entry := range backupOf(f.node.Status(), unit).Entries {
			folder := filepath.Join(f.alice.Home, fmt.Sprint("extract-", f.next()))
			r := f.run(f.alice, fmt.Sprintf("jaco bootstrap restore files %s/data --target ~/nas.yaml --backup %s --to %s",
				f.name(unit), entry.At.UTC().Format(time.RFC3339), folder))
			if got := f.readFile(filepath.Join(folder, "rows")); got != f.backedUp[unit] {
				f.t.Errorf("extracted %q from a backup of %s\n%s", got, unit, r)
			}
		}
	}
}

func (f *fleet) wantData(want map[string]string, r result) {
	f.t.Helper()
	for unit, content := range want {
		if got := f.readFile(f.dataFile(unit)); got != content {
			f.t.Errorf("%s has the data %q, want %q\n%s", unit, got, content, r)
		}
	}
}

// checkRestoreVolume restores one shop at a time. The other shop must keep its later writes.
func checkRestoreVolume(f *fleet) {
	f.ensureBackups()
	want := map[string]string{}
	for _, unit := range f.shops() {
		want[unit] = f.writeData(unit)
	}
	for _, unit := range f.shops() {
		previous := f.containers()[unit+"/db"].volume()
		r := f.runRestore("jaco bootstrap restore volume " + f.name(unit) + "/data")
		f.wantText(r, "They stay in volume "+previous+" ")
		f.land()
		f.wantApproved(r)
		want[unit] = f.backedUp[unit]
		f.wantData(want, r)
	}
}

// checkRestoreVolumes deletes the volumes while jacod is stopped. The command must leave out a deployment that waits for an approval.
func checkRestoreVolumes(f *fleet) {
	f.ensureBackups()
	running, engine := f.containers(), f.node.Node.Engine
	verdict, before := f.verdict(shop), f.deployment(shop)
	index := f.node.Status().Cluster.Index
	f.Check(f.node.Stop(f.t.Context()))
	for _, unit := range f.shops() {
		f.Check(engine.Remove(f.t.Context(), running[unit+"/db"].ID))
		f.Check(engine.Do(f.t.Context(), http.MethodDelete, "/volumes/"+running[unit+"/db"].volume(), nil, nil))
	}
	f.Check(f.node.Start(f.t.Context()))
	f.waitUntil("the volumes to be lost", func(st *status.Status) bool {
		hasReplayedLog := st.Cluster.Index > index
		return hasReplayedLog && !slices.ContainsFunc(f.shops(), func(unit string) bool { return backupOf(st, unit).Lost == nil })
	})
	if f.deployment(shop).RolledBackOnRequest != before.RolledBackOnRequest {
		f.t.Fatalf("the restart has ended the rollback:\n%s", f.alice.Run("jaco status shop"))
	}

	const command = "jaco bootstrap restore volumes"
	if verdict == review.Waits {
		// A restarted node lists the waiting changes only after its first poll.
		f.waitUntil("shop to wait again", func(st *status.Status) bool { return st.Sync.PendingOf(shop) != nil })
		if r := f.try(f.alice, command); r.code == 0 || f.alice.Run("git status --porcelain") != "" {
			f.t.Errorf("the command must leave out shop, whose change waits:\n%s", r)
		}
		f.pushTag(f.alice, "approve/shop", f.Head())
		f.waitUntil("the approval", func(st *status.Status) bool {
			return st.Sync.PendingOf(shop) == nil && f.deployment(shop).Target != before.Target
		})
	}
	r := f.runRestore(command)
	head := f.commit()
	for _, p := range f.approvers[1:] {
		f.pushTag(p, "approve/shop", head)
	}
	f.Push()
	f.settle()
	f.wantApproved(r)
	f.wantData(f.backedUp, r)
}

// runRestore runs a restore command. After a rollback, the command must first refuse, and print how to undo the release.
func (f *fleet) runRestore(command string) result {
	f.t.Helper()
	if f.deployment(shop).RolledBackOnRequest {
		refused := f.try(f.alice, command)
		undo := regexp.MustCompile(`git stash .*`).FindString(refused.String())
		if refused.code == 0 || undo == "" {
			f.t.Fatalf("the command must not bring the withdrawn release back:\n%s", refused)
		}
		f.alice.Run(undo)
	}
	return f.run(f.alice, command)
}
