package verifier

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/signing"
)

// ReasonClockRight marks a journal entry that retracts an earlier refusal with ReasonClock. The
// node writes it after its own clock has turned out to be wrong. The value is stored in the
// journal, so it must never change.
const ReasonClockRight signing.Reason = "clock-right"

// untimely is a claim that was refused because of its timestamp.
type untimely struct {
	claim uint64
	at    time.Time // time of the refusal, by this node's wall clock
	// uptime is the time of the refusal by the monotonic clock. It is nil if an earlier process
	// refused the claim.
	uptime *time.Duration
}

// reconsiderInterval is how often this node checks whether its clock has been corrected, while any
// claims are refused because of their timestamp.
const reconsiderInterval = 10 * time.Second

// minClockJump is how far the clock must have jumped forward for Misdated to count it as corrected.
// Well-synchronized clocks differ by less.
const minClockJump = time.Minute

// Misdated reports whether the last accepted claim should be proposed again with a new timestamp.
// Two conditions must hold:
//   - This node's clock has been changed since it accepted the claim.
//   - Another node has not accepted the claim. If all nodes accepted it, the claim's time was
//     right, and this node's clock is wrong now.
//
// The callback returns the other nodes' heartbeats. It is called only if the clock has changed. A
// change is assumed if an earlier process accepted the claim.
func (v *Verifier) Misdated(others func() map[string]liveness.LastHeartbeat) bool {
	record, now := v.Record(), v.config.Now()
	v.mu.Lock()
	accepted := v.acceptedAt
	v.mu.Unlock()
	// If an earlier process accepted the claim, the elapsed time is unknown, so assume that the
	// clock has changed.
	behind := accepted == nil || record.Time.Before(now.Add(*accepted-v.config.Uptime()-minClockJump))
	if !behind && !record.Time.After(now.Add(cluster.ClockTolerance)) {
		return false
	}
	for _, other := range others() {
		elsewhere := other.Claim >= record.Accepted.Number && other.Commit != record.Position.Commit
		if elsewhere || other.Claim == record.Claim && other.RefusedForTime() {
			return true
		}
	}
	return false
}

// loadUntimely reads from the journal which claims an earlier process refused because of their
// timestamps. The result is sorted by claim number.
func loadUntimely(record *Record, journal []JournalEntry) []untimely {
	found := map[uint64]untimely{}
	for _, e := range journal {
		switch {
		case e.Claim <= record.Accepted.Number || e.Claim > record.Claim:
		case e.Reason == ReasonClock:
			found[e.Claim] = untimely{claim: e.Claim, at: e.Time}
		default: // the claim was verified again later
			delete(found, e.Claim)
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b untimely) int { return cmp.Compare(a.claim, b.claim) })
}

// reconsider retries the claims that were refused because of their timestamps, once this node's
// clock has been corrected. The node cannot wait for the next claim, which may be days away. The
// oldest claim is verified first, so that this node learns every revision that the other nodes
// know. A rollback may return to any of those revisions.
func (v *Verifier) reconsider(snapshot *claimLog) error {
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
		if err := v.retractClockRefusal(claim); err != nil {
			return err
		}
		if err := v.verifyClaimAt(snapshot, last, claim, claim.Time); err != nil {
			return err
		}
		if claim.Number == last.Claim {
			continue
		}
		// An older claim was verified again. Restore the fields that mark the later claims as
		// processed and refused.
		now := v.Record()
		now.Claim, now.Judged, now.Refusal = last.Claim, last.Judged, last.Refusal
		if err := v.save(now, nil); err != nil {
			return err
		}
	}
}

// retractClockRefusal writes the journal entry that retracts a claim's timestamp refusal.
func (v *Verifier) retractClockRefusal(claim cluster.Claim) error {
	return v.reportEntry(JournalEntry{
		Claim: claim.Number, Commit: claim.Commit, Reason: ReasonClockRight,
		Detail: "this node's clock was wrong and has been corrected, so it withdraws its refusal",
	})
}

// wasTimely reports whether a claim's timestamp was correct when the claim arrived, judged by this
// node's current clock.
//
// After a restart the arrival time is unknown, and only two cases can be detected:
//   - The claim was dated in the future, and that time has now come.
//   - The refusal is dated in the future, because the clock was ahead.
//
// In both cases the node then treats the claim as if it had been offline when the claim arrived.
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
