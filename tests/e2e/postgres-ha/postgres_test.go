package postgresha

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program database ./tests/e2e/data/database

func TestMain(m *testing.M) { rig.Main(m, "postgres-ha") }

const (
	page    = "docs/data/postgres-ha.md"
	timeout = 10 * time.Minute
)

// clientService is the application, on every node.
const clientService = `services:
  client:
    <<: *common
    command: [sleep, infinity]
    stop_signal: SIGKILL
    secrets: [app_password]
    deploy: {mode: global}
`

// recipe is a cluster that runs the example.
type recipe struct {
	*stage.Cluster
	t      *testing.T
	client client
	lost   stage.Member // the machine that was powered off
	rename string       // if set, the name of the next machine
}

func TestRecipe(t *testing.T) {
	stage.Full(t)
	r := &recipe{t: t}
	r.Cluster = stage.NewCluster(t, stage.ClusterConfig{
		Transport: stage.HTTP, Images: []rig.Image{newImage(t)},
		Daemon: func(node *rig.Node, config *rig.DaemonConfig) { config.Settings["name"] = cmp.Or(r.rename, node.Name) },
	})
	r.deploy()
	writing, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() { r.client.write(writing) })
	r.checkRows("the start")
	r.shell().Run("jaco audit review pg --backup --sign --yes")

	r.switchOver()
	r.checkRows("a switchover")
	r.pushLogLevels("warn", "WARNING")
	r.shell().Run("jaco status pg --wait")
	r.checkRows("an update")
	r.powerOffPrimary()
	r.checkRows("the primary's power cut")
	r.pushWhileDown()
	r.checkRows("a push while a node is down")
	r.replaceMachine()
	r.checkRows("the new machine and the rest of the update")

	stop()
	writer.Wait()
	r.restore()
	r.upgrade()
}

func (r *recipe) shell() *stage.Shell { return r.NewShell(r.t, r.Any(), r.Alice, r.Repo) }

// follow runs the commands in a section of the page, and answers their questions with yes.
func (r *recipe) follow(section string, placeholders ...string) {
	r.t.Helper()
	for _, line := range stage.SectionCommands(r.t, page, section) {
		line = strings.NewReplacer(placeholders...).Replace(line)
		r.t.Logf("$ %s\n%s", line, r.shell().Run(stage.WithYes(line)))
	}
}

// copyExample adds the example and the client to the repository. The edits are pairs of old and new text of the compose file.
func (r *recipe) copyExample(name string, edits ...string) {
	folder := filepath.Join(r.Repo.Dir, "deployments", name)
	r.Check(os.CopyFS(folder, os.DirFS(inRepository(r.t, example))))
	compose := string(rig.Must[[]byte](r.t)(os.ReadFile(filepath.Join(folder, "compose.yaml"))))
	r.Check(r.Repo.Write(map[string]string{
		"deployments/" + name + "/.env": "IMAGE=" + image + "\n",
		stage.Path(name):                strings.NewReplacer(append(edits, "services:\n", clientService)...).Replace(compose),
	}))
}

func (r *recipe) deploy() {
	r.copyExample("pg")
	r.Check(r.Repo.Write(map[string]string{"cluster.yaml": fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s/nas}}}\n", r.Rig.Dir)}))
	r.follow("Deploy")
	r.client.uri = find(r.t, page, `(postgres://\S+)`)
	r.client.use(r.RunningContainer("pg", "client"))
	r.query("CREATE TABLE IF NOT EXISTS orders (n int PRIMARY KEY)")
	if r.query("SELECT 'apple' < 'Zoe'") != "t" {
		r.t.Error("Zoe sorts before apple")
	}

	node, db := r.RunningContainer("pg", "db")
	if out, err := node.Engine.Exec(r.t.Context(), db, "etcdctl", "--endpoints=etcd-1:2379", "get", "/"); !strings.Contains(fmt.Sprint(out, err), "user name is empty") {
		r.t.Errorf("etcd needs no login: %s, %v", out, err)
	}
}

// query runs a statement until it succeeds.
func (r *recipe) query(statement string) (out string) {
	r.t.Helper()
	rig.Eventually(r.t, timeout, statement, func(ctx context.Context) (_ bool, _ string) {
		var err error
		out, err = r.client.query(ctx, statement)
		return err == nil, fmt.Sprint(out, err)
	}, r)
	return out
}

func (r *recipe) storedRows() []string {
	return strings.Fields(r.query("SELECT n FROM orders ORDER BY n"))
}

// checkRows waits for further writes, and checks that the database has all acknowledged rows.
func (r *recipe) checkRows(after string) {
	r.t.Helper()
	before := len(r.client.rows())
	rig.Eventually(r.t, timeout, "writes after "+after, func(context.Context) (bool, string) { return len(r.client.rows()) > before+3, "" }, r)
	acknowledged := r.client.rows()
	stored := r.storedRows()
	for _, row := range acknowledged {
		if !slices.Contains(stored, row) {
			r.t.Fatalf("after %s, row %s is lost", after, row)
		}
	}
	r.t.Logf("%s: %d acknowledged rows, and at most %s without writes", after, len(acknowledged), r.client.takePause())
}

// pushLogLevels pushes a change that replaces the members of both services.
func (r *recipe) pushLogLevels(etcd, patroni string) {
	r.shell().Run(fmt.Sprintf(`sed -i 's/ETCD_LOG_LEVEL: .*/ETCD_LOG_LEVEL: %s/; s/PATRONI_LOG_LEVEL: .*/PATRONI_LOG_LEVEL: %s/' %s && `+
		`git commit -qS -am "Change the log levels" && git push -q`, etcd, patroni, stage.Path("pg")))
}

// members returns the nodes of the running members of db and etcd, by container ID.
func (r *recipe) members() map[string]string {
	all := map[string]string{}
	for _, m := range r.Running() {
		for _, c := range m.Containers() {
			if service := c.Labels["sh.jaco.service"]; c.State == "running" && (service == "db" || service == "etcd") {
				all[c.ID] = m.Name()
			}
		}
	}
	return all
}

func (r *recipe) powerOffPrimary() {
	for _, m := range r.Running() {
		for _, c := range m.Containers() {
			if c.State != "running" || c.Labels["sh.jaco.service"] != "db" {
				continue
			}
			out := rig.Must[string](r.t)(m.Node.Engine.Exec(r.t.Context(), c.ID, "psql", "-h", "/tmp", "-Atc", "SELECT pg_is_in_recovery()"))
			if strings.TrimSpace(out) == "f" {
				r.lost = m
			}
		}
	}
	for _, c := range r.Containers() {
		if c.Labels["sh.jaco.service"] == "client" && c.Node != r.lost.Name() {
			r.client.use(r.Named(c.Node).Node, c.ID)
		}
	}
	r.checkRows("a change of the client's node")
	r.Check(r.lost.Node.PowerOff(r.t.Context()))
}

// pushWhileDown checks that an update stops no second member.
func (r *recipe) pushWhileDown() {
	before := r.members()
	r.pushLogLevels("info", "INFO")
	r.Eventually(timeout, "the update to wait", func(st *status.Status) (bool, string) {
		waits := func(service string) bool {
			s := stage.FindService(st, "pg", service)
			return s != nil && strings.Contains(s.Reason, "The update waits")
		}
		return waits("db") && waits("etcd"), stage.Summary(st)
	})
	r.t.Log("\n" + r.shell().Run("jaco status pg"))
	if after := r.members(); len(after) != 4 || !maps.Equal(after, before) {
		r.t.Errorf("the members have changed from %v to %v", before, after)
	}
}

func (r *recipe) replaceMachine() {
	r.rename = r.lost.Name()
	before := r.members()
	next, leader := r.AddDaemon(), r.Leader()
	next.Jaco(stage.JoinArgs(leader.Server(), leader.Token())...)
	rig.Eventually(r.t, timeout, "status to print the trailers", func(context.Context) (bool, string) {
		out := r.shell().Run("jaco status pg")
		return strings.Contains(out, "Give-Up: "+r.rename+"/jaco_pg_data") && strings.Contains(out, "Give-Up: "+r.rename+"/jaco_pg_etcd"), out
	}, r)
	r.t.Log("\n" + r.shell().Run("jaco status pg"))
	if after := r.members(); !maps.Equal(after, before) {
		r.t.Errorf("before the new member has data, the others have changed from %v to %v", before, after)
	}
	r.follow("Replace a member", "n1", r.rename)
	if members := r.members(); len(members) != 6 {
		r.t.Errorf("the members are %v", members)
	}
}

// restore undoes an accidental deletion.
func (r *recipe) restore() {
	saved := r.storedRows()
	r.shell().Run("jaco audit review pg --backup --sign --yes")
	r.query("DELETE FROM orders WHERE n % 2 = 0")
	r.query("CREATE TABLE IF NOT EXISTS refunds (n int REFERENCES orders)")
	r.follow("Restore")
	if restored := r.storedRows(); !slices.Equal(restored, saved) {
		r.t.Errorf("the restore has %d rows, want %d", len(restored), len(saved))
	}
	out, code := r.shell().Try("jaco audit review pg/admin --exec 'sh /usr/local/bin/restore' --sign --yes")
	if code == 0 {
		r.t.Errorf("the backup was copied a second time:\n%s", out)
	}
}

func (r *recipe) switchOver() {
	const address = "SELECT inet_server_addr()"
	before := r.query(address)
	node, db := r.RunningContainer("pg", "db")
	command := strings.Fields(find(r.t, page, `docker exec "\$db" (.*)`))
	out := rig.Must[string](r.t)(node.Engine.Exec(r.t.Context(), db, command...))
	r.t.Log("\n" + out)
	rig.Eventually(r.t, timeout, "a new primary with two standbys", func(ctx context.Context) (bool, string) {
		after, err := r.client.query(ctx, address+" FROM pg_stat_replication HAVING count(*) = 2")
		return err == nil && after != "" && after != before, fmt.Sprint(out, after, err)
	}, r)
}

// upgrade copies the database to a new cluster. The machine has only one version of PostgreSQL, so both use it.
func (r *recipe) upgrade() {
	r.query("INSERT INTO orders VALUES (0) ON CONFLICT DO NOTHING") // no earlier backup has this row
	saved := r.storedRows()
	r.shell().Run(find(r.t, page, "`(jaco audit review pg --backup.*?)`") + " --yes")
	r.copyExample("pg17", "x-jaco-backup:", find(r.t, page, "`(x-jaco-restore: .*?)`")+"\n    x-jaco-backup:")
	r.follow("Deploy", "/pg/", "/pg17/", " pg ", " pg17 ")
	r.shell().Run(find(r.t, page, "`(jaco audit review pg17/admin.*?)`") + " --yes")
	r.client.use(r.RunningContainer("pg17", "client"))
	if copied := r.storedRows(); !slices.Equal(copied, saved) {
		r.t.Errorf("the new cluster has %d rows, want %d", len(copied), len(saved))
	}
}
