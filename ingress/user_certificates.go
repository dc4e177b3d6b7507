package ingress

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// SecretCache stores user-supplied certificates or password files, so that the edge can use them
// while jacod is not available to decrypt them.
type SecretCache interface {
	Load(key string) (data []byte, found bool)
	Keep(key string, data []byte)
	// Retain removes all entries except the entries with the given keys.
	Retain(keys map[string]bool)
}

// OwnCertificates manages the user-supplied certificates that routes reference. It tracks which
// domains need which certificate, fetches the certificates, and reports their problems.
type OwnCertificates struct {
	// open returns a certificate's chain and private key as PEM.
	open   func(ctx context.Context, certificate edgestate.Certificate) ([]byte, error)
	cache  SecretCache
	logger *slog.Logger
	wake   chan struct{} // capacity 1; signaled when a new certificate is missing

	mu              sync.Mutex                         // guards the fields below
	wanted          map[edgestate.Certificate][]string // the domains of each certificate
	have            map[edgestate.Certificate][]byte
	notes           map[edgestate.Certificate]cluster.CertificateNote
	problems        map[edgestate.Certificate]string // "" if there is no problem
	problemsChanged wait.Signal                      // broadcast when o.problems changes
}

// NewOwnCertificates returns an OwnCertificates that is empty until Want is called. The open
// function must return a certificate's chain and private key as PEM.
func NewOwnCertificates(
	open func(ctx context.Context, certificate edgestate.Certificate) ([]byte, error), kept SecretCache, logger *slog.Logger,
) *OwnCertificates {
	return &OwnCertificates{
		open: open, cache: kept, logger: logger, wake: make(chan struct{}, 1),
		wanted: map[edgestate.Certificate][]string{}, have: map[edgestate.Certificate][]byte{},
		problems: map[edgestate.Certificate]string{}, notes: map[edgestate.Certificate]cluster.CertificateNote{},
	}
}

// secretID identifies the secret that holds a certificate, regardless of its content.
type secretID struct{ deployment, secret string }

// Want sets the required certificates from an edge state. It drops certificates that are no longer
// referenced, and loads new certificates from the cache if possible. A replaced certificate is
// still served until its replacement has been fetched.
func (o *OwnCertificates) Want(state *edgestate.State) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.wanted) == 0 && len(state.Certificates) == 0 {
		return
	}
	before := o.wanted
	o.wanted = domainsOf(state)
	gone := func(c edgestate.Certificate) bool { _, wanted := o.wanted[c]; return !wanted }
	maps.DeleteFunc(o.notes, func(c edgestate.Certificate, _ cluster.CertificateNote) bool { return gone(c) })
	maps.DeleteFunc(o.problems, func(c edgestate.Certificate, _ string) bool { return gone(c) })
	missing := false
	for c := range o.wanted {
		if o.have[c] != nil {
			o.validateLocked(c)
		} else if pem, found := o.cache.Load(c.Key()); found {
			o.have[c] = pem
			o.validateLocked(c)
		} else if _, known := before[c]; !known { // Run already retries the others
			missing = true
		}
	}
	o.pruneLocked()
	if missing {
		wait.Wake(o.wake)
	}
}

// pruneLocked drops certificates that no route references. It spares a certificate whose
// replacement has not been fetched yet.
func (o *OwnCertificates) pruneLocked() {
	keys := map[string]bool{}
	awaited := map[secretID]bool{}
	for c := range o.wanted {
		keys[c.Key()] = true
		awaited[secretID{c.Deployment, c.Secret}] = o.have[c] == nil
	}
	maps.DeleteFunc(o.have, func(c edgestate.Certificate, _ []byte) bool {
		_, wanted := o.wanted[c]
		if !wanted && awaited[secretID{c.Deployment, c.Secret}] {
			keys[c.Key()] = true
			return false
		}
		return !wanted
	})
	o.cache.Retain(keys)
}

// domainsOf returns the certificates that state references, with the domains of each.
func domainsOf(state *edgestate.State) map[edgestate.Certificate][]string {
	domains := map[secretID][]string{}
	for i := range state.Routes {
		if r := &state.Routes[i]; r.Route.TLS.Mode == desired.TLSSecret {
			at := secretID{r.Deployment, r.Route.TLS.Secret}
			domains[at] = append(domains[at], r.Route.Domain)
		}
	}
	out := make(map[edgestate.Certificate][]string, len(state.Certificates))
	for _, c := range state.Certificates {
		out[c] = slices.Compact(slices.Sorted(slices.Values(domains[secretID{c.Deployment, c.Secret}])))
	}
	return out
}

// Certificates returns the certificates that are available to serve.
func (o *OwnCertificates) Certificates() []Certificate {
	o.mu.Lock()
	defer o.mu.Unlock()
	domains := map[secretID][]string{} // by secret, so that an old certificate serves the domains of its pending replacement
	for c, names := range o.wanted {
		domains[secretID{c.Deployment, c.Secret}] = names
	}
	var out []Certificate
	for c, pem := range o.have {
		names := domains[secretID{c.Deployment, c.Secret}]
		out = append(out, Certificate{Secret: c.Deployment + "/" + c.Secret, Domains: names, Chain: pem, Key: pem})
	}
	slices.SortFunc(out, func(a, b Certificate) int { return strings.Compare(a.Secret, b.Secret) })
	return out
}

// Run fetches missing certificates until ctx is done. After each round that fetched a certificate,
// it calls the function serve.
func (o *OwnCertificates) Run(ctx context.Context, serve func() error) {
	fetchSecrets(ctx, o.wake, func() (missing bool) {
		got, left := o.fetch(ctx)
		if got {
			if err := serve(); err != nil && ctx.Err() == nil {
				o.logger.Error("cannot apply a user-supplied certificate", "error", err)
			}
		}
		return left
	})
}

// fetch tries to fetch all missing certificates. It reports whether it fetched any certificate, and
// whether any certificate is still missing.
func (o *OwnCertificates) fetch(ctx context.Context) (got, left bool) {
	o.mu.Lock()
	var missing []edgestate.Certificate
	for c := range o.wanted {
		if o.have[c] == nil {
			missing = append(missing, c)
		}
	}
	o.mu.Unlock()
	for _, c := range missing {
		pem, err := o.open(ctx, c)
		o.mu.Lock()
		_, wanted := o.wanted[c]
		switch {
		case !wanted:
		case err != nil:
			left = true
			o.setProblemLocked(c, err)
		default:
			got, o.have[c] = true, pem
			o.cache.Keep(c.Key(), pem)
			o.validateLocked(c)
			o.pruneLocked()
		}
		o.mu.Unlock()
	}
	return got, left
}

// validateLocked checks that a certificate parses and covers its domains, and records any problem.
// A mismatched certificate is still served, because clients may accept it.
func (o *OwnCertificates) validateLocked(c edgestate.Certificate) {
	pair, err := tls.X509KeyPair(o.have[c], o.have[c])
	if err == nil {
		o.notes[c] = NoteOfCertificate(pair.Leaf)
		for _, domain := range o.wanted[c] {
			// For a wildcard domain, check an arbitrary name that it matches.
			err = errors.Join(err, pair.Leaf.VerifyHostname(strings.Replace(domain, "*", "any", 1)))
		}
	}
	o.setProblemLocked(c, err)
}

// setProblemLocked records err as the certificate's problem. A nil err clears it.
func (o *OwnCertificates) setProblemLocked(c edgestate.Certificate, err error) {
	why := ""
	if err != nil {
		why = fmt.Sprintf("certificate %s of %s: %v", c.Secret, c.Deployment, err)
	}
	if o.problems[c] == why {
		return
	}
	if o.problems[c] = why; why != "" {
		o.logger.Warn("a user-supplied certificate is unavailable or invalid", "deployment", c.Deployment, "secret", c.Secret, "error", err)
	}
	o.problemsChanged.Broadcast()
}

// Problem returns the problems of all certificates as one error, or nil if there are none.
func (o *OwnCertificates) Problem() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	var all []string
	for _, why := range o.problems {
		if why != "" {
			all = append(all, why)
		}
	}
	if len(all) == 0 {
		return nil
	}
	slices.Sort(all)
	return errors.New(strings.Join(all, "; "))
}

// Ending returns the certificates that are overdue for renewal, earliest expiry first. It returns
// at most edgestate.MaxExpiringCertificates.
func (o *OwnCertificates) Ending(now time.Time) []edgestate.ExpiringCertificate {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out []edgestate.ExpiringCertificate
	for c, note := range o.notes {
		if !now.Before(status.RenewalDeadline(note.NotBefore, note.NotAfter)) {
			out = append(out, edgestate.ExpiringCertificate{Deployment: c.Deployment, Secret: c.Secret, Issuer: note.Issuer, NotAfter: note.NotAfter})
		}
	}
	slices.SortFunc(out, func(a, b edgestate.ExpiringCertificate) int {
		return cmp.Or(a.NotAfter.Compare(b.NotAfter), strings.Compare(a.Deployment, b.Deployment), strings.Compare(a.Secret, b.Secret))
	})
	return out[:min(len(out), edgestate.MaxExpiringCertificates)]
}

// Changed returns a channel that is closed when the result of Problem changes.
func (o *OwnCertificates) Changed() <-chan struct{} { return o.problemsChanged.Changed() }
