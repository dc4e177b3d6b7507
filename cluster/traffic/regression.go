package traffic

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

const (
	// watchPeriod is how long after its first request a release is compared with the time before it.
	watchPeriod = 15 * time.Minute
	// regressionRound is the least duration of a round of that comparison.
	regressionRound = 10 * time.Second
	// minRegressionErrors is needed because the z-test overrates a few errors, and is repeated after each round.
	minRegressionErrors = 6
	// A regression is cleared after a round without excess errors that lasts recoveryRound and has recoveryRequests.
	recoveryRound    = time.Minute
	recoveryRequests = 30
	// The baseline is halved every baselineHalfLife, as long as it keeps minBaseline requests.
	baselineHalfLife = 15 * time.Minute
	minBaseline      = 100
)

// Regression describes a service whose errors have risen since a release.
type Regression struct {
	// Release is the first revision with the errors, and Previous is the revision that served before it.
	Release  signing.Hash `json:"release"`
	Previous signing.Hash `json:"previous"`
	// Since holds the totals since the newest release. Before is the baseline, in which older requests weigh less.
	Since  Counts `json:"since"`
	Before Counts `json:"before"`
	// NothingServed is set if the release has served no request, although it has not had many errors.
	NothingServed bool `json:"nothing_served,omitempty"`
}

// releaseWatch compares the responses after each release with the responses before it. It receives only the responses
// of a deployment that has converged.
type releaseWatch struct {
	revision signing.Hash // the revision that the last sample belongs to
	baseline Counts
	halvedAt time.Time

	suspect     *Regression // the release that is being watched, or nil
	confirmed   bool        // suspect is a regression
	until       time.Time   // when an unconfirmed suspect is cleared
	ordinary    Counts      // suspect.Since without outages, which must not enter the baseline
	round       Counts
	roundStart  time.Time
	lastErrorAt time.Time
	worseRounds int
	wasWorse    bool // the result of the last round

	releasedAt time.Time
	// settled is suspect.Since without its first round, which may have responses of the previous release.
	settled Counts
	// servesNothing is set while the suspect has served no request, for at least Window. Only errors are compared otherwise,
	// because the shares of long polls and scanners change during the day.
	servesNothing bool
}

// regression returns the regression of the given converged revision, or nil.
func (w *releaseWatch) regression(converged signing.Hash) *Regression {
	switch {
	case converged != w.revision:
	case w.confirmed:
		return new(*w.suspect)
	case w.servesNothing:
		return &Regression{Release: w.suspect.Release, Previous: w.suspect.Previous, Since: w.settled, Before: w.suspect.Before, NothingServed: true}
	}
	return nil
}

// add adds the responses of a converged revision.
func (w *releaseWatch) add(revision signing.Hash, c Counts, now time.Time) {
	if revision != w.revision {
		w.beginRelease(revision, now)
	}
	if w.suspect == nil {
		w.addToBaseline(c, now)
		return
	}
	w.suspect.Since.Add(c)
	w.round.Add(c)
	if c.Errors > 0 {
		w.lastErrorAt = now
	}
	if !c.isOutage() {
		w.ordinary.Add(c)
	}
	if now.Sub(w.releasedAt) >= regressionRound {
		w.settled.Add(c)
	}
	hasEvidence := now.Sub(w.releasedAt) >= Window && w.settled.Requests >= minUnservedRequests
	w.servesNothing = hasEvidence && byService.isClearlyWorse(w.settled, w.baseline)
	elapsed, isWorse := now.Sub(w.roundStart), byErrors.isWorse(w.round, w.baseline)
	switch {
	case w.confirmed && (elapsed < recoveryRound || w.round.Requests < recoveryRequests), elapsed < regressionRound:
		return
	case w.confirmed && !isWorse && w.servesNothing: // the errors have turned into another fault
		w.confirmed = false
	case w.confirmed && !isWorse:
		w.forgetRelease()
	case !w.confirmed && !w.servesNothing && now.After(w.until):
		w.addToBaseline(w.ordinary, now)
		w.forgetRelease()
	case isWorse:
		w.worseRounds++
		isOngoing := now.Sub(w.lastErrorAt) < regressionRound // on a quiet site, a round can end long after its errors
		isLasting := isOngoing && w.worseRounds >= minWorseRounds && w.suspect.Since.Errors >= minRegressionErrors
		w.confirmed = w.confirmed || isLasting && byErrors.isClearlyWorse(w.suspect.Since, w.baseline)
	}
	w.round, w.roundStart, w.wasWorse = Counts{}, now, isWorse
}

// beginRelease starts to watch a new revision. If the previous release still had excess errors, it keeps the blame, because
// the new revision probably has the same fault.
func (w *releaseWatch) beginRelease(revision signing.Hash, now time.Time) {
	next := &Regression{Release: revision, Previous: w.revision}
	switch last := w.suspect; {
	case last == nil:
	case w.servesNothing && !w.confirmed:
		next.Release, next.Previous = last.Release, last.Previous
	case w.confirmed || byErrors.isClearlyWorse(last.Since, w.baseline):
		isUndecided := w.round.Requests < recoveryRequests
		if w.wasWorse && isUndecided || byErrors.isWorse(w.round, w.baseline) {
			next.Release, next.Previous = last.Release, last.Previous
		}
	default:
		w.addToBaseline(w.ordinary, now)
	}
	w.forgetRelease()
	if w.revision = revision; w.baseline.Requests > 0 {
		next.Before = w.baseline
		w.suspect, w.until, w.round, w.roundStart = next, now.Add(watchPeriod), Counts{}, now
		w.releasedAt = now
	}
}

func (w *releaseWatch) forgetRelease() {
	w.suspect, w.confirmed, w.worseRounds, w.wasWorse = nil, false, 0, false
	w.ordinary = Counts{}
	w.settled = Counts{}
	w.servesNothing = false
}

// skipUnchanged continues the current watch under a new revision, which may be nil, if that revision runs the same. Such a
// revision is no release: for example, it reverts a commit that was already rolled back.
func (w *releaseWatch) skipUnchanged(a *verified.Accepted) {
	if a == nil || a.Revision == w.revision {
		return
	}
	if before := a.Find(w.revision); before != nil && verified.RunsTheSame(before.Desired, a.Desired) {
		w.revision = a.Revision
	}
}

// excuse moves on to a revision without watching it.
func (w *releaseWatch) excuse(revision signing.Hash) {
	if revision != w.revision {
		w.revision = revision
		w.forgetRelease()
	}
}

func (w *releaseWatch) addToBaseline(c Counts, now time.Time) {
	if now.Sub(w.halvedAt) >= baselineHalfLife {
		if w.halvedAt = now; w.baseline.Requests >= 2*minBaseline {
			w.baseline = w.baseline.halved()
		}
	}
	w.baseline.Add(c)
}

// isRecovering reports whether a replica of a deployment is on a failed node, or is restarting, as after a reboot. Errors of
// that time are no evidence against a release. The result stays true until the last of those errors has arrived.
func isRecovering(state State, deployment string, now time.Time) bool {
	return slices.ContainsFunc(state.ReplicasOf(deployment), func(r cluster.Replica) bool {
		if r.Phase.Final() || r.Stop {
			return false
		}
		if node, known := state.Node(r.Node); known && node.State != cluster.NodeReady {
			return true
		}
		isStarting := r.HealthyAt.IsZero() || now.Sub(r.HealthyAt) < 2*SampleInterval
		return isStarting && r.Restarts.Count > 0
	})
}
