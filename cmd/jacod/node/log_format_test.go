package node

import (
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// TestOlderMembers checks that the newest format waits for every member that will read the log.
func TestOlderMembers(t *testing.T) {
	members := []cluster.Node{
		{Name: "leader", Version: "2"}, {Name: "new", Version: "2"}, {Name: "old", Version: "1"}, {Name: "down", Version: "2", State: cluster.NodeDown},
		{Name: "replaced", Version: "1"}, {Name: "trial", Version: "2"},
	}
	heard := func(version string, format uint32) liveness.LastHeartbeat {
		return liveness.LastHeartbeat{Heartbeat: liveness.Heartbeat{Version: version, Format: format}}
	}
	soft := map[string]liveness.LastHeartbeat{
		"new": heard("2", cluster.FormatNewest), "old": heard("1", 0), "replaced": heard("2", cluster.FormatNewest),
	}
	trial := heard("2", cluster.FormatNewest)
	trial.Upgrade = &liveness.UpgradeStatus{Version: "2", Trial: true} // may roll back to an older version
	soft["trial"] = trial
	if diff := cmp.Diff([]string{"old", "down", "replaced", "trial"}, olderMembers(members, soft, "leader")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestOlderNodeIsNotAdmitted checks that a node is refused if it would halt on the log's format.
func TestOlderNodeIsNotAdmitted(t *testing.T) {
	r := newGuardRig(t)
	leader := &term{member: r.member, assessing: make(chan struct{}, 1)}
	r.member.config.Version = "2"
	r.apply(guardGenesis())
	older := &rpc.JoinRequest{Name: "n2", Version: "1", Format: cluster.FormatNewest - 1}
	if err := leader.checkJoinFormat(older); !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "install jacod 2") {
		t.Errorf("want a refusal, got %v", err)
	}
	check(t, leader.checkJoinFormat(&rpc.JoinRequest{Name: "n2", Format: cluster.FormatNewest}))
}

// TestDataOfANewerJacod checks that jacod exits early on a data directory that it cannot read, and
// names the required version.
func TestDataOfANewerJacod(t *testing.T) {
	n := newTestNode(t)
	check(t, os.MkdirAll(n.config.DataDir, 0o711))
	check(t, os.WriteFile(filepath.Join(n.config.DataDir, datadir.FormatFile), []byte(`{"format":99,"jacod":"7.1"}`), 0o600))
	d := New(n.config, slog.New(slog.NewTextHandler(n.log, nil)), n.clock, ThisMachine())
	err := d.Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "install jacod 7.1 or newer") {
		t.Errorf("want a refusal to start, got %v", err)
	}
	if _, err := os.Lstat(n.config.Socket); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("jacod opened its socket: %v", err)
	}
}

// appendToLog appends encoded entries to the raft log of a stopped node, as another release would have.
func appendToLog(t *testing.T, dataDir string, entries ...[]byte) {
	t.Helper()
	log, err := raftboltdb.NewBoltStore(filepath.Join(dataDir, datadir.RaftDirectory, "raft.db"))
	check(t, err)
	last, err := log.LastIndex()
	check(t, err)
	var before raft.Log
	check(t, log.GetLog(last, &before))
	var logs []*raft.Log
	for i, data := range entries {
		logs = append(logs, &raft.Log{Index: last + 1 + uint64(i), Term: before.Term, Type: raft.LogCommand, Data: data})
	}
	check(t, errors.Join(log.StoreLogs(logs), log.Close()))
}

// addNewerEntry appends an entry with an unknown field to the raft log.
func addNewerEntry(t *testing.T, dataDir string) {
	t.Helper()
	data := protowire.AppendTag(encoded(t, &cluster.RecordEvents{}), 1000, protowire.VarintType)
	appendToLog(t, dataDir, protowire.AppendVarint(data, 1))
}

// TestLogOfANewerJacod checks that a cluster's only voter takes no action if it cannot read a log
// entry. It keeps running, and reports that it needs an upgrade.
func TestLogOfANewerJacod(t *testing.T) {
	n := newTestNode(t)
	n.config.Name, n.config.DataDir = "node-1", filepath.Join(unpackData(t), "data")
	addNewerEntry(t, n.config.DataDir)
	n.start(t)
	var said string
	n.eventually(t, "the reason in its status", func() bool {
		status, err := n.client.Status(t.Context())
		if err != nil {
			return false
		}
		said = strings.Join(status.Cluster.Warnings, "\n")
		return strings.Contains(said, "upgrade jacod on this node")
	})
	if !strings.Contains(said, "none are started or stopped") {
		t.Errorf("warnings: %s", said)
	}
	if code, body := n.get(t, "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, "upgrade jacod") {
		t.Errorf("/readyz returned %d %s", code, body)
	}
	n.stop(t)
}
