package verifier

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// ReasonClockRight marks the journal's entry on a claim that was refused for its time, when
// the clock of this node turns out to have been wrong. The text is in the journal: never
// rename it.
const ReasonClockRight signing.Reason = "clock-right"

// untimely is a claim that was refused for its time.
type untimely struct {
	claim uint64
	at    time.Time // of the refusal, by this node's clock
	// uptime is that of the refusal by a clock that nobody sets; nil after a restart.
	uptime *time.Duration
}

// reconsiderAfter is how often this node looks whether its clock was set while claims stand
// refused for their time.
const reconsiderAfter = 10 * time.Second

// setSince is by how much a clock must have been wrong for a claim to be made again. The
// clocks of machines that are well looked after differ by less.
const setSince = time.Minute

// Misdated reports whether another node does not follow the last accepted claim, and this
// node's clock was set since: the same claim, made again, bears another time. Where all follow
// it, the clock is what is wrong now. The others are asked for where it matters.
func (v *Verifier) Misdated(others func() map[string]cluster.NodeSoft) bool {
	record, now := v.Record(), v.config.Now()
	v.mu.Lock()
	accepted := v.accepted
	v.mu.Unlock()
	// What an earlier process accepted came at a moment that nobody knows: it counts as set.
	behind := accepted == nil || record.Time.Before(now.Add(*accepted-v.config.Uptime()-setSince))
	if !behind && !record.Time.After(now.Add(cluster.ClockTolerance)) {
		return false
	}
	for _, other := range others() {
		elsewhere := other.Claim >= record.Accepted.Number && other.Commit != record.Position.Commit
		if elsewhere || other.Claim == record.Claim && strings.HasPrefix(other.Refusal, string(ReasonClock)+":") {
			return true
		}
	}
	return false
}

// recallUntimely finds the refusals again that an earlier process made, in the order of claims.
func recallUntimely(record *Record, journal []JournalEntry) []untimely {
	found := map[uint64]untimely{}
	for _, e := range journal {
		switch {
		case e.Claim <= record.Accepted.Number || e.Claim > record.Claim:
		case e.Reason == ReasonClock:
			found[e.Claim] = untimely{claim: e.Claim, at: e.Time}
		default: // it was judged again
			delete(found, e.Claim)
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b untimely) int { return cmp.Compare(a.claim, b.claim) })
}

// reconsider judges again what was refused for its time since the last accepted claim, once
// this node's clock was set: the next claim may be days away. The oldest comes first, so that
// this node knows every revision that the others do: a rollback may go to any of them.
func (v *Verifier) reconsider(snapshot *cluster.Snapshot) error {
	for {
		last := v.Record()
		v.untimely = slices.DeleteFunc(v.untimely, func(u untimely) bool { return u.claim <= last.Accepted.Number })
		i := slices.IndexFunc(v.untimely, func(u untimely) bool {
			claim, found := snapshot.Claim(u.claim)
			return found && v.wasTimely(&last, claim, u)
		})
		if i < 0 {
			return nil
		}
		claim, _ := snapshot.Claim(v.untimely[i].claim)
		v.untimely = slices.Delete(v.untimely, i, i+1)
		if err := v.noteClockRight(claim); err != nil {
			return err
		}
		if err := v.judgeAt(snapshot, last, claim, claim.Time); err != nil {
			return err
		}
		if claim.Number == last.Claim {
			continue
		}
		// What came behind it stays judged, and refused.
		now := v.Record()
		now.Claim, now.Judged, now.Refusal = last.Claim, last.Judged, last.Refusal
		if err := v.save(now, nil); err != nil {
			return err
		}
	}
}

// noteClockRight takes back that a claim was refused for its time.
func (v *Verifier) noteClockRight(claim cluster.Claim) error {
	return v.note(JournalEntry{Claim: claim.Number, Commit: claim.Commit, Reason: ReasonClockRight, Detail: "the clock of this node was wrong, and is right now"})
}

// wasTimely reports whether the claim's time was right when it came, by the clock as it is
// now. After a restart that shows in two ways: the claim's time was to come, and has; or the
// refusal itself is still to come, as the clock was ahead. Then nobody knows when the claim
// came, and it is taken as by a node that was away.
func (v *Verifier) wasTimely(record *Record, claim cluster.Claim, u untimely) bool {
	now := v.config.Now()
	if claim.Time.After(now.Add(cluster.ClockTolerance)) || claim.Time.Before(record.Time) && !record.Time.After(now.Add(cluster.ClockTolerance)) {
		return false
	}
	if claim.Time.After(u.at.Add(cluster.ClockTolerance)) {
		return true
	}
	if u.uptime == nil {
		return u.at.After(now.Add(cluster.ClockTolerance))
	}
	came := now.Add(*u.uptime - v.config.Uptime())
	return !claim.Time.Before(came.Add(-cluster.ClockTolerance))
}
