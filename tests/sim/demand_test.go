package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/status"
)

// requests is the number of run request tags in a fleet.
const requests = 4

// simStart is the virtual time at which every simulation starts. The tags are dated explicitly,
// because git would use the real time, which is decades later.
var simStart = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// requestDate is the date of the request tags. A new leader refuses a tag that is dated less than
// cluster.ClockTolerance after the cluster's creation.
var requestDate = simStart.Add(cluster.ClockTolerance + 20*time.Second)

// noteRefusals remembers the requests that were refused for their date, by the clock of the node that polls the
// repository. A tag may be pushed long before its date, and appears expired while a clock is days ahead. The warning
// ends when a later request is accepted.
func (p *player) noteRefusals(st *status.Status) {
	causes := []error{claimcheck.ErrTagTooEarly}
	isDaysAhead := func(m *machine) bool { return time.Duration(m.skew.Load()) > cluster.RunRequestAge }
	if slices.ContainsFunc(p.machines, isDaysAhead) {
		causes = append(causes, claimcheck.ErrTagTooOld)
	}
	warnings := strings.Join(st.Cluster.Warnings, "\n")
	for i := range requests {
		for _, cause := range causes {
			if strings.Contains(warnings, requestName(i)+" was refused: "+cause.Error()) {
				p.refusedForDate[i] = true
			}
		}
	}
}

func requestName(i int) string { return fmt.Sprintf("run/shop/tick/%d", i) }

// ask creates the tag of run request i, or deletes it if there is false.
func (w *world) ask(i int, there bool) {
	path := filepath.Join(w.repo, "refs", "tags", filepath.FromSlash(requestName(i)))
	if !there {
		w.say("git: the tag %s is deleted", requestName(i))
		if err := os.Remove(path); err != nil {
			w.t.Fatal(err)
		}
		return
	}
	w.say("git: the tag %s is created", requestName(i))
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		w.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(w.fleet.requests[i]+"\n"), 0o644); err != nil {
		w.t.Fatal(err)
	}
}

// askAndKill pushes a request tag and kills the leader within a few seconds, twice with the same
// tag. The job must run exactly once.
func (p *player) askAndKill(i int) {
	for range 2 {
		p.ask(i, true)
		<-time.After(time.Duration(p.dice.IntN(10_000)) * time.Millisecond)
		p.killLeader()
		p.pass(time.Duration(10+p.dice.IntN(20)) * time.Second)
		p.repair()
		p.pass(30 * time.Second)
		p.ask(i, false)
		p.pass(time.Duration(p.dice.IntN(20)) * time.Second)
	}
	p.wantAsked(i, i+1)
}

// wantAsked checks that the requests in the range [first, end) have run. Duplicate runs are
// detected continuously by ticks.look.
func (p *player) wantAsked(first, end int) {
	asked := func() bool {
		done := map[string]bool{}
		for _, r := range p.runs {
			// The exit codes after a power failure and after an orderly shutdown. The run counts as
			// failed and is not repeated.
			const killed, terminated, lostAtBoot = 137, 143, 255
			interrupted := r.Phase == cluster.Failed && r.ExitCode != nil && slices.Contains([]int{killed, terminated, lostAtBoot}, *r.ExitCode)
			if r.Request != nil && (r.Phase == cluster.Complete || interrupted) {
				done[r.Request.Tag] = true
			}
		}
		for i := first; i < end; i++ {
			if !done[requestName(i)] && !p.refusedForDate[i] {
				return false
			}
		}
		return true
	}
	if !p.await(asked) {
		p.fail("a run requested by one of the tags %s to %s is missing: %+v", requestName(first), requestName(end-1), p.runs)
	}
}
