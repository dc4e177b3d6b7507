package traffic

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// The causes of an outage, which are the codes of its cluster.ServingFault.
const (
	CodeFailing    cluster.ReasonCode = "failing-requests"
	CodeNoEndpoint cluster.ReasonCode = "no-endpoint"
	codeNotFound   cluster.ReasonCode = "only-not-found"
	codeBadReplica cluster.ReasonCode = "bad-replica"
)

const (
	// A route without a ready replica is an outage after noReplicaDelay, and during a planned replacement after
	// replacementDelay. For those times, the ingress holds the requests of a stop-first update.
	noReplicaDelay   = 30 * time.Second
	replacementDelay = 2 * time.Minute
	// quietTimeout is how long an outage lasts after its last failed request.
	quietTimeout = 4 * time.Minute
	// relapsePeriod is how soon after a repair new failures must begin to count as a continuation of the outage.
	relapsePeriod = 30 * time.Second
	// fullPercent is the share of failures from which one served request is evidence of a recovery.
	fullPercent = 80
)

// Outage describes a service whose clients are not served. FailedPercent is the highest share of failures so far.
type Outage struct {
	cluster.ServingFault
	// Began is equal to Since, or earlier if the outage continues one that a rollout has failed to repair.
	Began time.Time `json:"began"`
	// ServedAt is when the last requests before Began arrived. It is equal to Began if that is unknown.
	ServedAt time.Time `json:"served_at"`
	// Hangs is set if most of the failed requests got no response.
	Hangs bool `json:"hangs,omitempty"`
}

// OutageOf returns the outage that a fault records.
func OutageOf(f cluster.ServingFault) *Outage {
	return &Outage{ServingFault: f, Began: f.Since, ServedAt: f.Since}
}

// IsPartial reports whether most requests have been served throughout the outage.
func (o *Outage) IsPartial() bool { return o.FailedPercent <= 50 }

func (o *Outage) failedShare() float64 { return float64(o.FailedPercent) / 100 }

// MissingReplica describes a service whose routes have lost their last ready replica.
type MissingReplica struct {
	Reason string
	// IsPlanned is set while the scheduler replaces the replica on purpose, as in an update.
	IsPlanned bool
}

// outageWatch decides whether one service has an outage.
type outageWatch struct {
	history  history
	replicas replicaWindows
	notFound *notFoundWatch // nil once the release has served a request

	missing      *MissingReplica // nil while a replica is ready
	missingSince time.Time

	outage   *Outage   // nil while clients are served
	failedAt time.Time // when the last failed request arrived, or another cause was last seen
	servedAt time.Time // when the last served request arrived
	// interrupted is the last outage that ended without requests that showed the recovery, at interruptedAt.
	interrupted   *Outage
	interruptedAt time.Time
	// lastFailure is set after an outage has ended for lack of requests, until a request is served.
	lastFailure time.Time
}

// add adds a sample.
func (w *outageWatch) add(c Counts, f Failures, now time.Time) {
	w.history.add(c, f, now)
	if c.failed() > 0 {
		w.failedAt = now
	}
	if c.served() > 0 {
		w.servedAt = now
		w.lastFailure = time.Time{}
	}
	if w.notFound != nil && !w.notFound.add(c, now) {
		w.notFound = nil
	}
}

// update begins, continues or ends the outage. It takes the service's last rollout, and its bad replicas.
func (w *outageWatch) update(rollout *cluster.Rollout, bad []BadReplica, now time.Time) {
	if w.outage != nil && w.isRepaired(rollout, bad) {
		w.interrupted = w.outage
		w.interruptedAt = now
		if rollout.StartedAt.After(w.outage.Since) && w.history.wasServedBefore(rollout.StartedAt) {
			w.interrupted = nil // something else had repaired the service, so later failures are the rollout's own
		}
		w.end()
	}
	if w.notFound != nil && w.notFound.isConfirmed && now.Sub(w.notFound.last) >= quietTimeout {
		w.notFound = nil
		w.failedAt = now.Add(-quietTimeout)
	}
	code, v := w.cause(bad, now)
	switch {
	case v != nil:
		w.prolong(code, v)
	case w.outage == nil:
	case w.history.hasRecovered(w.recoverySpan(), w.outage.failedShare(), now),
		w.history.hasStopped(w.outage.failedShare(), now):
		w.end()
	case now.Sub(w.failedAt) >= quietTimeout:
		if !w.servedAt.After(w.failedAt) {
			w.lastFailure = w.failedAt
		}
		w.end()
	}
}

// cause returns the most specific cause of an outage that holds now, with its evidence. The verdict is nil if none
// holds.
func (w *outageWatch) cause(bad []BadReplica, now time.Time) (cluster.ReasonCode, *verdict) {
	allFail := func(since time.Time) *verdict {
		return &verdict{since: since, servedAt: since, counts: Counts{Unavailable: 1}}
	}
	most := w.history.mostFail(now)
	switch {
	case w.missing != nil && (most != nil || w.isMissingTooLong(now)):
		return CodeNoEndpoint, allFail(w.missingSince)
	case most != nil:
		return CodeFailing, most
	case w.notFound != nil && w.notFound.isConfirmed:
		return codeNotFound, allFail(w.notFound.first)
	}
	if risen := w.history.haveRisen(now); risen != nil {
		return CodeFailing, risen
	}
	if w.outage == nil && w.interrupted != nil && now.Sub(w.interruptedAt) < 2*relapsePeriod {
		if relapse := w.history.continues(w.interrupted.failedShare()); relapse != nil {
			return CodeFailing, relapse
		}
	}
	if len(bad) > 0 {
		return codeBadReplica, &verdict{since: now, servedAt: now, counts: sum(w.history.recent(now))}
	}
	return "", nil
}

func (w *outageWatch) isMissingTooLong(now time.Time) bool {
	delay := noReplicaDelay
	if w.missing.IsPlanned {
		delay = replacementDelay
	}
	isKnown := w.outage != nil // the replacement of a failing replica must not interrupt the outage
	return isKnown || now.Sub(w.missingSince) >= delay
}

// isRepaired reports whether the cause of the outage is gone, so that no request has to show the recovery.
func (w *outageWatch) isRepaired(rollout *cluster.Rollout, bad []BadReplica) bool {
	switch w.outage.Code {
	case CodeNoEndpoint:
		return w.missing == nil
	case codeBadReplica:
		return len(bad) == 0
	case codeNotFound:
		return w.notFound == nil || !w.notFound.isConfirmed
	default:
		return rollout.State == cluster.RolloutDone && rollout.StartedAt.After(w.outage.Since)
	}
}

func (w *outageWatch) prolong(code cluster.ReasonCode, v *verdict) {
	if w.outage == nil {
		w.outage = &Outage{ServingFault: cluster.ServingFault{Since: v.since}, Began: v.since, ServedAt: v.servedAt}
		if w.interrupted != nil && v.since.Sub(w.interruptedAt) < relapsePeriod {
			w.outage.Began = w.interrupted.Began
			w.outage.ServedAt = w.interrupted.ServedAt
		}
	}
	w.outage.Code = code
	w.outage.FailedPercent = max(w.outage.FailedPercent, v.counts.failedPercent())
	w.history.isUnusual = true
	w.lastFailure = time.Time{}
}

func (w *outageWatch) recoverySpan() span {
	if w.outage.FailedPercent >= fullPercent {
		return fullRecoverySpan
	}
	return partialRecoverySpan
}

func (w *outageWatch) end() {
	w.outage = nil
	w.history.restart()
}

// inherit continues an outage that an earlier leader has recorded.
func (w *outageWatch) inherit(f cluster.ServingFault, now time.Time) {
	w.outage = OutageOf(f)
	w.failedAt = now
	w.history.isUnusual = true
	switch f.Code {
	case CodeNoEndpoint:
		w.missing = &MissingReplica{Reason: f.Reason}
		w.missingSince = f.Since
	case codeNotFound:
		w.notFound = &notFoundWatch{first: f.Since, last: now, isConfirmed: true}
	default: // this leader does not know the bad replica, so the requests must show the recovery
		w.outage.Code = CodeFailing
	}
}

// describe returns the reason of the outage. It never contains a path.
func (w *outageWatch) describe(service string, bad []BadReplica) string {
	buckets := w.history.since(w.outage.Since)
	reason := w.outage.Reason // an inherited outage may have no requests yet
	switch c := sum(buckets); {
	case w.outage.Code == CodeNoEndpoint:
		return w.missing.Reason
	case w.outage.Code == codeNotFound:
		return "the release has served no request since " + TimeText(w.outage.Since) + ", and responds with status 404"
	case w.outage.Code == codeBadReplica:
		reason = ""
	case c.failed() > 0:
		reason = fmt.Sprintf("%d of %d requests failed since %s, %s",
			c.failed(), c.total(), TimeText(buckets[0].at), describeFailures(c, failuresOf(buckets)))
	}
	for _, r := range bad {
		reason = cluster.JoinReasons(reason, r.describe(service))
	}
	return reason
}

// isHanging reports whether most of the failed requests got no response.
func (c Counts) isHanging() bool { return 2*c.allErrors() < c.failed() }

// describeFailures says how most of the failed requests have failed.
func describeFailures(c Counts, f Failures) string {
	statuses := byFrequency(f.Statuses)
	switch {
	case c.isHanging():
		return "without a response"
	case len(statuses) == 0:
		return "with a server error"
	case len(statuses) == 1:
		return fmt.Sprintf("with status %d", statuses[0])
	}
	return fmt.Sprintf("mostly with status %d", statuses[0])
}

// TimeText formats the time of an outage.
func TimeText(at time.Time) string { return at.UTC().Format("2006-01-02 15:04:05 UTC") }
