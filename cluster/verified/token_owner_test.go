package verified

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

func TestUnrecordedRevocations(t *testing.T) {
	r := clustertest.Initialized(t)
	read := cluster.Token{ID: "0000000000000001", Kind: cluster.TokenRead, Hash: [32]byte{1}, ExpiresAt: r.Now.Add(time.Hour), Name: "ci", Owner: "alice", Node: "node-2"}
	join := read
	join.ID, join.Kind, join.Name, join.Checkpoint = "0000000000000002", cluster.TokenJoin, "new-node", []byte("checkpoint")
	r.Must(&cluster.PutToken{Token: read})
	r.Must(&cluster.PutToken{Token: join})
	r.Must(&cluster.RemoveNode{Name: "node-2"})
	r.Must(&cluster.UpdateNode{Node: clustertest.Node("node-2")}) // another machine with the same name

	commands := UnrecordedRevocations(r.State.Read(), &View{}, r.Now)
	if len(commands) != 1 || commands[0].ID != join.ID || !strings.Contains(commands[0].Reason, "node-2") {
		t.Fatalf("unrecorded revocations: %+v, want only the join token", commands)
	}
	r.Must(commands[0])
	if again := UnrecordedRevocations(r.State.Read(), &View{}, r.Now); len(again) > 0 {
		t.Errorf("the revocation would be recorded twice: %+v", again)
	}
}
