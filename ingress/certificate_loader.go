package ingress

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
)

// certificateLoader gives Caddy the certificates of the user's own, so that no
// key stands in a configuration.
type certificateLoader struct {
	// Digest makes a configuration with other certificates another one.
	Digest string `json:"digest"`

	server *Server
}

// CaddyModule implements caddy.Module.
func (l *certificateLoader) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{
		ID:  caddy.ModuleID(namespaceLoader + l.server.options.Name),
		New: func() caddy.Module { return &certificateLoader{server: l.server} },
	}
}

// LoadCertificates implements caddytls.CertificateLoader. One that cannot be
// read is left out and logged: the other routes need theirs.
func (l *certificateLoader) LoadCertificates() ([]caddytls.Certificate, error) {
	l.server.mu.Lock()
	certificates := l.server.loading
	l.server.mu.Unlock()
	var out []caddytls.Certificate
	known := map[string]*x509.Certificate{} // by chain: Caddy keeps one of those that are the same
	for _, c := range certificates {
		pair, err := tls.X509KeyPair(c.Chain, c.Key)
		if err != nil {
			l.server.options.Log.Error("a certificate of a secret cannot be used", "secret", c.Secret, "error", fmt.Errorf("read key pair: %w", err))
			continue
		}
		chain := string(bytes.Join(pair.Certificate, nil))
		if before := known[chain]; before != nil {
			before.DNSNames = append(before.DNSNames, c.Domains...)
			continue
		}
		if pair.Leaf = onlyFor(pair.Leaf, c.Domains); len(c.Domains) == 0 {
			continue // no route has it any more
		}
		known[chain] = pair.Leaf
		out = append(out, caddytls.Certificate{Certificate: pair, Tags: []string{c.Secret}})
	}
	return out, nil
}

// onlyFor is a certificate as Caddy is shown it: with the names that it is to be served for
// instead of its own. Clients get the real one.
func onlyFor(leaf *x509.Certificate, domains []string) *x509.Certificate {
	shown := *leaf
	shown.Subject.CommonName, shown.DNSNames = "", slices.Clone(domains)
	shown.IPAddresses, shown.EmailAddresses, shown.URIs = nil, nil, nil
	return &shown
}

// unchanged are the certificates but those that were loaded for other domains. Caddy goes on
// with the domains of what it has, so that it has to be without them for a moment.
func unchanged(before, now []Certificate) []Certificate {
	served := func(list []Certificate) map[string]string {
		out := map[string]string{}
		for _, c := range list {
			out[string(c.Chain)] += strings.Join(c.Domains, " ") + " "
		}
		return out
	}
	had, has := served(before), served(now)
	return slices.DeleteFunc(slices.Clone(now), func(c Certificate) bool {
		domains, loaded := had[string(c.Chain)]
		return loaded && domains != has[string(c.Chain)]
	})
}

// accountTime bounds the wait for the key of the account at the CA.
const accountTime = 15 * time.Second

// openAccount is the plan with the key of the account at the CA in clear, which
// Caddy alone gets to see. Without the key nothing is ordered, and all else goes on.
func (s *Server) openAccount(ctx context.Context, plan Plan) (Plan, error) {
	if plan.ACME.MACKey == "" || plan.ACME.Disabled || len(plan.Auto) == 0 || s.options.Secret == nil {
		return plan, nil
	}
	ctx, cancel := context.WithTimeout(ctx, accountTime)
	defer cancel()
	key, err := s.options.Secret(ctx, plan.ACME.MACKey)
	if err != nil {
		plan.ACME.Disabled, plan.ACME.MACKey = true, ""
		return plan, fmt.Errorf("no certificate is ordered: open the key of the account: %w", err)
	}
	plan.ACME.MACKey = strings.TrimSpace(string(key))
	return plan, nil
}

var _ caddytls.CertificateLoader = (*certificateLoader)(nil)
