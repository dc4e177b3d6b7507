package backups

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const onlyDatabase = `services:
  db:
    image: postgres:1
    pull_policy: never
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 5s}
    deploy: {update_config: {monitor: 1s}}
volumes:
  data: {}
`

// fullDiskNight is a single server whose database has a client.
type fullDiskNight struct {
	*stage.Cluster
	disk   *rig.EngineDisk
	chat   *stage.Chat
	client *client
	shell  *stage.Shell
}

// TestDatabaseOnAFullDisk fills the disk of a server. The printed commands must end the outage, and replace a log that
// the disk has damaged. No acknowledged row may be lost.
func TestDatabaseOnAFullDisk(t *testing.T) {
	stage.Full(t)
	if err := rig.LoopMissing(); err != nil {
		t.Skip("on purpose: ", err)
	}
	n := &fullDiskNight{}
	n.Cluster = stage.NewCluster(t, stage.ClusterConfig{
		Nodes:     1,
		Transport: stage.HTTP,
		Images:    []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:1"))},
		Daemon: func(node *rig.Node, _ *rig.DaemonConfig) {
			n.disk = rig.Must[*rig.EngineDisk](t)(node.Engine.MoveToLoopDisk(t.Context(), 1<<30, 0))
		},
	})
	n.chat = n.NewChat(t)
	n.shell = n.NewShell(t, n.Any(), n.Alice, n.Repo)
	n.Deploy(map[string]string{"cluster.yaml": notifying(n.chat), stage.Path("shop"): onlyDatabase})
	n.client = startClient(t, n.Rig.Nodes)
	n.awaitWrites(t)

	n.fillAndFreeDisk(t)
	n.awaitWrites(t)
	checkAllRows(t, n.client)

	for _, keepsLogging := range []bool{false, true} {
		n.damageLog(t, keepsLogging)
		n.replaceDamagedLog(t)
		n.awaitWrites(t)
		checkAllRows(t, n.client)
	}
}

// awaitWrites waits until the database is healthy, and acknowledges a new row.
func (n *fullDiskNight) awaitWrites(t *testing.T) {
	t.Helper()
	now := time.Now()
	n.Eventually(settleTime, "the database to accept rows", func(st *status.Status) (bool, string) {
		writes, why := n.client.writes(now)
		return writes && stage.Whole(stage.Deployment(st, "shop")), why + "\n" + stage.Summary(st)
	})
}

// fillAndFreeDisk fills the disk until the database fails. It then truncates the file that the alarm's command finds.
func (n *fullDiskNight) fillAndFreeDisk(t *testing.T) {
	n.Check(n.disk.Fill(0))
	n.exhaustWAL(t)
	const advice = "(?s:.*?)First free some disk space on node n1\\.(?s:.*?)on that node, run:\\s+`*([^`\n]+)"
	command := awaitMessage(t, n.Cluster, n.chat, "deployment shop .* is degraded"+advice)[1]
	n.awaitStatus(t, regexp.MustCompile(advice))

	// The server's three directories are one disk here.
	listing := n.shell.Run(strings.Replace(command, " / /var/lib/docker /var/lib/jaco ", " "+n.disk.Dir()+" ", 1))
	t.Log("\n" + listing)
	n.shell.Run("truncate -s 0 " + largestFile(t, listing))
	awaitMessage(t, n.Cluster, n.chat, "the disks of node n1 have free space again")
}

// awaitStatus waits until the output of "jaco status shop" matches a regular expression.
func (n *fullDiskNight) awaitStatus(t *testing.T, wanted *regexp.Regexp) {
	var out string
	rig.Eventually(t, settleTime, "the status to match "+wanted.String(), func(context.Context) (bool, string) {
		out = n.shell.Run("jaco status shop")
		return wanted.MatchString(out), out
	}, n)
	t.Log("\n" + out)
}

// exhaustWAL makes PostgreSQL use up its spare WAL files, as a busy database would. The server then exits.
func (n *fullDiskNight) exhaustWAL(t *testing.T) {
	rig.Eventually(t, settleTime, "the database to fail", func(ctx context.Context) (bool, string) {
		conn, err := n.client.connect(ctx)
		if err != nil {
			return true, ""
		}
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, "SELECT pg_logical_emit_message(true, 'load', repeat('x', 1000000))")
		t.Logf("a large write: %v", err)
		return false, "it still accepts connections"
	}, n)
}

// largestFile returns the last regular file in the sorted output of du.
func largestFile(t *testing.T, listing string) (largest string) {
	t.Helper()
	for line := range strings.Lines(listing) {
		_, path, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			largest = path
		}
	}
	if largest == "" {
		t.Fatalf("the command lists no file:\n%s", listing)
	}
	return largest
}

// damageLog appends a part of a record to the database's log, as Docker does if the disk fills up within a record. If
// the database keeps logging, Docker no longer reports an error, but ends the log at that record.
func (n *fullDiskNight) damageLog(t *testing.T, keepsLogging bool) {
	_, id := n.RunningContainer("shop", "db")
	n.shell.Run(`printf '{"log":"no spa' >>$(docker inspect --format '{{.LogPath}}' ` + id + ")")
	if !keepsLogging {
		return
	}
	rig.Eventually(t, settleTime, "a line after the damage", func(context.Context) (bool, string) {
		n.SQL("shop", "DO $$ BEGIN RAISE LOG 'after the damage'; END $$")
		out := n.shell.Run("jaco status logs shop/db --tail 1")
		return strings.Contains(out, "after the damage"), out
	}, n)
}

// replaceDamagedLog runs the command that "jaco status logs" prints for a damaged log.
func (n *fullDiskNight) replaceDamagedLog(t *testing.T) {
	replica := stage.FindService(n.Any().Status(), "shop", "db").Replicas[0].ID
	out := n.shell.Run("jaco status logs shop/db")
	remedy := regexp.MustCompile(`log file may be damaged.*with a new log, run: (.*)`).FindStringSubmatch(out)
	if remedy == nil {
		t.Fatalf("jaco status logs prints no remedy for the damaged log:\n%s", out)
	}
	t.Log(remedy[0])

	restarted := time.Now()
	n.shell.Run(remedy[1] + " --yes")
	if out := n.shell.Run("jaco status logs shop/db"); strings.Contains(out, "cannot read") {
		t.Errorf("after the restart, jaco status logs still reports an error:\n%s", out)
	}
	if out := n.shell.Run("jaco status logs shop/db --replica " + replica); !strings.Contains(out, "starting PostgreSQL") {
		t.Errorf("the restart has lost the readable lines of the damaged log:\n%s", out)
	}
	out = n.shell.Run("jaco status logs shop/db --since " + restarted.Format(time.RFC3339Nano))
	if !strings.Contains(out, "ready to accept connections") {
		t.Errorf("jaco status logs lacks the lines of the new replica:\n%s", out)
	}
}
