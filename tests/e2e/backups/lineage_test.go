package backups

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// pausedDatabase returns a compose file for a PostgreSQL database that is paused for a file backup
// every minute. The lines are appended to the volume's definition.
func pausedDatabase(lines ...string) string {
	return `services:
  db:
    image: postgres:1
    pull_policy: never
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 5s}
volumes:
  data:
    x-jaco-backup: {schedule: "* * * * *", pause: true, keep: {last: 20}}
    ` + strings.Join(lines, "\n    ") + "\n"
}

// story is a cluster with one database and a client that writes to it continuously.
type story struct {
	*stage.Cluster
	t      *testing.T
	client *client
	nas    string
}

func newStory(t *testing.T, compose string) *story {
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:1"))}})
	s := &story{Cluster: c, t: t, nas: filepath.Join(t.TempDir(), "nas")}
	c.Deploy(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", s.nas), stage.Path("shop"): compose})
	c.Settle(settleTime)
	s.client = startClient(t, c.Rig.Nodes)
	s.awaitWrite()
	return s
}

// awaitWrite waits until the database has acknowledged another row.
func (s *story) awaitWrite() {
	s.t.Helper()
	now := time.Now()
	rig.Eventually(s.t, settleTime, "the database to accept a row", func(context.Context) (bool, string) { return s.client.writes(now) }, s.Cluster)
}

// awaitBackup waits for a verified backup that started after the call.
func (s *story) awaitBackup() (backup status.Backup) {
	s.t.Helper()
	now := time.Now()
	s.EventuallyAny(settleTime, "a verified backup", func(st *status.Status) (bool, string) {
		if all := stage.DataBackups(st); len(all) == 1 {
			backup = all[0]
		}
		return backup.ProvedAt != nil && backup.ProvedAt.After(now), fmt.Sprintf("%+v", st.Backups)
	})
	return backup
}

// push commits files and returns the plan that status printed for them before the push.
func (s *story) push(files map[string]string) (plan dryrun.Plan) {
	s.t.Helper()
	s.Commit(files)
	s.Check(json.Unmarshal([]byte(s.Any().Jaco("status", "plan", s.Repo.Dir, "-o", "json")), &plan))
	s.Push()
	s.Deliver(s.Any())
	return plan
}

// awaitText waits until jaco status contains a text.
func (s *story) awaitText(text string) {
	s.t.Helper()
	s.EventuallyAny(settleTime, "status to contain "+text, func(st *status.Status) (bool, string) {
		return strings.Contains(string(rig.Must[[]byte](s.t)(json.Marshal(st))), text), stage.Summary(st)
	})
}

// missingRows counts the rows that were acknowledged before a time and are not in the database.
func (s *story) missingRows(before time.Time) int {
	s.t.Helper()
	missing, of, err := s.client.missing(s.t.Context(), before)
	if err != nil || of == 0 {
		s.t.Fatalf("%d rows were acknowledged: %v", of, err)
	}
	return missing
}

func (s *story) wantNoRemovalAdvice() {
	s.t.Helper()
	if out := s.Any().Jaco("status") + s.Any().Jaco("status", "volumes"); strings.Contains(out, "docker volume rm") {
		s.t.Errorf("status recommends removing a copy with writes of its own:\n%s", out)
	}
}

// TestRestoreAndRename restores a database, renames its folder, and repeats the restore line.
func TestRestoreAndRename(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	const restore, from = "x-jaco-restore: latest", "x-jaco-from: shop/data"
	s := newStory(t, pausedDatabase())
	first := s.awaitBackup()
	s.awaitWrite()

	plan := s.push(map[string]string{stage.Path("shop"): pausedDatabase(restore)})
	if len(plan.HiddenWrites) != 1 || plan.HiddenWrites[0].Since == nil {
		t.Fatalf("hidden writes in the restore plan = %+v, want one entry with a time", plan.HiddenWrites)
	}
	s.Settle(settleTime)
	s.awaitWrite()
	hidden := s.missingRows(time.Now())
	if n := s.missingRows(*plan.HiddenWrites[0].Since); n > 0 {
		t.Errorf("%d rows from before the announced time are missing", n)
	}
	for _, v := range s.Any().Status().Volumes {
		if restored := v.Origin == cluster.OriginBackup; v.Live != restored {
			t.Errorf("volume after the restore = %+v, want only the restored copy to be live", v)
		}
	}

	s.Check(s.Repo.Remove(stage.Path("shop")))
	s.push(map[string]string{stage.Path("store"): pausedDatabase(restore)})
	s.awaitText("x-jaco-from: shop/data.latest")
	s.wantNoRemovalAdvice()
	s.push(map[string]string{stage.Path("store"): pausedDatabase(restore, from)})
	s.Settle(settleTime)
	s.awaitWrite()
	if n := s.missingRows(time.Now()); n != hidden {
		t.Errorf("the rename lost %d rows", n-hidden)
	}
	if kept := s.awaitBackup().Kept; !slices.ContainsFunc(kept, first.ProvedAt.Equal) {
		t.Errorf("the backup of %s did not follow the rename: %v", first.ProvedAt, kept)
	}

	plan = s.push(map[string]string{stage.Path("store"): pausedDatabase("x-jaco-restore: none", from)})
	if len(plan.HiddenWrites) != 1 || plan.HiddenWrites[0].Engine != "jaco_shop_data.latest" {
		t.Errorf("hidden writes in the plan for none = %+v, want only jaco_shop_data.latest", plan.HiddenWrites)
	}
	s.Settle(settleTime)
	s.awaitWrite()
	hidden = s.missingRows(time.Now())
	s.push(map[string]string{stage.Path("store"): pausedDatabase(restore, from)})
	s.awaitText("would switch back to jaco_shop_data.latest")
	s.awaitWrite()
	if n := s.missingRows(time.Now()); n != hidden {
		t.Errorf("a second latest changed the missing rows from %d to %d", hidden, n)
	}
	s.wantNoRemovalAdvice()
	t.Log("\n" + s.Any().Jaco("status") + "\n" + s.Any().Jaco("status", "volumes") + "\n" + s.Any().Jaco("status", "backups", "store"))
}

// TestFailedFailover loses the database's node while the target's file server is not mounted. The
// failover cannot restore, and the database continues with all its rows when the node returns.
func TestFailedFailover(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	s := newStory(t, pausedDatabase("x-jaco-failover: restore"))
	lost := s.Named(s.awaitBackup().Node)
	s.Check(lost.Node.PowerOff(t.Context()))
	s.Check(os.Rename(s.nas, s.nas+".unmounted"))
	s.Check(os.Mkdir(s.nas, 0o700))

	s.EventuallyAny(desired.FenceAfter+settleTime, "the restore to fail", func(st *status.Status) (bool, string) {
		text := string(rig.Must[[]byte](t)(json.Marshal(st)))
		return strings.Contains(text, "restore volume shop/data"), stage.Summary(st)
	})
	t.Log("\n" + s.Any().Jaco("status") + "\n" + s.Any().Jaco("status", "volumes"))
	for _, v := range s.Any().Status().Volumes {
		if v.Node == lost.Name() && (v.State != cluster.VolumePresent || !v.Live) {
			t.Errorf("the only copy = %+v, want it present and live", v)
		}
	}
	if files := rig.Must[[]os.DirEntry](t)(os.ReadDir(s.nas)); len(files) > 0 {
		t.Errorf("a second repository was created: %v", files)
	}

	s.Check(lost.Node.PowerOn(t.Context()))
	s.Check(lost.Start(t.Context()))
	s.awaitWrite()
	if n, at := s.missingRows(time.Now()), databases(t, s.Cluster); n > 0 || !slices.Equal(at, []string{lost.Name()}) {
		t.Errorf("%d rows are missing, and the database runs on %v", n, at)
	}
	s.wantNoRemovalAdvice()
}
