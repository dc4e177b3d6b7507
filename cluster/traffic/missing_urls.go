package traffic

import (
	"fmt"
	"math"
	"time"

	"github.com/jaco-sh/jaco/cluster"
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
	// Since is when the first of those responses had arrived, and ServedAt when the requests before them arrived.
	Since    time.Time `json:"since"`
	ServedAt time.Time `json:"served_at"`
	// Percent is their share of all requests at the last alarm. It is 0 once the URLs are served again.
	Percent uint32 `json:"percent"`
}

// MissingURLsOf returns the warning in a record with cluster.CodeMissingURLs.
func MissingURLsOf(f cluster.ServingFault) MissingURLs {
	return MissingURLs{Since: f.Since, ServedAt: f.ServedAt, Percent: f.FailedPercent}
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
		Since: m.Since, ServedAt: m.ServedAt, FailedPercent: m.Percent,
	}
}

// missingURLWatch decides whether one service has the warning MissingURLs.
//
// Only URLs that are served again resolve a warning. A lower share is not enough, because clients stop following the
// links to deleted pages, and an ingress forgets its URLs when it restarts.
type missingURLWatch struct {
	warning   *MissingURLs // nil without a warning; replaced on every change
	announced *MissingURLs // the warning of the last event
	returned  int64        // the sum of Counts.Returned since the last alarm
}

func (w *missingURLWatch) isOpen() bool { return w.warning != nil && !w.warning.IsResolved() }

// update applies the rules to the newest requests.
func (w *missingURLWatch) update(h *history, now time.Time) {
	if w.warning != nil && w.warning.HasExpired(now) {
		w.warning = nil
	}
	if !w.isOpen() {
		isUsualKnown := h.usual.total() >= riseSpan.requests
		usual := h.usual.missingShare()
		if found := findMissingURLs(h, usual+min(usual+releaseMargin, riseMargin), now); found != nil && isUsualKnown {
			w.set(*found)
		}
		return
	}
	// Keep the times of the first loss, because only a backup from before that has all data.
	changed := *w.warning
	if worse := findMissingURLs(h, changed.share()+riseMargin, now); worse != nil {
		changed.Percent = worse.Percent
		w.set(changed)
		return
	}
	c := sum(h.within(partialRecoverySpan, now))
	hasFallen := c.total() >= partialRecoverySpan.requests && c.missingShare() <= max(changed.share()/4, releaseMargin)
	if hasFallen && w.returned >= minReturnedURLs {
		changed.Percent = 0
		w.set(changed)
	}
}

func (w *missingURLWatch) set(warning MissingURLs) {
	w.warning = &warning
	w.returned = 0
}

// findMissingURLs returns a warning if the share of the requests for missing URLs stays above a limit, and otherwise
// nil.
func findMissingURLs(h *history, limit float64, now time.Time) *MissingURLs {
	v := h.exceeds(limit, riseSpan, riseLasts, func(c Counts) int64 { return c.Missing }, now)
	if v == nil || v.failures < minMissingRequests {
		return nil
	}
	alternates := v.counts.Returned*missingPerReturned >= v.counts.Missing
	if alternates || len(failuresOf(h.since(v.since)).MissingURLs) < minMissingURLs {
		return nil
	}
	percent := uint32(math.Ceil(100 * max(v.counts.missingShare(), limit)))
	return &MissingURLs{Since: v.since, ServedAt: v.servedAt, Percent: min(percent, 100)}
}

func (c Counts) missingShare() float64 { return share{c.Missing, c.total()}.rate() }
