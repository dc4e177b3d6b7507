package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// copiesCompose takes a release, and the directory of the host path and of the overlay's layers. The overlay stands
// for any storage that Docker mounts only while a container uses it. The file has no backup setting.
const copiesCompose = `x-service: &service
  image: rows:1
  pull_policy: never
  stop_grace_period: 1s
  command: [-c, 'for d in /data /unnamed; do [ -s $$d/name ] || echo $$NAME > $$d/name; done; exec sleep 9999%[1]d']
services:
  members:
    <<: *service
    environment: {NAME: "member-{{.Node.Hostname}}"}
    hostname: "member-{{.Task.Slot}}"
    volumes: ["shard:/data", /unnamed]
    deploy: {replicas: 2, update_config: {monitor: 1s}}
  agent:
    <<: *service
    environment: {NAME: agent}
    volumes: ["%[2]s/srv:/data"]
    tmpfs: [/unnamed]
    deploy: {mode: global, update_config: {monitor: 1s}}
  remote:
    <<: *service
    environment: {NAME: remote}
    volumes: ["remote:/data"]
    tmpfs: [/unnamed]
    deploy: {update_config: {monitor: 1s}}
  report:
    <<: *service
    command: [-c, 'echo report > /data/name; : %[1]d']
    volumes: ["reports:/data"]
    tmpfs: [/unnamed]
    deploy: {mode: replicated-job}
volumes:
  shard: {}
  reports:
    driver_opts: {type: none, device: "%[2]s/reports", o: bind}
  remote:
    driver_opts: {type: overlay, device: overlay, o: "lowerdir=%[2]s/lower,upperdir=%[2]s/upper,workdir=%[2]s/work"}
`

// allBackupsTime limits an update that backs up or restores all data of copiesCompose.
const allBackupsTime = 3 * settleTime

// TestEveryKindOfData has only a target. An update backs up each replica's copies, and a volume with its own storage.
// The test then follows the advice of the restore command for each copy.
func TestEveryKindOfData(t *testing.T) {
	stage.Full(t)
	image := rig.Image{
		Ref: "rows:1", Binary: "/bin/dash",
		Copies: rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sleep")),
	}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Transport: stage.HTTP, Images: []rig.Image{image}})
	dir := t.TempDir()
	for _, name := range []string{"srv", "reports", "lower", "upper", "work"} {
		c.Check(os.Mkdir(filepath.Join(dir, name), 0o755))
	}
	allow(t, c, dir, "bind:"+dir+"/srv", "bind:"+dir+"/reports", "volume-driver:local")
	deploy := func(compose string) {
		commit := c.Commit(map[string]string{stage.Path("shop"): compose})
		c.Push()
		c.Eventually(allBackupsTime, "the rollout", func(st *status.Status) (bool, string) {
			d := stage.Deployment(st, "shop")
			return d != nil && d.Revision == commit, stage.Summary(st)
		})
	}
	for release := range 2 {
		deploy(fmt.Sprintf(copiesCompose, release, dir))
	}
	var saved []status.Backup
	c.Eventually(allBackupsTime, "the backups", func(st *status.Status) (bool, string) {
		saved = stage.DataBackups(st)
		isMissing := func(s status.Backup) bool { return s.State != status.BackupOK || len(updateBackups(&s)) == 0 }
		isComplete := len(saved) == 8 && !slices.ContainsFunc(saved, isMissing)
		return isComplete && len(st.Unprotected) == 0, fmt.Sprintf("%+v\n%+v", saved, st.Unprotected)
	})
	t.Log("\n" + c.Any().Jaco("status", "backups"))

	var mounts, volumes []string
	want := map[string]string{}
	for i, s := range saved {
		if s.CopyOf == "" {
			continue
		}
		out := c.Any().JacoFails(1, "bootstrap", "restore", "volume", "shop"+s.Label(), c.Repo.Dir)
		line := regexp.MustCompile("`(x-jaco-restore: .*?)`").FindStringSubmatch(strings.Join(strings.Fields(out), " "))
		if line == nil {
			t.Fatalf("the restore of %s gives no advice:\n%s", s.Volume, out)
		}
		name := fmt.Sprint("copy", i)
		mounts = append(mounts, name+":/"+name)
		volumes = append(volumes, "  "+name+": {"+line[1]+"}\n")
		want[name] = "member-" + s.Node
		if strings.HasPrefix(s.CopyOf, "host-") {
			want[name] = "agent"
		}
	}
	c.Any().Jaco("bootstrap", "restore", "volume", "shop/remote", c.Repo.Dir)
	c.Any().Jaco("bootstrap", "restore", "volume", "shop/reports", c.Repo.Dir)
	mounts = append(mounts, "reports:/reports:ro")
	compose := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(c.Repo.Dir, stage.Path("shop")))))
	reader := "  web: {<<: *service, command: [-c, exec sleep 9999], volumes: [remote:/remote:ro, %s]}\n"
	compose = strings.Replace(compose, "NAME: remote", "NAME: not-restored", 1)
	compose = strings.Replace(compose, "echo report > /data/name", "true", 1)
	compose = strings.Replace(compose, "\nservices:\n", "\nservices:\n"+fmt.Sprintf(reader, strings.Join(mounts, ", ")), 1)
	deploy(compose + strings.Join(volumes, ""))
	want["remote"] = "remote"
	want["reports"] = "report"
	root := filepath.Dir((&backups{Cluster: c}).path(t))
	for name, text := range want {
		if got, err := os.ReadFile(filepath.Join(root, name, "name")); string(got) != text+"\n" {
			t.Errorf("volume %s has %q (%v), want %q", name, got, err, text)
		}
	}
}
