package cluster

import (
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// crashLoopCrashes is the number of consecutive crashes that make a crash loop.
	crashLoopCrashes = 3
	// A crash loop ends when a replica has stayed up for recoveryIntervals times the mean interval
	// between the crashes, but at least for minRecoveryDelay and at most for maxRecoveryDelay.
	recoveryIntervals = 4
	minRecoveryDelay  = time.Minute
	maxRecoveryDelay  = 10 * time.Minute
)

// AttemptResetDelay is how long a replica must have been healthy for its slot's attempt count to be reset.
const AttemptResetDelay = 10 * time.Minute

// RestartBackoff returns the delay before a restart that follows the given number of attempts. It doubles from a
// second up to a minute.
func RestartBackoff(attempts int) time.Duration {
	return wait.Backoff{Min: time.Second, Max: time.Minute}.Delay(attempts)
}

// EventReplicaCrashed reports that a container exited although it should have kept running or
// succeeded.
const EventReplicaCrashed EventType = "replica-crashed"

// Restarts summarizes the earlier replicas in a slot that ran the same spec and exited on their own,
// stayed unhealthy or were lost with their node.
type Restarts struct {
	Count int
	Since time.Time // when the first of those replicas ended
	// Reason and ExitCode describe how the last of those replicas ended.
	Reason   string
	ExitCode int
	OOMKills int // how many of those replicas ran out of memory
	Streak   CrashStreak
}

// CrashStreak describes the crashes in a slot since a replica last stayed up for RecoveryDelay.
type CrashStreak struct {
	Crashes     int
	First, Last time.Time // when the first and the last crash were recorded
}

// IsLoop reports whether the streak is long enough to be a crash loop.
func (s CrashStreak) IsLoop() bool { return s.Crashes >= crashLoopCrashes }

// Interval returns the mean time between the crashes, or 0 before the second crash.
func (s CrashStreak) Interval() time.Duration {
	if s.Crashes < 2 {
		return 0
	}
	return max(s.Last.Sub(s.First), 0) / time.Duration(s.Crashes-1)
}

// RecoveryDelay returns how long a replica must stay up to end the streak. The longest delay applies
// until the streak is a loop, so that slow loops are detected too.
func (s CrashStreak) RecoveryDelay() time.Duration {
	if !s.IsLoop() {
		return maxRecoveryDelay
	}
	return min(max(recoveryIntervals*s.Interval(), minRecoveryDelay), maxRecoveryDelay)
}

// Crashed reports whether the replica's container ran and then exited on its own, with any exit
// code. A manual stop or a shutdown of the node is not a crash. The caller must rule out that the
// replica has Completed.
func (r *Replica) Crashed() bool {
	return r.Phase == Failed && !r.Stop && !r.Drift && r.Code() != ReplicaShutdown && (!r.StartedAt.IsZero() || r.ExitCode != 0)
}

// StoppedAsUnhealthy reports whether the replica was stopped after it had stayed unhealthy.
func (r *Replica) StoppedAsUnhealthy() bool { return r.Stop && r.ReasonCode == ReplicaStaysUnhealthy }

// RestartsAfter returns the restart history for the replacement of a replica that has ended.
func RestartsAfter(ended *Replica) Restarts {
	r := ended.Restarts
	if r.Count == 0 {
		r.Since = ended.FinishedAt
	}
	r.Count++
	r.Reason, r.ExitCode = ended.Reason, ended.ExitCode
	if ended.Code() == ReplicaOutOfMemory {
		r.OOMKills++
	}
	if !ended.HealthyAt.IsZero() && ended.FinishedAt.Sub(ended.HealthyAt) >= r.Streak.RecoveryDelay() {
		r.Streak = CrashStreak{}
	}
	if ended.Crashed() {
		if r.Streak.Crashes == 0 {
			r.Streak.First = ended.FinishedAt
		}
		r.Streak.Crashes++
		r.Streak.Last = ended.FinishedAt
	}
	return r
}

// CrashLoop reports whether the slot of r, its newest replica, is in a crash loop at the given time.
// The returned history includes r if r has ended.
func (r *Replica) CrashLoop(now time.Time) (history Restarts, looping bool) {
	history = r.Restarts
	switch {
	case r.Stop:
		return history, false
	case r.Phase.Final():
		history = RestartsAfter(r)
	case !r.HealthyAt.IsZero() && now.Sub(r.HealthyAt) >= history.Streak.RecoveryDelay():
		return history, false
	}
	return history, history.Streak.IsLoop()
}
