package status

import (
	"fmt"
	"testing"
)

func TestDrainText(t *testing.T) {
	d := &Drain{Moving: 1, Stays: []StayingReplica{{Replica: "shop/db.1", Reason: "its volume is here"}}}
	if got, want := d.Text(), "being drained: waiting for 1 replica to move or finish"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	for i := range 5 {
		d.Stays = append(d.Stays, StayingReplica{Replica: fmt.Sprintf("shop/web.%d", i+1), Reason: "no room"})
	}
	d.Moving, d.Done = 0, true
	if got, want := d.Summary(), "drained and can be stopped or rebooted; replicas that cannot move are still running on it: "+
		"shop/db.1, shop/web.1, shop/web.2, shop/web.3 and 2 more"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestNodeReasonNamesStayingReplicas(t *testing.T) {
	drain := &Drain{Done: true}
	for i := range 5 {
		drain.Stays = append(drain.Stays, StayingReplica{Replica: fmt.Sprintf("shop/db.%d", i+1), Reason: "no room"})
	}
	st := Build(Input{Snapshot: mixedCluster(t).State.Read(), Soft: Soft{Node: "n2"}, Drains: map[string]*Drain{"n1": drain}})
	const short = "drained and can be stopped or rebooted"
	const full = short + "; shop/db.1 cannot move: no room; shop/db.2 cannot move: no room; shop/db.3 cannot move: no room; " +
		"shop/db.4 cannot move: no room; and 1 more (see `jaco status nodes -o json`)"
	if n := &st.Nodes[0]; n.Reason != full || n.ShortReason() != short || len(n.Drain.Stays) != 5 {
		t.Errorf("got the reason %q, the short reason %q and the drain %+v", n.Reason, n.ShortReason(), n.Drain)
	}
}
