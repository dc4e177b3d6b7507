package gitsync

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"golang.org/x/time/rate"
)

const (
	maxWebhookBody = mebibyte
	webhookRate    = 10 // requests per second
	webhookBurst   = 20
	// webhookSkew is the maximum difference between a signed timestamp and this node's clock.
	webhookSkew = 5 * time.Minute
)

// Webhook handles push notifications from git hosts.
type Webhook struct {
	// Logger receives the refused deliveries. Set it before the first request. The default discards them.
	Logger *slog.Logger

	secrets func(context.Context) ([]WebhookSecret, error)
	poke    func()
	now     func() time.Time
	limiter *rate.Limiter // uses the monotonic clock, not the field now
	seen    *replayCache
	logRate rate.Sometimes // anyone can cause a refusal
}

// NewWebhook returns a handler for push notifications from a git host. A request must be a POST
// that is authenticated by one of the secrets (see docs/approve/git-hosts.md#webhook for the supported formats). The
// handler never parses the body. It responds with:
//   - 202 to a new delivery, after calling poke to trigger a fetch
//   - 200 to a duplicate delivery (a retry or a replay), without calling poke
//   - 403 if no secrets are configured, and 503 if they cannot be read
//
// To keep floods cheap, the rate limit applies before the body is read, and the body is hashed
// without being buffered. Polling detects any pushes that are missed.
func NewWebhook(secrets func(context.Context) ([]WebhookSecret, error), poke func(), now func() time.Time) *Webhook {
	return &Webhook{
		secrets: secrets, poke: poke, now: now,
		limiter: rate.NewLimiter(webhookRate, webhookBurst), seen: newReplayCache(replayCacheSize),
		Logger:  slog.New(slog.DiscardHandler),
		logRate: rate.Sometimes{Interval: time.Minute},
	}
}

// ServeHTTP implements http.Handler.
func (w *Webhook) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	const tooLarge = "the body is larger than 1 MiB"
	switch {
	case r.Method != http.MethodPost:
		rw.Header().Set("Allow", http.MethodPost)
		http.Error(rw, "the webhook accepts only POST requests", http.StatusMethodNotAllowed)
		return
	case !w.limiter.Allow():
		rw.Header().Set("Retry-After", "1")
		http.Error(rw, "too many requests", http.StatusTooManyRequests)
		return
	case r.ContentLength > maxWebhookBody:
		http.Error(rw, tooLarge, http.StatusRequestEntityTooLarge)
		return
	}
	secrets, err := w.secrets(r.Context())
	switch {
	case err != nil: // the caller is not authenticated yet, so the cause stays in the node's log
		http.Error(rw, "this node cannot read ingress.webhook_secret of cluster.yaml: see its log", http.StatusServiceUnavailable)
		return
	case len(secrets) == 0:
		http.Error(rw, "no webhook secret is configured (ingress.webhook_secret in cluster.yaml, or webhook.secret_file in jacod.yaml)", http.StatusForbidden)
		return
	}
	d := newDelivery(secrets, r.Header)
	_, err = io.Copy(d, http.MaxBytesReader(rw, r.Body, maxWebhookBody))
	_, exceeded := errors.AsType[*http.MaxBytesError](err)
	switch {
	case exceeded:
		http.Error(rw, tooLarge, http.StatusRequestEntityTooLarge)
		return
	case err != nil:
		http.Error(rw, "the body could not be read", http.StatusBadRequest)
		return
	}
	found, late := d.authenticate(w.now())
	switch {
	case len(found) == 0 && late:
		w.refuse(rw, "the signature is valid, but webhook-timestamp is more than 5 minutes off this node's clock")
	case len(found) == 0 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded"):
		// Gitea signs the form's payload field instead of the body.
		w.refuse(rw, "missing or wrong signature: set the webhook's content type to application/json, and check its secret")
	case len(found) == 0:
		w.refuse(rw, "missing or wrong signature")
	case !w.seen.add(found):
		rw.WriteHeader(http.StatusOK)
	default:
		w.poke()
		rw.WriteHeader(http.StatusAccepted)
	}
}

// refuse responds to a delivery that failed authentication. It logs at most one refusal per minute.
func (w *Webhook) refuse(rw http.ResponseWriter, reason string) {
	w.logRate.Do(func() { w.Logger.Warn("refused a webhook delivery", "reason", reason) })
	http.Error(rw, reason, http.StatusUnauthorized)
}
