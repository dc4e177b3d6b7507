package verifier

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/signing"
)

// TestClockSetRight checks that a claim that was refused because of the node's wrong clock is
// verified again once the clock is corrected, without a new claim. The node must also retract its
// refusal.
func TestClockSetRight(t *testing.T) {
	for _, test := range []struct {
		name      string
		ahead     time.Duration // offset of the node's clock
		restarted bool
		later     time.Duration // time until the clock is corrected
		taken     bool
	}{
		{"behind", -time.Hour, false, time.Minute, true},
		{"behind, for long", -time.Hour, false, 3 * time.Hour, true},
		{"behind, and restarted", -time.Hour, true, time.Minute, true},
		{"ahead", time.Hour, false, time.Minute, true},
		{"ahead, for long", time.Hour, false, 3 * time.Hour, true},
		{"ahead, and restarted", time.Hour, true, time.Minute, true},
		// Nothing is left to show that the clock was wrong when the claim arrived.
		{"ahead, and restarted after long", time.Hour, true, 3 * time.Hour, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			leader, node, _ := chain(t, "web:1")
			right := node.now
			node.now = right.Add(test.ahead)
			node.FollowSince(leader.index, node.now)
			if node.accepts(leader, "web:2", right) {
				t.Fatal("the claim was taken by a wrong clock")
			}
			node.verifyAll()
			if node.image("shop") != "web:1" {
				t.Error("the claim was taken though the clock is as wrong as before")
			}
			node.uptime += test.later
			node.now = right.Add(test.later)
			if test.restarted {
				node.reopen()
			}
			node.catchUp(leader)
			if taken := node.image("shop") == "web:2"; taken != test.taken {
				t.Fatalf("taken: %t; refusal %+v", taken, node.Record().Refusal)
			}
			said := node.events[len(node.events)-1].Message
			if test.taken != strings.Contains(said, "was made when it says") || test.taken != (node.LastRefused() == nil) {
				t.Errorf("said last: %q; last refusal %+v", said, node.LastRefused())
			}
		})
	}
}

// TestClockSetRightMissesNoRevision checks that the node also accepts intermediate revisions,
// because the cluster may roll back to them.
func TestClockSetRightMissesNoRevision(t *testing.T) {
	leader, node, _ := chain(t, "web:1")
	right := node.now
	node.now = right.Add(-time.Hour)
	if node.accepts(leader, "web:2", right) || node.accepts(leader, "web:3", right) {
		t.Fatal("a claim was taken by a wrong clock")
	}
	node.now = right
	node.catchUp(leader)
	newest := node.View().Deployments["shop"]
	if node.image("shop") != "web:3" || newest.Previous.Claim != newest.Claim-1 || node.LastRefused() != nil {
		t.Errorf("it runs %s of claim %d, after claim %d; last refusal %+v", node.image("shop"), newest.Claim, newest.Previous.Claim, node.LastRefused())
	}
}

// TestCrashBetweenJournalAndRecord covers a node that stopped after it journaled a clock refusal,
// but before it saved its record. It must retract the refusal when it verifies the claim with a
// correct clock.
func TestCrashBetweenJournalAndRecord(t *testing.T) {
	leader, node, _ := chain(t, "web:1")
	right := node.now
	node.now = right.Add(-time.Hour)
	if node.accepts(leader, "web:2", right) {
		t.Fatal("the claim was taken by a wrong clock")
	}
	kept, err := os.ReadFile(filepath.Join(node.dir, storeFile))
	if err != nil {
		t.Fatal(err)
	}
	if node.accepts(leader, "web:3", right) {
		t.Fatal("the claim was taken by a wrong clock")
	}
	if err := os.WriteFile(filepath.Join(node.dir, storeFile), kept, 0o600); err != nil {
		t.Fatal(err)
	}
	node.now = right
	node.reopen()
	// The log is replayed from an earlier state, which contains only the first of the two claims.
	if err := node.retractClockRefusal(cluster.Claim{Number: 2}); err != nil {
		t.Fatal(err)
	}
	node.catchUp(leader)
	if node.image("shop") != "web:3" || node.LastRefused() != nil {
		t.Errorf("it runs %s, and its last refusal is %+v", node.image("shop"), node.LastRefused())
	}
	if timing := node.events[len(node.events)-1].Timing; timing.Claim != 3 || !timing.Timely {
		t.Errorf("the last event has the timing %+v", timing)
	}
	if said := node.events[len(node.events)-1].Message; !strings.HasPrefix(said, "claim 3 was made when it says") {
		t.Errorf("said last: %q", said)
	}
}

// TestBackDatedStaysRefused checks that a backdated claim stays refused as time passes, and after a
// restart.
func TestBackDatedStaysRefused(t *testing.T) {
	for name, restarted := range map[string]bool{"running on": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			leader, node, _ := chain(t, "web:1")
			node.now = node.now.Add(time.Hour)
			node.FollowSince(leader.index, node.now)
			if node.accepts(leader, "web:2", node.now.Add(-10*time.Minute)) {
				t.Fatal("a claim was taken that was dated back")
			}
			if restarted {
				node.reopen()
			}
			for range 5 {
				node.uptime += time.Minute
				node.now = node.now.Add(time.Minute)
				node.catchUp(leader)
			}
			if node.image("shop") != "web:1" {
				t.Error("it was taken later")
			}
		})
	}
}

// TestClockSetRightBeforeAForgery makes a node refuse valid claims and a forged claim because of
// their time. Once its clock is corrected, it must accept the valid claims and refuse the forged
// claim permanently.
func TestClockSetRightBeforeAForgery(t *testing.T) {
	for name, restarted := range map[string]bool{"runs on": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			leader, node, _ := chain(t, "web:1")
			right := node.now
			node.now = right.Add(-time.Hour)
			node.FollowSince(leader.index, node.now)
			if node.accepts(leader, "web:2", right) || node.accepts(leader, "web:3", right) {
				t.Fatal("a claim was taken by a wrong clock")
			}
			forged := leader.deploy(leader.mallory, "shop", "evil:1")
			leader.applyClaimAt(node, forged, right)
			node.catchUp(leader)
			node.uptime += time.Minute
			node.now = right.Add(time.Minute)
			if restarted {
				node.reopen()
			}
			node.catchUp(leader)
			record := node.Record()
			if node.image("shop") != "web:3" || record.Refusal == nil || record.Refusal.Commit != forged || record.Claim != 4 {
				t.Fatalf("runs %s; claim %d, refusal %+v", node.image("shop"), record.Claim, record.Refusal)
			}
			said := len(node.events)
			node.verifyAll()
			if len(node.untimely) > 0 || len(node.events) != said {
				t.Errorf("%v is still looked at, and said %v", node.untimely, node.events[said:])
			}
			if err := leader.repo.Reset(t.Context(), "HEAD~1"); err != nil { // drop the forged commit from the branch
				t.Fatal(err)
			}
			if !node.accepts(leader, "web:4", node.now) {
				t.Error("the next claim was not taken")
			}
		})
	}
}

// TestMisdated checks that a leader repeats a claim that another node refused because of its time,
// but only after the leader's own clock has been changed.
func TestMisdated(t *testing.T) {
	leader, _, _ := chain(t, "web:1")
	claim, refused := leader.Record().Claim, string(ReasonClock)+": its time is wrong"
	began, dated := leader.uptime, leader.Record().Time
	for name, test := range map[string]struct {
		set    time.Duration // change of the leader's clock
		passed time.Duration // time since the claim
		claim  uint64
		said   string
		want   bool
		commit signing.Hash // commit that the other node has accepted; zero means the leader's
	}{
		"was ahead":                     {-time.Hour, time.Second, claim, refused, true, signing.Hash{}},
		"was behind":                    {time.Hour, time.Second, claim, refused, true, signing.Hash{}},
		"as wrong as before":            {0, time.Second, claim, refused, false, signing.Hash{}},
		"as wrong as before, hours ago": {0, 9 * time.Hour, claim, refused, false, signing.Hash{}},
		"set, and all follow":           {-time.Hour, time.Second, claim, "", false, signing.Hash{}},
		"refused for other reasons":     {-time.Hour, time.Second, claim, "unsigned: no signature", false, signing.Hash{}},
		"a forged one came after it":    {time.Hour, time.Second, claim + 1, "unsigned: no signature", true, signing.Hash{1}},
		"and the clock is as it was":    {0, time.Second, claim + 1, "unsigned: no signature", false, signing.Hash{1}},
		"it has yet to judge it":        {time.Hour, time.Second, claim - 1, "", false, signing.Hash{1}},
		"an earlier one was":            {-time.Hour, time.Second, claim - 1, refused, false, signing.Hash{}},
	} {
		leader.now, leader.uptime = dated.Add(test.set+test.passed), began+test.passed
		if test.commit.IsZero() {
			test.commit = leader.Record().Position.Commit
		}
		heartbeat := liveness.Heartbeat{Claim: test.claim, Commit: test.commit}
		if reason, detail, isRefused := strings.Cut(test.said, ": "); isRefused {
			heartbeat.SetRefusal(&signing.Refusal{Reason: signing.Reason(reason), Detail: detail})
		}
		others := map[string]liveness.LastHeartbeat{"n2": {Heartbeat: heartbeat}}
		if got := leader.Misdated(func() map[string]liveness.LastHeartbeat { return others }); got != test.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
