package traffic

import (
	"fmt"
	"math"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// ServedURLLifetime is how long an ingress remembers a URL after it has last served that URL. A warning about missing
// URLs expires after the same time.
const ServedURLLifetime = 24 * time.Hour

const (
	// minMissingURLs is the least number of distinct URLs for a warning, so that a single removed page causes none.
	minMissingURLs = 10
	// minMissingRequests is the least number of requests for those URLs. On a quiet site, fewer can be chance.
	minMissingRequests = 20
	// minReturnedURLs is the least number of missing URLs that must be served again to resolve a warning.
	minReturnedURLs = 5
	// If a URL is served again after every missingPerReturned requests or fewer, status 404 depends on the client or
	// the replica. For example, a private page is not found without a login.
	missingPerReturned = 4
)

// MissingURLs is the warning that a service returns status 404 for many previously served URLs. Their rows or files
// may have been deleted. It is not an outage, because the deletion may be intended.
type MissingURLs struct {
	// Since is when the first of those responses had arrived, and ServedAt when any of the URLs was last served. The
	// data was lost between these times, which are hours apart on a quiet site.
	Since    time.Time `json:"since"`
	ServedAt time.Time `json:"served_at"`
	// Percent is their share of all requests at the alarm. It is 0 once the URLs are served again.
	Percent uint32 `json:"percent"`
	// Revision is the converged revision at the alarm.
	Revision signing.Hash `json:"revision"`
}

// MissingURLsOf returns the warning in a record with cluster.CodeMissingURLs.
func MissingURLsOf(f cluster.ServingFault) MissingURLs {
	return MissingURLs{Since: f.Since, ServedAt: f.ServedAt, Percent: f.FailedPercent, Revision: f.Revision}
}

// IsResolved reports whether the URLs are served again.
func (m MissingURLs) IsResolved() bool { return m.Percent == 0 }

// HasExpired reports whether the warning is too old to be shown.
func (m MissingURLs) HasExpired(now time.Time) bool { return now.Sub(m.Since) >= ServedURLLifetime }

// Reason describes the warning. It never contains a path.
func (m MissingURLs) Reason() string {
	if m.IsResolved() {
		return fmt.Sprintf("URLs that got status 404 since %s are served again", TimeText(m.Since))
	}
	return fmt.Sprintf("since %s, at least %d URLs that were served before get status 404 "+
		"(%d%% of the requests at the time of the alarm)", TimeText(m.Since), minMissingURLs, m.Percent)
}

func (m MissingURLs) share() float64 { return float64(m.Percent) / 100 }

func (m MissingURLs) record(key cluster.ServiceKey) cluster.ServingFault {
	return cluster.ServingFault{
		ServiceKey: key, Code: cluster.CodeMissingURLs, Reason: key.Service + ": " + m.Reason(),
		Since: m.Since, ServedAt: m.ServedAt, FailedPercent: m.Percent, Revision: m.Revision,
	}
}

// missingURLWatch decides whether one service has the warning MissingURLs. A further loss replaces the warning.
type missingURLWatch struct {
	warning   *MissingURLs // nil without a warning; replaced on every change
	announced *MissingURLs // the warning of the last event
	returned  int64        // the sum of Counts.Returned since the alarm
	// isInherited marks the warning of an earlier leader. The ingress may have restarted too, and forgotten its URLs.
	isInherited bool
}

func (w *missingURLWatch) isOpen() bool { return w.warning != nil && !w.warning.IsResolved() }

// update applies the rules to the newest requests.
func (w *missingURLWatch) update(h *history, converged signing.Hash, now time.Time) {
	if w.warning != nil && w.warning.HasExpired(now) {
		w.warning = nil
	}
	if found := findMissingURLs(h, w.limit(h), now); found != nil {
		found.Revision = converged
		w.set(*found)
	} else if w.isOpen() && w.isServedAgain(h, converged, now) {
		resolved := *w.warning
		resolved.Percent = 0
		w.set(resolved)
	}
}

// limit returns the share of the requests for missing URLs above which a new warning is raised.
func (w *missingURLWatch) limit(h *history) float64 {
	switch usual := h.usual.missingShare(); {
	case w.isOpen() && !w.isInherited: // the usual share is still from before the warning
		return w.warning.share() + riseMargin
	case h.usual.total() < riseSpan.requests: // the usual share is not known yet
		return 1
	default:
		return usual + min(usual+releaseMargin, riseMargin)
	}
}

// isServedAgain reports whether the warning's URLs are back. A lower share is not enough, because clients stop
// following the links to deleted pages. If the ingress may have forgotten the URLs, a rollout such as a restore must
// have stopped the responses with status 404.
func (w *missingURLWatch) isServedAgain(h *history, converged signing.Hash, now time.Time) bool {
	c := sum(h.within(partialRecoverySpan, now))
	if c.total() < partialRecoverySpan.requests {
		return false
	}
	limit := max(w.warning.share()/4, releaseMargin)
	if w.returned >= minReturnedURLs {
		return c.missingShare() <= limit
	}
	mayBeRepaired := w.isInherited && converged != w.warning.Revision
	return mayBeRepaired && (share{c.NotFound, c.total()}).rate() <= limit
}

func (w *missingURLWatch) set(warning MissingURLs) {
	w.warning = &warning
	w.returned = 0
	w.isInherited = false
}

func (w *missingURLWatch) inherit(f cluster.ServingFault) {
	w.set(MissingURLsOf(f))
	w.announced = w.warning
	w.isInherited = true
}

// findMissingURLs returns a warning if the share of the requests for missing URLs stays above a limit, and otherwise
// nil.
func findMissingURLs(h *history, limit float64, now time.Time) *MissingURLs {
	v := h.exceeds(limit, riseSpan, riseLasts, func(c Counts) int64 { return c.Missing }, now)
	if v == nil || v.failures < minMissingRequests {
		return nil
	}
	failures := failuresOf(h.since(v.since))
	alternates := v.counts.Returned*missingPerReturned >= v.counts.Missing
	if alternates || len(failures.MissingURLs) < minMissingURLs {
		return nil
	}
	percent := uint32(math.Ceil(100 * max(v.counts.missingShare(), limit)))
	warning := &MissingURLs{Since: v.since, ServedAt: v.servedAt, Percent: min(percent, 100)}
	if failures.MissingServedAt.Before(warning.ServedAt) {
		warning.ServedAt = failures.MissingServedAt
	}
	return warning
}

func (c Counts) missingShare() float64 { return share{c.Missing, c.total()}.rate() }
