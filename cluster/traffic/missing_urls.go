package traffic

import (
	"fmt"
	"time"
)

// ServedURLLifetime is how long an ingress remembers a URL after it has last served that URL.
const ServedURLLifetime = 24 * time.Hour

// minMissingURLs is the least number of distinct URLs for a warning, so that a single removed page causes no warning.
const minMissingURLs = 10

// MissingURLs is the warning that a service now returns status 404 for many previously served URLs. Their rows or
// files may have been deleted. It is not an outage, because the deletion may be intended.
type MissingURLs struct {
	// Since is when the first of those responses had arrived, and ServedAt when the requests before them arrived.
	Since    time.Time `json:"since"`
	ServedAt time.Time `json:"served_at"`
	// Share is their fraction of all requests at the start of the warning, from 0 to 1.
	Share float64 `json:"share"`
}

// Reason describes the warning. It never contains a path.
func (m *MissingURLs) Reason() string {
	return fmt.Sprintf("since %s, at least %d URLs that were served before get status 404 (%.0f%% of the requests)",
		TimeText(m.Since), minMissingURLs, 100*m.Share)
}

// missingURLWatch decides whether one service has the warning MissingURLs.
type missingURLWatch struct {
	warning   *MissingURLs // nil without a warning
	announced *MissingURLs // the warning of the last event
	// usualShare is saved at the start of the warning, because later requests raise the share in history.usual.
	usualShare float64
}

// update sets or clears the warning.
func (w *missingURLWatch) update(h *history, now time.Time) {
	if w.warning == nil {
		w.warning = findMissingURLs(h, now)
		w.usualShare = h.usual.missingShare()
		return
	}
	c := sum(h.within(partialRecoverySpan, now))
	isUsual := c.total() >= partialRecoverySpan.requests && c.missingShare() <= w.usualShare+releaseMargin/2
	if isUsual || now.Sub(w.warning.Since) >= ServedURLLifetime {
		w.warning = nil
	}
}

// findMissingURLs returns a warning if the share of the requests for missing URLs stays far above the usual share, and
// otherwise nil. It returns nil until the usual share is known.
func findMissingURLs(h *history, now time.Time) *MissingURLs {
	if h.usual.total() < riseSpan.requests {
		return nil
	}
	limit := 2*h.usual.missingShare() + releaseMargin
	v := h.exceeds(limit, riseSpan, riseLasts, func(c Counts) int64 { return c.Missing }, now)
	if v == nil || len(failuresOf(h.since(v.since)).MissingURLs) < minMissingURLs {
		return nil
	}
	return &MissingURLs{Since: v.since, ServedAt: v.servedAt, Share: v.counts.missingShare()}
}

func (c Counts) missingShare() float64 { return share{c.Missing, c.total()}.rate() }
