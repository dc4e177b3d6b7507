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
