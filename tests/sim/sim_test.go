package sim

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/jaco-sh/jaco/cluster"
)

// number returns an integer environment variable, or otherwise if it is not set.
func number(t *testing.T, name string, otherwise int) int {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// TestSimulation injects random faults into a cluster with a route, a scheduled job, backups, and a
// volume that commits move between nodes.
func TestSimulation(t *testing.T) {
	all := extras{compose: tick, volume: backedUp, cluster: somewhere, routed: true}
	small := newFleet(t, all)
	all.moves = true
	f := newFleet(t, all)
	f.small = small
	playSeeds(t, f, 0, 20, machines, func(p *player) { p.play(10) })
}

// shortRetention makes the leader retire evidence after every claim. The commits stay, because run
// tags point to early commits.
var shortRetention = cluster.Retention{Claims: 1, Bytes: 1 << 20, Commits: cluster.RecentCommits}

// playSeeds plays one history per seed, and a third of them with -short. JACO_SIM_SEEDS sets their
// number, and JACO_SIM_SEED the first seed. stream gives each test its own random numbers.
func playSeeds(t *testing.T, f *fleet, stream uint64, seeds int, size func(*rand.Rand) int, play func(*player)) {
	t.Helper()
	debug.SetGCPercent(400) // each world is small and short-lived
	if testing.Short() {
		seeds = max(2, seeds/3)
	}
	first, seeds := number(t, "JACO_SIM_SEED", 1), number(t, "JACO_SIM_SEEDS", seeds)
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				dice := rand.New(rand.NewPCG(uint64(seed), stream))
				count, f := size(dice), f
				if count < fewMachines && f.small != nil {
					f = f.small
				}
				w := newWorld(t, f, count)
				defer w.end()
				w.retention = shortRetention
				if err := w.form(); err != nil {
					t.Fatalf("%v\n%s", err, w.log.tail(40))
				}
				play(&player{world: w, dice: dice, moves: f.steps[len(f.steps)-1].home != "", runs: ticks{}, stored: map[string]int{}})
				if problem := w.failed(); problem != "" {
					t.Errorf("seed %d: %s\n%s\nreplay with JACO_SIM_SEED=%d; add JACO_SIM_LOG=1 to print the nodes' logs",
						seed, problem, strings.Join(w.story, "\n"), seed)
				} else if testing.Verbose() {
					t.Log(strings.Join(w.story, "\n"))
				}
				if os.Getenv("JACO_SIM_LOG") != "" {
					t.Log(w.log.tail(5000))
				}
			})
		})
	}
}

// fewMachines is the smallest cluster that has all nodes that the fleet's files name.
const fewMachines = 3

// machines returns a random cluster size: usually three, rarely more than five.
func machines(dice *rand.Rand) int {
	switch n := dice.IntN(100); {
	case n < 15:
		return 1
	case n < 25:
		return 2
	case n < 85:
		return 3
	case n < 98:
		return 4 + dice.IntN(2)
	default:
		return 6 + dice.IntN(5)
	}
}
