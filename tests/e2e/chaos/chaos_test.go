package chaos

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

//rig:program store ./tests/e2e/chaos/store

func TestMain(m *testing.M) { rig.Main(m, "chaos") }

const defaultTime = 20 * time.Minute

// shortFaults are the rounds of the short form. It leaves full disks and lost daemons to suite faults.
const shortFaults = "power-cut-all,clone,hung-disk,one-way-partition+flipped-bit,failing-requests"

// namedFaults returns the rounds to run once each, or "" to draw rounds from the seed.
func namedFaults(short bool) string {
	names := os.Getenv("JACO_CHAOS_FAULTS")
	if names == "" && short && os.Getenv("JACO_CHAOS_TIME") == "" {
		return shortFaults
	}
	return names
}

// TestChaos runs rounds of faults against one cluster. It stops early only if the cluster does not
// recover, because the next round needs a healthy cluster.
func TestChaos(t *testing.T) {
	seed, limit := readSeed(t), readTime(t)
	rounds := drawRounds(seed)
	if names := namedFaults(testing.Short()); names != "" {
		rounds, limit = slices.Values(rig.Must[[]round](t)(parseRounds(names))), 0
	}
	t.Logf("JACO_CHAOS_SEED=%d", seed)
	c := startCluster(t, seed)
	start, before := time.Now(), c.measureUsage()
	number, remaining := 0, slices.Clone(faults)
	for r := range rounds {
		if limit > 0 && number > 0 && time.Since(start) >= limit {
			break
		}
		number++
		recovered := false
		t.Run(fmt.Sprintf("%d-%s", number, r), func(t *testing.T) {
			defer func() { recovered = recovered || t.Skipped() }()
			c.reportTo(t)
			// Each round has its own generator, so its choices do not depend on the earlier elections.
			c.runRound(r, rand.New(rand.NewPCG(seed, uint64(number))))
			recovered = true
		})
		if !recovered {
			t.Fatalf("the cluster did not recover from %s", r)
		}
		remaining = slices.DeleteFunc(remaining, func(f *fault) bool { return slices.Contains(r, f) })
		if r[0].restartsAll || r[0].restartsLeader {
			before = c.measureUsage()
		}
	}
	c.reportUsage(before, c.measureUsage())
	served, failed := c.observer.Requests()
	t.Logf("%d rounds and %d commits in %s; %d requests served, %d failed; faults that did not run: %v",
		number, c.release, time.Since(start).Round(time.Second), served, failed, namesOf(remaining))
}

func readSeed(t *testing.T) uint64 {
	if text := os.Getenv("JACO_CHAOS_SEED"); text != "" {
		return rig.Must[uint64](t)(strconv.ParseUint(text, 10, 64))
	}
	if testing.Short() {
		return 1 // so that the result of CI is repeatable
	}
	return uint64(rand.Uint32())
}

func readTime(t *testing.T) time.Duration {
	text := os.Getenv("JACO_CHAOS_TIME")
	if text == "" {
		return defaultTime
	}
	limit, err := time.ParseDuration(text)
	if err != nil || limit <= 0 {
		t.Fatalf("JACO_CHAOS_TIME is %q, want a positive duration such as 20m", text)
	}
	return limit
}
