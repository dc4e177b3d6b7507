package backups

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program database ./tests/e2e/data/database

func TestMain(m *testing.M) { rig.Main(m, "backups") }

const settleTime = 3 * time.Minute

// compose returns a compose file with a database that is dumped to the S3 server, and a file volume
// that is backed up to a directory. The arguments are extra lines for the two volumes.
func compose(data, files string) string {
	return fmt.Sprintf(`services:
  db:
    image: postgres:1
    pull_policy: never
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 5s}
    deploy: {update_config: {monitor: 1s}}
  web:
    image: jaco-stage/web:1
    pull_policy: never
    volumes: ["files:/files"]
    deploy: {update_config: {monitor: 1s}}
volumes:
  data:
    %s
    x-jaco-backup:
      to: main
      schedule: "* * * * *"
      dump: {command: [pg_dump, -h, 127.0.0.1, -U, postgres, -Fc, postgres]}
      keep: {last: 5}
      verify:
        restore: [pg_restore, -h, 127.0.0.1, -U, postgres, -d, postgres, --clean, --if-exists, --exit-on-error]
        check: [psql, -h, 127.0.0.1, -U, postgres, -c, select count(*) > 0 from rows]
  files:
    %s
    x-jaco-backup: {to: nas, schedule: "* * * * *", pause: true, keep: {last: 5}}
`, data, files)
}

// TestBackups loses the database's node and restores the data on another node. When the node returns, it
// recovers the rows that the backup lacked. It then checks that a corrupted backup is detected.
func TestBackups(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:1"))}})
	s3 := rig.Must[*rig.S3](t)(rig.ServeS3(t.Context(), &c.Rig.LAN.Space))
	nas := filepath.Join(t.TempDir(), "nas")
	recipient := strings.TrimSpace(c.Any().Jaco("status", "recipient", "cluster"))
	secret := rig.Must[string](t)(stage.Encrypt(recipient, []byte(s3.SecretKey)))
	chat := c.NewChat(t)
	c.Deploy(map[string]string{
		"cluster.yaml": notifying(chat) + fmt.Sprintf("backup:\n  targets:\n    nas: {local: true, path: %s}\n    main:\n      s3:\n        endpoint: http://%s\n        insecure: true\n        bucket: %s\n        access_key: %s\n        secret_key: |\n          %s\n",
			nas, s3.Addr, s3.Bucket, s3.AccessKey, strings.ReplaceAll(strings.TrimSpace(secret), "\n", "\n          ")),
		stage.Path("shop"): compose("", ""),
	})
	c.Settle(settleTime)
	client := startClient(t, c.Rig.Nodes)
	b := &backups{Cluster: c, client: client}
	b.put(t, "first")

	lost := b.proved(t)
	t.Log("\n" + c.Any().Jaco("status", "backups", "-o", "wide"))
	oneEachRun(t, lost)
	dead := b.losesNode(t, lost)
	t.Run("the node returns with newer rows", func(t *testing.T) {
		c.In(t)
		awaitMessage(t, c, chat, "node "+dead.Name()+" is down")
		c.Check(dead.Node.PowerOn(t.Context()))
		c.Start(dead)
		recoverHiddenRows(t, c, chat, client, dead)
	})
	t.Run("a damaged backup is found", func(t *testing.T) {
		c.In(t)
		b.proved(t)
		damage(t, nas)
		b.eventually(t, "shop/files", "status to report the damage", func(s *status.Backup) bool {
			return s.State == status.BackupFailed || s.State == status.BackupUnproved
		})
		t.Log("\n" + c.Any().Jaco("status", "backups"))
	})
}

type backups struct {
	*stage.Cluster
	client *client
}

// eventually waits until holds is true for the backup status of volume, or of all volumes if volume
// is "". It returns the status of all volumes.
func (b *backups) eventually(t *testing.T, volume, desc string, holds func(*status.Backup) bool) (all []status.Backup) {
	t.Helper()
	b.EventuallyAny(settleTime, desc, func(st *status.Status) (bool, string) {
		all = stage.DataBackups(st)
		good := len(all) == 2
		for i := range all {
			if volume == "" || volume == all[i].Deployment+"/"+all[i].Volume {
				good = good && holds(&all[i])
			}
		}
		return good, fmt.Sprintf("%+v", all)
	})
	return all
}

// proved waits until every volume has a verified backup that started after the call, and returns
// the backup status of all volumes.
func (b *backups) proved(t *testing.T) []status.Backup {
	t.Helper()
	now := time.Now()
	return b.eventually(t, "", "verified backups", func(s *status.Backup) bool {
		return s.State == status.BackupOK && s.ProvedAt != nil && s.ProvedAt.After(now)
	})
}

// oneEachRun checks that no volume has two backups from the same minute. The pass that reads a
// volume before its containers are paused must not be kept as a backup.
func oneEachRun(t *testing.T, all []status.Backup) {
	t.Helper()
	for _, s := range all {
		for i := 1; i < len(s.Kept); i++ {
			if s.Kept[i].Truncate(time.Minute).Equal(s.Kept[i-1].Truncate(time.Minute)) {
				t.Errorf("%s has two backups of one run: %v", s.Volume, s.Kept)
			}
		}
	}
}

// path returns the host path of the volume that the web service mounts.
func (b *backups) path(t *testing.T) string {
	t.Helper()
	for _, placed := range b.Containers() {
		for _, node := range b.Rig.Nodes {
			if placed.Labels["sh.jaco.service"] == "web" && placed.State == "running" && node.Name == placed.Node {
				details := rig.Must[rig.Details](t)(node.Engine.Inspect(t.Context(), placed.ID))
				return fmt.Sprintf("/proc/%d/root/files", details.State.Pid)
			}
		}
	}
	t.Fatal("web is not running")
	return ""
}

func (b *backups) put(t *testing.T, text string) {
	t.Helper()
	b.Check(os.MkdirAll(filepath.Join(b.path(t), "a/b"), 0o750))
	b.Check(os.WriteFile(filepath.Join(b.path(t), "a/b/c"), []byte(text), 0o640))
}

// losesNode powers off the database's node, restores the latest backup, and returns that node. All
// rows that were written before that backup must be present.
func (b *backups) losesNode(t *testing.T, before []status.Backup) stage.Member {
	t.Helper()
	dead := ""
	for _, s := range before {
		if s.Volume == "data" {
			dead = s.Node
		}
	}
	began := time.Now()
	for _, m := range b.Members() {
		if m.Name() == dead {
			b.Check(m.Node.PowerOff(t.Context()))
		}
	}
	b.Deploy(map[string]string{stage.Path("shop"): compose("x-jaco-restore: {backup: latest, from: main}", "")})
	restored := time.Now()
	rig.Eventually(t, settleTime, "the database to accept rows again", func(context.Context) (bool, string) { return b.client.writes(restored) }, b.Cluster)
	var saved time.Time
	for _, s := range b.eventually(t, "", "the state of the backups", func(*status.Backup) bool { return true }) {
		if s.Volume == "data" && s.Node == dead {
			t.Errorf("status still reports the data on %s", dead)
		}
	}
	for _, s := range before {
		if s.Volume == "data" {
			saved = *s.SavedAt
		}
	}
	missing, of, err := b.client.missing(t.Context(), saved)
	if err != nil || missing > 0 || of == 0 {
		t.Errorf("of %d rows written before the last backup, %d are missing (error: %v)", of, missing, err)
	}
	t.Logf("all %d rows written before the backup at %s are present; the database accepted rows again after %s", of, saved.Format(time.TimeOnly), time.Since(began).Round(time.Second))
	return b.Named(dead)
}

// dataPack matches the path of a pack of file contents, relative to its target.
var dataPack = regexp.MustCompile(`^/deployments/[^/]+/[^/]+/p`)

// damage flips bits in every data pack below the repository directory.
func damage(t *testing.T, repository string) {
	t.Helper()
	changed := 0
	err := filepath.WalkDir(repository, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if !dataPack.MatchString(strings.TrimPrefix(path, repository)) {
			return nil
		}
		data, err := os.ReadFile(path)
		if err != nil || len(data) == 0 {
			return err
		}
		for i := 0; i < len(data); i += 50 { // part of a small pack is padding, so one flipped bit is not enough
			data[i] ^= 1
		}
		changed++
		return os.WriteFile(path, data, 0o600)
	})
	if err != nil || changed == 0 {
		t.Fatalf("damaged %d files, error %v; want at least one and no error", changed, err)
	}
}
