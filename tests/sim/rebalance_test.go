package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

const rebalanceMachines = 3

// spread returns the number of web replicas on each machine, such as "2 2 2".
func (w *world) spread() string {
	text := ""
	for _, m := range w.machines {
		n := 0
		for _, c := range m.engine.running() {
			if c.service == "shop/web" {
				n++
			}
		}
		text += fmt.Sprintf(" %d", n)
	}
	return text[1:]
}

// TestRebalance powers a machine off until its replicas have moved. After it returns, it must get
// its share back, and web must keep all its replicas during that rebalancing.
func TestRebalance(t *testing.T) {
	f := newFleet(t, extras{})
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, f, rebalanceMachines)
		defer w.end()
		if err := w.form(); err != nil {
			t.Fatalf("%v\n%s", err, w.log.tail(40))
		}
		await := func(want string, within time.Duration, least int) {
			t.Helper()
			for end := time.Now().Add(within); w.spread() != want; <-time.After(time.Second) {
				var on [rebalanceMachines]int
				if _, err := fmt.Sscan(w.spread(), &on[0], &on[1], &on[2]); err != nil || on[0]+on[1]+on[2] < least || time.Now().After(end) {
					t.Fatalf("spread of web = %s, want %s (%v)\n%s", w.spread(), want, err, w.log.tail(40))
				}
			}
		}
		w.move(f.rebalances)
		await("2 2 2", time.Minute, 0)
		last := w.machines[2]
		last.engine.power(false)
		last.crash()
		await("3 3 0", 2*time.Minute, 0)
		last.engine.power(true)
		last.start()
		await("2 2 2", 10*time.Minute, 6)
	})
}
