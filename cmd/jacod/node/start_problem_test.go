package node

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig/fakeedge"
)

// TestReadyzReportsStartProblemWithoutLeader breaks a node's engine while no leader can record it.
func TestReadyzReportsStartProblemWithoutLeader(t *testing.T) {
	one := newTestNode(t)
	one.start(t)
	_, err := one.initWith(t, "")
	check(t, err)
	one.waitLeader(t)
	two := newTestNode(t)
	two.config.Name = "n2"
	fakeedge.Start(t, two.config.Edge.Socket) // a node without an edge is ready only for its first seconds
	two.start(t)
	join := &rpc.JoinClusterRequest{Server: one.config.Listen, Token: one.issueJoinToken(t, time.Hour)}
	_, err = two.client.JoinCluster(t.Context(), join)
	check(t, err)
	m := two.daemon.member.Load()
	readyzAfter := func(engine agent.NodeStatus) (int, string) {
		check(t, reporter{member: m}.NodeState(t.Context(), engine))
		return two.get(t, "/readyz")
	}
	two.eventually(t, "the agent's first report", func() bool { return m.heartbeats.engineStatus.Load() != nil })
	two.eventually(t, "the node to be ready", func() bool {
		code, _ := readyzAfter(agent.NodeStatus{Ready: true})
		return code == http.StatusOK
	})
	one.stop(t)

	code, body := readyzAfter(agent.NodeStatus{Reason: "Docker Engine is unreachable"})
	if record, _ := m.state.Read().Node("n2"); record.State != cluster.NodeReady {
		t.Fatalf("the node is recorded as %s, want Ready", record.State)
	}
	if code != http.StatusServiceUnavailable || !strings.Contains(body, "NotReady: Docker Engine is unreachable") {
		t.Errorf("/readyz returned %d %s", code, body)
	}
	two.stop(t)
}
