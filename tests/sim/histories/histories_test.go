package histories

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// maxFailures is the number of failing histories after which a run ends.
const maxFailures = 10

// TestHistories runs random histories and checks the invariants in the package comment.
func TestHistories(t *testing.T) {
	first, count := 1, 300
	if testing.Short() {
		count = 100
	}
	if text := os.Getenv("JACO_HISTORIES"); text != "" {
		count = number(t, text)
	}
	if text := os.Getenv("JACO_HISTORY"); text != "" {
		first = number(t, text)
	}
	last := first + count - 1
	debug.SetGCPercent(400) // garbage collection would otherwise take half of the time
	var next, failures atomic.Int64
	next.Store(int64(first))
	for range min(runtime.GOMAXPROCS(0), last-first+1) {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			for i := int(next.Add(1)) - 1; i <= last && failures.Load() < maxFailures; i = int(next.Add(1)) - 1 {
				seed := fmt.Sprint(i)
				steps := draw(rand.New(rand.NewPCG(uint64(i), 1))) //nolint:gosec // the sequence must be repeatable
				problem, log := run(t, seed, steps)
				if problem != "" {
					failures.Add(1)
					report(t, seed, steps, problem)
				}
				if first == last {
					t.Log("\n" + log)
				}
			}
		})
	}
}

func number(t *testing.T, text string) int {
	t.Helper()
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// report shrinks a failing history and prints the result.
func report(t *testing.T, seed string, steps []step, problem string) {
	t.Helper()
	kind, _, _ := strings.Cut(problem, ":")
	fails := func(steps []step) bool {
		for range 3 { // retry, because events at the same instant have no fixed order
			if found, _ := run(t, seed, steps); strings.HasPrefix(found, kind) {
				return true
			}
		}
		return false
	}
	for at := len(steps) - 1; at >= 0; at-- {
		shorter := append(append([]step{}, steps[:at]...), steps[at+1:]...)
		if fails(shorter) {
			steps = shorter
		}
	}
	log := ""
	for range 20 {
		found, lines := run(t, seed, steps)
		if log = lines; strings.HasPrefix(found, kind) {
			break
		}
	}
	text := ""
	for _, s := range steps {
		text += "  " + s.String() + "\n"
	}
	t.Errorf("history %s: %s\nshortened to:\n%s%s", seed, problem, text, log)
}

// run runs a history and returns the first violation, if any, and the log.
func run(t *testing.T, seed string, steps []step) (problem, log string) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := newWorld(ctx, seed)
		w.play(steps)
		cancel()
		w.running.Wait()
		problem, log = w.problem, strings.Join(w.log, "\n")
	})
	return problem, log
}

func newWorld(ctx context.Context, seed string) *world {
	w := &world{seed: seed, began: time.Now(), ctx: ctx, nodes: map[*machine]*node{}, calls: map[*machine]int{}, head: firstTree()}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range 3 {
		m := &machine{w: w, name: fmt.Sprintf("node-%c", 'a'+i), containers: map[string]*container{}, volumes: map[string]*volume{}}
		w.machines = append(w.machines, m)
		w.nodes[m] = &node{machine: m, powered: true, online: true, joins: true}
	}
	w.form(w.machines[0])
	return w
}

// pass advances virtual time and calls tick every second.
func (w *world) pass(d time.Duration) {
	for ; d >= time.Second; d -= time.Second {
		<-time.After(time.Second)
		w.tick()
	}
	<-time.After(d)
}

// play runs the steps, ends all faults and waits for the cluster to settle.
func (w *world) play(steps []step) {
	all := changes()
	w.pass(5 * time.Second)
	for _, s := range steps {
		w.mu.Lock()
		w.checkPartialStatus()
		all[s.change].do(w, s.dice)
		failed := w.problem != ""
		w.mu.Unlock()
		if failed {
			return
		}
		w.pass(s.wait)
	}
	w.mu.Lock()
	w.say("world", "all faults end")
	w.trouble = time.Time{}
	for _, m := range w.machines {
		w.recover(w.nodes[m])
	}
	delayed := time.Until(w.delayedUntil)
	w.mu.Unlock()
	w.pass(delayed) // until then, the cluster's state may be behind the engines
	w.rest()
	w.checkReceipts()
	w.mu.Lock()
	w.clearUp()
	w.mu.Unlock()
	w.rest()
}

// rest waits until every service is healthy or has a useful reason.
func (w *world) rest() {
	trouble := ""
	for range 60 {
		w.pass(5 * time.Second)
		if trouble = w.restless(); trouble == "" {
			return
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fail("no rest: %s", trouble)
}
