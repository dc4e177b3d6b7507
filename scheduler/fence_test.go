package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestSwitchWaitsForFence selects other data while the node with the live copy is unreachable. The
// new replica must not start while the old one may still be running.
func TestSwitchWaitsForFence(t *testing.T) {
	for _, name := range []string{"x-jaco-home", "x-jaco-restore"} {
		t.Run(name, func(t *testing.T) {
			m, first := newLossSim(t)
			m.lose(first, 2*time.Minute)
			m.settle(100)
			m.node(first, cluster.NodeReady)
			m.silences = nil
			m.settled(t)
			m.promise()
			holder := strings.TrimPrefix(m.places()[0], "shop/db.1@")

			m.node(holder, cluster.NodeDown)
			down := m.now
			if name == "x-jaco-home" {
				m.options("shop", desired.Volume{Name: "data", Home: first})
			} else {
				m.accept("shop", svc("db", "v2", 1, volume("data")))
				m.options("shop", desired.Volume{Name: "data", Engine: "jaco_shop_data.latest", Restore: &desired.VolumeRestore{}})
			}
			waited := false
			for range 100 {
				m.round()
				waited = waited || strings.Contains(m.reasonOf("shop/db"), "may still be running on node "+holder)
				if places := m.places(); slices.ContainsFunc(places, func(at string) bool { return at != "shop/db.1@"+holder }) {
					if m.now.Before(down.Add(desired.FenceAfter)) || !waited {
						t.Errorf("replicas at %v after %s; status reported the wait: %t", places, m.now.Sub(down), waited)
					}
					return
				}
			}
			t.Errorf("no replacement started: %s", m.reasonOf("shop/db"))
		})
	}
}
