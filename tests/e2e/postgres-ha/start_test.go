package postgresha

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestStart runs the start scripts in plain containers, on the leftovers of earlier starts.
func TestStart(t *testing.T) {
	stage.Full(t)
	img := newImage(t)
	for _, name := range []string{"etcd", "api", "superuser", "replication", "app"} {
		img.Files["/run/secrets/"+name+"_password"] = "secret"
	}
	for _, file := range rig.Must[[]os.DirEntry](t)(os.ReadDir(inRepository(t, example+"/bin"))) {
		img.Copies["/usr/local/bin/"+file.Name()] = inRepository(t, example+"/bin/"+file.Name())
	}
	img.Copies["/etc/patroni.yml"] = inRepository(t, example+"/patroni.yml")
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Images: []rig.Image{img}})
	shell := c.NewShell(t, c.Any(), c.Alice, c.Repo)

	t.Run("data of another version", func(t *testing.T) {
		for script, setup := range map[string]string{
			"start-patroni": "mkdir data; echo 12 > data/PG_VERSION",
			"start-backup":  "mkdir data; echo 12 > data/PG_VERSION",
			"start-etcd":    "mkdir etcd; echo 3.3 > etcd.version",
		} {
			out, code := shell.Try(fmt.Sprintf("docker run --rm --network none -u postgres -e PATRONI_NAME=db-1 -e ETCD_NAME=etcd-1 "+
				"-w /var/lib/postgresql %s sh -c '%s; sh /usr/local/bin/%s'", image, setup, script))
			if code != 1 || !strings.Contains(out, page+"#upgrade") {
				t.Errorf("%s exited with %d:\n%s", script, code, out)
			}
		}
	})
	t.Run("interrupted", func(t *testing.T) {
		c.In(t)
		interruptFirstStart(t, shell)
	})
}

func interruptFirstStart(t *testing.T, shell *stage.Shell) {
	await := func(command string) {
		t.Helper()
		rig.Eventually(t, timeout, command, func(context.Context) (bool, string) {
			out, code := shell.Try(command + " || { docker logs --tail 20 db; sleep 1; false; }")
			return code == 0, out
		})
	}
	hosts := ""
	for _, name := range []string{"etcd-1", "etcd-2", "etcd-3", "db-1"} {
		hosts += " --add-host " + name + ":127.0.0.1"
	}
	shell.Run("docker run -d --name etcd" + hosts + " " + image + " etcd")
	await("docker exec etcd etcdctl endpoint health")
	// "etcdctl auth enable" has created the role, but has not granted it.
	shell.Run("docker exec etcd sh -c 'etcdctl user add root:secret && etcdctl role add root'")

	// The member is killed before it creates the application's database.
	const run = "docker run -d --name db --network container:etcd -u postgres -e PATRONI_NAME=db-1 -v data:/var/lib/postgresql "
	const command = " " + image + " sh /usr/local/bin/start-patroni"
	hang := filepath.Join(t.TempDir(), "hang")
	if err := os.WriteFile(hang, []byte(": > /tmp/reached; sleep infinity\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	shell.Run(run + "-v " + hang + ":/usr/local/bin/create-app" + command)
	await("docker exec db cat /tmp/reached")
	shell.Run("docker rm -f db && " + run + command)
	await("docker exec db patronictl list | grep 'Leader.*running'")
	const psql = "docker exec db psql -h /tmp -U app -c "
	shell.Run(psql + "'SET synchronous_commit = local; CREATE TABLE orders ()'") // there is no standby

	// A complete database is kept.
	shell.Run("docker rm -f db && " + run + command)
	await(psql + "'SELECT 1'")
	shell.Run(psql + "'TABLE orders'")
}
