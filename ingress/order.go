package ingress

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"

	"github.com/jaco-sh/jaco/cluster/display"
)

// Order is the retry state of a domain whose certificate could not be obtained. The state is stored
// under OrderKey until a certificate is issued. The backoff therefore survives restarts and applies
// to all nodes, which respects the CA's rate limits.
//
// If the field Held is true, the domain is on hold: it does not seem to point to this cluster, and
// is ordered as soon as it does.
type Order struct {
	// CA is the ACME directory that the state applies to. Changing the CA resets the state.
	CA string `json:"ca"`
	// DNS is a digest of the DNS-01 settings that the state applies to, or "" if the domain does not
	// use that challenge. Changing the settings resets the state.
	DNS string `json:"dns,omitempty"`
	// Failures counts failed orders. Putting the domain on hold does not count as a failure.
	Failures int `json:"failures,omitempty"`
	// Staged is true if the next attempt skips the staging directory. That is the case after
	// the production CA was unreachable or reported a rate limit.
	Staged bool      `json:"staged,omitempty"`
	Held   bool      `json:"held,omitempty"`
	Since  time.Time `json:"since"` // time of the first failure, or start of the hold
	// Next is the earliest time for the next order. For a domain on hold, Next is the time at which
	// the certificate is ordered even if the domain still points elsewhere.
	Next   time.Time `json:"next"`
	Reason string    `json:"reason"` // human-readable
	// Mismatch is why the name is on hold. It is zero in Orders that older versions stored.
	Mismatch DomainMismatch `json:"mismatch,omitzero"`
}

// OrdersPath is the storage directory that holds the Orders, by name.
const OrdersPath = "orders"

const (
	// maxHold limits how long an order is postponed because its domain does not seem to point to
	// this cluster. A node may see different DNS records or routes than the CA, so the node's check
	// must not block a certificate forever.
	maxHold = time.Hour
	// rateLimitBackoff is the delay after a rate limit error that gives no retry time.
	rateLimitBackoff = time.Hour
	// maxReason limits the length of a stored CA error, in bytes.
	maxReason = 500
)

// OrderKey returns the storage key of a domain's Order.
func OrderKey(name string) string { return path.Join(OrdersPath, certmagic.StorageKeys.Safe(name)) }

// backoffSteps returns the delays after the first, second and later failed orders. Let's Encrypt
// allows five failed validations per domain and hour, and one order can use two validations, one
// per challenge type. The staging directory allows two hundred, so its delays are shorter.
func backoffSteps(staging bool) []time.Duration {
	if staging {
		return []time.Duration{
			15 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 5 * time.Minute, 15 * time.Minute,
			30 * time.Minute, time.Hour, 2 * time.Hour, 6 * time.Hour,
		}
	}
	return []time.Duration{5 * time.Minute, time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour}
}

// fail returns the Order after one more failure. The parameter staging is true if the failure came
// from the staging directory.
func (o Order) fail(at time.Time, staging bool, err error) Order {
	if o.Failures == 0 {
		o.Since = at
	}
	o.Held, o.Mismatch, o.Staged = false, DomainMismatch{}, !staging
	o.Failures++
	steps := backoffSteps(staging)
	o.Next = at.Add(steps[min(o.Failures, len(steps))-1])
	o.Reason = reasonOf(err)
	problem, ok := errors.AsType[acme.Problem](err)
	if !ok {
		return o
	}
	if problem.Status == http.StatusTooManyRequests || problem.Type == acme.ProblemTypeRateLimited {
		if until := limitEnds(problem.Detail, at); until.After(o.Next) {
			o.Next = until
		}
	} else if !staging {
		o.Staged = false // the production CA refused for some other reason, so retry on staging first
	}
	return o
}

// hold returns the Order for a domain that is put on hold because it does not point to this
// cluster.
func (o Order) hold(at time.Time, name string, mismatch DomainMismatch) Order {
	if !o.Held {
		o.Held, o.Since, o.Next = true, at, at.Add(maxHold)
	}
	o.Mismatch = mismatch
	if o.Failures == 0 { // otherwise the CA has given a reason
		o.Reason = holdReason(name, mismatch)
	}
	return o
}

// reasonOf returns the CA's own description of err, without the wrapping errors, as one line of
// limited length.
func reasonOf(err error) string {
	text := err.Error()
	if problem, ok := errors.AsType[acme.Problem](err); ok && problem.Detail != "" {
		text = problem.Detail
		for _, sub := range problem.Subproblems {
			text += "; " + sub.Detail
		}
	}
	return display.Shorten(strings.Join(strings.Fields(text), " "), maxReason)
}

// limitEnds parses the "retry after" time in a Let's Encrypt rate limit message. It falls back to
// rateLimitBackoff.
func limitEnds(detail string, at time.Time) time.Time {
	const layout = "2006-01-02 15:04:05 MST"
	if _, rest, found := strings.Cut(detail, "retry after "); found && len(rest) >= len(layout) {
		if until, err := time.Parse(layout, rest[:len(layout)]); err == nil && until.Before(at.Add(14*24*time.Hour)) {
			return until
		}
	}
	return at.Add(rateLimitBackoff)
}

// postponedError returns the error that explains why the name is not ordered now.
func (o Order) postponedError() error {
	if o.Held {
		return fmt.Errorf("not ordered: %s", o.Reason)
	}
	return fmt.Errorf("not ordered before %s: %s", o.Next.UTC().Format(time.RFC3339), o.Reason)
}
