package recover

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// never is a schedule that starts no backup during a test.
const never = "0 0 29 2 *"

// fleet builds the history that TestAllLost recovers. At the time of the loss, the volumes are:
//
//	shop/data    PostgreSQL, restored by time after the state backup
//	files/plain  never restored
//	files/again  with x-jaco-restore: latest
//	files/evict  restored with latest, and then by time
//	pinned/*     two volumes with an x-jaco-node that names a node that does not return
//	crm/data     with a mapping for x-jaco-restore in the environment's override file
//	old/data     an external volume on a node that does not return, as the import declares it
//	late/data    deployed after the state backup
type fleet struct {
	*targets
	t *testing.T
}

// fileVolumes lists the volumes other than the database, by deployment.
var fileVolumes = map[string][]string{
	"files": {"plain", "again", "evict"}, "pinned": {"one", "two"}, "crm": {"data"}, "old": {"data"}, "late": {"data"},
}

// filesCompose returns the compose file of a deployment in fileVolumes. Each volume gets one line.
func filesCompose(deployment string, lines ...string) string {
	mounts, volumes := "", ""
	for i, name := range fileVolumes[deployment] {
		mounts += fmt.Sprintf("      - %s:/%[1]s\n", name)
		volumes += fmt.Sprintf("  %s:\n    %s\n    x-jaco-backup: {to: s3, schedule: %q}\n", name, lines[i], never)
	}
	return fmt.Sprintf("services:\n  app:\n    image: %s:1\n    pull_policy: never\n    deploy: {update_config: {monitor: 1s}}\n    volumes:\n%svolumes:\n%s", stage.Image, mounts, volumes)
}

func shopCompose(line string) string {
	return fmt.Sprintf(`services:
  db:
    image: postgres:1
    pull_policy: never
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 2s, start_period: 3m}
    deploy: {update_config: {monitor: 1s}}
volumes:
  data:
    %s
    x-jaco-backup:
      to: s3
      schedule: %q
      dump: {command: [pg_dump, -h, 127.0.0.1, -U, postgres, -Fc, postgres]}
      verify:
        restore: [pg_restore, -h, 127.0.0.1, -U, postgres, -d, postgres, --clean, --if-exists, --exit-on-error]
`, line, never)
}

func (f *fleet) runUntilStateBackup() {
	f.t.Helper()
	f.deploy(map[string]string{"trust.yaml": fmt.Sprintf(
		"version: 2\nroot: {signers: [alice]}\nsigners: {alice: {keys: [%q]}}\nenvironments: [prod]\nclusters: {main: {id: %q, environments: [prod]}}\n"+
			"rules: [{paths: [\"deployments/**\", cluster.yaml], approvals: 1}]\nallow: [{deployment: old, privileges: ['volume:old_data']}]\n",
		strings.TrimSpace(f.Alice.Public), f.Any().Status().Cluster.ID)})
	f.NewShell(f.t, f.Named("n3"), f.Alice, f.Repo).Run("docker volume create old_data")
	const override = "deployments/crm/env/prod/override.yaml"
	f.deploy(map[string]string{
		"cluster.yaml":                       f.clusterFile("ssh", ""),
		stage.Path("web"):                    stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 2}),
		stage.Path("shop"):                   shopCompose(""),
		stage.Path("files"):                  filesCompose("files", "", "", ""),
		stage.Path("pinned"):                 filesCompose("pinned", "x-jaco-node: n3", "x-jaco-node: n3"),
		stage.Path("old"):                    filesCompose("old", "external: true\n    name: old_data\n    x-jaco-home: n3"),
		"deployments/old/jaco.yaml":          "services: [{name: app, placement: hosts, hosts: [n3]}]\n",
		stage.Path("crm"):                    filesCompose("crm", ""),
		"deployments/crm/env/prod/jaco.yaml": "files: [compose.yaml, override.yaml]\n",
		override:                             "volumes: {data: {}}\n",
	})
	f.SQL("shop", "INSERT INTO rows SELECT generate_series(1, 40)")
	f.write("old", "files", "crm")
	f.request("backup/shop/first", "backup/files/first", "backup/crm@prod/first")
	const latest = "x-jaco-restore: latest"
	f.deploy(map[string]string{
		stage.Path("files"): filesCompose("files", "", latest, latest),
		override:            "volumes: {data: {" + f.restoreLine("crm", "data") + "}}\n",
	})
	f.deploy(map[string]string{stage.Path("files"): filesCompose("files", "", latest, f.restoreLine("files", "evict"))})
	awaitStateBackups(f.Cluster, time.Time{})
	f.awaitRecoveryFile("s3")
	now := time.Now()
	f.deploy(map[string]string{"cluster.yaml": f.clusterFile("s3", "a new password")})
	awaitStateBackups(f.Cluster, now)
}

// awaitRecoveryFile waits until alice's key opens the backups in a target that holds only volumes. It then
// protects the key with a passphrase, and extracts a file.
func (f *fleet) awaitRecoveryFile(target string) {
	f.t.Helper()
	alice := f.NewShell(f.t, f.Any(), f.Alice, f.Repo)
	alice.Write(map[string]string{"target.yaml": f.location(target)})
	const command = "jaco bootstrap restore files files/plain --target ~/target.yaml --recovery-key ~/.ssh/id_ed25519"
	rig.Eventually(f.t, 2*patience, "the recovery key to open target "+target, func(context.Context) (bool, string) {
		out, code := alice.Try(command)
		return code == 0, out
	}, f.Cluster)
	// The program script provides a terminal. The typist answers the prompt, and keeps the input open until the end.
	const typist = `await() { until grep -qs "$1" ~/screen; do sleep 0.1; done; }; ` +
		`await 'Passphrase of\|^exit'; echo sesame; await ^exit`
	alice.Run("chmod 600 ~/.ssh/id_ed25519 && ssh-keygen -qp -N sesame -f ~/.ssh/id_ed25519")
	f.t.Log(alice.Run("(" + typist + ") | script -qfc '" + command + " --to ~/out; echo exit $?' ~/screen"))
	if got := alice.Run("cat ~/out/file"); got != "old files/plain" {
		f.t.Errorf("the extracted file has %q", got)
	}
}

func (f *fleet) runAfterStateBackup() {
	f.t.Helper()
	f.deploy(map[string]string{
		stage.Path("shop"): shopCompose(f.restoreLine("shop", "data")),
		stage.Path("late"): filesCompose("late", "") +
			"jobs:\n  charge: {image: 'postgres:1', pull_policy: never, entrypoint: [psql, --version], triggers: {manual: true}}\n",
	})
	f.SQL("shop", "INSERT INTO rows SELECT generate_series(41, 45)")
	f.write("new", "files", "pinned", "crm", "old", "late")
	f.request("run/late/charge/december", "backup/shop/last", "backup/files/last", "backup/pinned/last", "backup/crm@prod/last",
		"backup/old/last", "backup/late/last")
}

// checkData checks that every volume has the data of its last backup.
func (f *fleet) checkData() {
	f.t.Helper()
	if rows := f.SQL("shop", "SELECT count(*) FROM rows"); rows != "45" {
		f.t.Errorf("the database has %s rows, want 45", rows)
	}
	for deployment, volumes := range fileVolumes {
		for _, volume := range volumes {
			if data, err := os.ReadFile(f.path(deployment, volume)); string(data) != "new "+deployment+"/"+volume {
				f.t.Errorf("%s/%s has %q, want the new data (error: %v)", deployment, volume, data, err)
			}
		}
	}
}

func (f *fleet) deploy(files map[string]string) {
	f.t.Helper()
	f.Commit(files)
	f.Push()
	f.Any().Jaco("status", "--wait")
}

// request pushes signed tags, and waits for their backups and runs.
func (f *fleet) request(tags ...string) {
	f.t.Helper()
	var refs []string
	for _, tag := range tags {
		rig.Must[string](f.t)(f.Repo.Tag(f.t.Context(), tag, f.Head(), rig.CommitOptions{Message: "Request", Key: f.Alice}))
		refs = append(refs, "refs/tags/"+tag)
	}
	f.Check(f.Repo.Push(f.t.Context(), refs...))
	f.Any().Jaco("status", "--wait")
}

// restoreLine returns an x-jaco-restore line with the time of a volume's newest backup.
func (f *fleet) restoreLine(deployment, volume string) string {
	f.t.Helper()
	for _, b := range f.Any().Status().Backups {
		if b.Deployment == deployment && b.Volume == volume && b.SavedAt != nil {
			return fmt.Sprintf("x-jaco-restore: {backup: %q, exact: true}", b.SavedAt.UTC().Format("2006-01-02T15:04:05"))
		}
	}
	f.t.Fatal(deployment + "/" + volume + " has no backup")
	return ""
}

// write stores a text and the volume's name in each volume of the deployments.
func (f *fleet) write(text string, deployments ...string) {
	f.t.Helper()
	for _, deployment := range deployments {
		for _, volume := range fileVolumes[deployment] {
			f.Check(os.WriteFile(f.path(deployment, volume), []byte(text+" "+deployment+"/"+volume), 0o600))
		}
	}
}

// path returns the host path of a file in a volume.
func (f *fleet) path(deployment, volume string) string {
	f.t.Helper()
	node, id := f.RunningContainer(deployment, "app")
	return fmt.Sprintf("/proc/%d/root/%s/file", rig.Must[rig.Details](f.t)(node.Engine.Inspect(f.t.Context(), id)).State.Pid, volume)
}
