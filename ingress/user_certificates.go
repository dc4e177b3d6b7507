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
	"github.com/jaco-sh/jaco/desired"
)

// ownAgain is the pause before a certificate is asked for again that was not to be had.
const ownAgain = 5 * time.Second

// KeptCertificates keeps the user's own certificates for the time in which nobody opens
// them, by EdgeCertificate.Key.
type KeptCertificates interface {
	Load(key string) (pem []byte, found bool)
	Keep(key string, pem []byte)
	// Retain forgets all but these.
	Retain(keys map[string]bool)
}

// OwnCertificates are those of the user's own that routes name: which are needed, for
// which domains, and what is wrong with them.
type OwnCertificates struct {
	// open opens one: PEM, the key's among it.
	open   func(ctx context.Context, certificate cluster.EdgeCertificate) ([]byte, error)
	kept   KeptCertificates
	logger *slog.Logger
	bell   chan struct{} // has a place; rung when one is missing

	mu     sync.Mutex                           // guards the fields below
	wanted map[cluster.EdgeCertificate][]string // with the domains that it is for
	have   map[cluster.EdgeCertificate][]byte
	notes  map[cluster.EdgeCertificate]cluster.CertificateNote
	wrong  map[cluster.EdgeCertificate]string // why it does not serve
	news   chan struct{}                      // closed, and made anew, when wrong changes
}

// NewOwnCertificates returns none before Want. Open gives a certificate of the user's own in
// PEM, the key's among it.
func NewOwnCertificates(
	open func(ctx context.Context, certificate cluster.EdgeCertificate) ([]byte, error), kept KeptCertificates, logger *slog.Logger,
) *OwnCertificates {
	return &OwnCertificates{
		open: open, kept: kept, logger: logger, bell: make(chan struct{}, 1), news: make(chan struct{}),
		wanted: map[cluster.EdgeCertificate][]string{}, have: map[cluster.EdgeCertificate][]byte{}, wrong: map[cluster.EdgeCertificate]string{}, notes: map[cluster.EdgeCertificate]cluster.CertificateNote{},
	}
}

// ownName is the secret that a certificate is in, whatever its content.
type ownName struct{ deployment, secret string }

// Want forgets what a state does not name any more, and takes what was kept of the
// rest. One that another takes the place of serves until that is here.
func (o *OwnCertificates) Want(state *cluster.EdgeState) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.wanted) == 0 && len(state.Certificates) == 0 {
		return
	}
	o.wanted = domainsOf(state)
	gone := func(c cluster.EdgeCertificate) bool { _, wanted := o.wanted[c]; return !wanted }
	maps.DeleteFunc(o.notes, func(c cluster.EdgeCertificate, _ cluster.CertificateNote) bool { return gone(c) })
	maps.DeleteFunc(o.wrong, func(c cluster.EdgeCertificate, _ string) bool { return gone(c) })
	missing := false
	for c := range o.wanted {
		if o.have[c] != nil {
			o.judgeLocked(c)
		} else if pem, found := o.kept.Load(c.Key()); found {
			o.have[c] = pem
			o.judgeLocked(c)
		} else {
			missing = true
		}
	}
	o.forgetLocked()
	if missing {
		o.ring()
	}
}

// forgetLocked forgets those that no route names, but for one whose successor is
// missing.
func (o *OwnCertificates) forgetLocked() {
	keys := map[string]bool{}
	awaited := map[ownName]bool{}
	for c := range o.wanted {
		keys[c.Key()] = true
		awaited[ownName{c.Deployment, c.Secret}] = o.have[c] == nil
	}
	maps.DeleteFunc(o.have, func(c cluster.EdgeCertificate, _ []byte) bool {
		_, wanted := o.wanted[c]
		if !wanted && awaited[ownName{c.Deployment, c.Secret}] {
			keys[c.Key()] = true
			return false
		}
		return !wanted
	})
	o.kept.Retain(keys)
}

func (o *OwnCertificates) ring() {
	select {
	case o.bell <- struct{}{}:
	default: // it is rung already
	}
}

// domainsOf are the certificates that a state names, with the domains they are for.
func domainsOf(state *cluster.EdgeState) map[cluster.EdgeCertificate][]string {
	domains := map[ownName][]string{}
	for i := range state.Routes {
		if r := &state.Routes[i]; r.Route.TLS.Mode == desired.TLSSecret {
			at := ownName{r.Deployment, r.Route.TLS.Secret}
			domains[at] = append(domains[at], r.Route.Domain)
		}
	}
	out := make(map[cluster.EdgeCertificate][]string, len(state.Certificates))
	for _, c := range state.Certificates {
		out[c] = slices.Compact(slices.Sorted(slices.Values(domains[ownName{c.Deployment, c.Secret}])))
	}
	return out
}

// Certificates are those that can be served.
func (o *OwnCertificates) Certificates() []Certificate {
	o.mu.Lock()
	defer o.mu.Unlock()
	domains := map[ownName][]string{} // one whose successor is missing serves those of that
	for c, names := range o.wanted {
		domains[ownName{c.Deployment, c.Secret}] = names
	}
	var out []Certificate
	for c, pem := range o.have {
		names := domains[ownName{c.Deployment, c.Secret}]
		out = append(out, Certificate{Secret: c.Deployment + "/" + c.Secret, Domains: names, Chain: pem, Key: pem})
	}
	slices.SortFunc(out, func(a, b Certificate) int { return strings.Compare(a.Secret, b.Secret) })
	return out
}

// Run asks for what is missing until ctx ends, and has served what it gets.
func (o *OwnCertificates) Run(ctx context.Context, serve func() error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.bell:
		}
		got, left := o.fetch(ctx)
		if got {
			if err := serve(); err != nil && ctx.Err() == nil {
				o.logger.Error("a certificate of your own is not served", "error", err)
			}
		}
		if left {
			again := time.NewTimer(ownAgain)
			select {
			case <-ctx.Done():
				again.Stop()
				return
			case <-again.C:
			}
			o.ring()
		}
	}
}

// fetch asks for all that is missing. It reports whether it got any, and whether
// any is left.
func (o *OwnCertificates) fetch(ctx context.Context) (got, left bool) {
	o.mu.Lock()
	var missing []cluster.EdgeCertificate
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
			o.blameLocked(c, err)
		default:
			got, o.have[c] = true, pem
			o.kept.Keep(c.Key(), pem)
			o.judgeLocked(c)
			o.forgetLocked()
		}
		o.mu.Unlock()
	}
	return got, left
}

// judgeLocked notes what is wrong with a certificate for its domains. It is served
// all the same: a client may know better.
func (o *OwnCertificates) judgeLocked(c cluster.EdgeCertificate) {
	pair, err := tls.X509KeyPair(o.have[c], o.have[c])
	if err == nil {
		o.notes[c] = NoteOfCertificate(pair.Leaf)
		for _, domain := range o.wanted[c] {
			// A name in the place of the "*" is one that the certificate must be for.
			err = errors.Join(err, pair.Leaf.VerifyHostname(strings.Replace(domain, "*", "any", 1)))
		}
	}
	o.blameLocked(c, err)
}

// blameLocked notes why a certificate does not serve; nil: it does.
func (o *OwnCertificates) blameLocked(c cluster.EdgeCertificate, err error) {
	why := ""
	if err != nil {
		why = fmt.Sprintf("certificate %s of %s: %v", c.Secret, c.Deployment, err)
	}
	if o.wrong[c] == why {
		return
	}
	if o.wrong[c] = why; why != "" {
		o.logger.Warn("a certificate of your own does not serve", "deployment", c.Deployment, "secret", c.Secret, "error", err)
	}
	close(o.news)
	o.news = make(chan struct{})
}

// Problem is what is wrong with any of them; nil when nothing is.
func (o *OwnCertificates) Problem() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	var all []string
	for _, why := range o.wrong {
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

// Ending are those that should have been renewed by now, the first to end first.
func (o *OwnCertificates) Ending(now time.Time) []cluster.EndingCertificate {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out []cluster.EndingCertificate
	for c, note := range o.notes {
		if !now.Before(cluster.Late(note.NotBefore, note.NotAfter)) {
			out = append(out, cluster.EndingCertificate{Deployment: c.Deployment, Secret: c.Secret, Issuer: note.Issuer, NotAfter: note.NotAfter})
		}
	}
	slices.SortFunc(out, func(a, b cluster.EndingCertificate) int {
		return cmp.Or(a.NotAfter.Compare(b.NotAfter), strings.Compare(a.Deployment, b.Deployment), strings.Compare(a.Secret, b.Secret))
	})
	return out[:min(len(out), cluster.MaxEndingCertificates)]
}

// Changed returns a channel that is closed when the problem changes.
func (o *OwnCertificates) Changed() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.news
}
