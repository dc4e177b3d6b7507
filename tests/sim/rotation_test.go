package sim

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// TestKeyRotation rotates the CA and the cluster secret with every commit, while nodes crash, lose
// power, fill their disks and are cut off. Once the faults end, every rotation must finish.
func TestKeyRotation(t *testing.T) {
	seeds := 8
	if testing.Short() {
		seeds = 2
	}
	f := newFleet(t, extras{compose: tick, volume: backedUp, cluster: somewhere, rotates: true})
	playSeeds(t, f, 7, seeds, machines, func(p *player) { p.play(10) })
}

// unrotated describes how a node's keys differ from the generation that the last commit requests.
func (p *player) unrotated(m *machine, status *cluster.Status) string {
	want, keys := p.fleet.steps[p.at].keys, status.Keys
	if want != 0 && (keys.CA.Generation != want || keys.Secret.Generation != want || keys.CA.Rotating || keys.Secret.Rotating) {
		return fmt.Sprintf("%s has the keys %+v, want generation %d", m.name, keys, want)
	}
	return ""
}
