package ingress

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http"
	"reflect"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"
)

// A renewal names the certificate that it replaces (RFC 9773, section 5). Let's Encrypt exempts such
// orders from its rate limits.
//
// certmagic sends the field only if the configured issuer is a *certmagic.ACMEIssuer, which neither
// Caddy's issuer nor ours is. This file supplies the certificate instead.

// issueReplacing orders a certificate from the production CA, as a replacement of the stored
// certificate if there is one.
//
// If the CA responds with alreadyReplaced, acmez repeats the order without the field. The CA may
// also refuse the field for other reasons, for example after the account has changed, and no error
// type identifies those. issueReplacing then repeats the order itself.
func (i *issuer) issueReplacing(ctx context.Context, ca certmagic.Issuer, request *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	ctx, name := asFirstAttempt(ctx), request.DNSNames[0]
	if old := i.replaceableCertificate(ctx, name); old != nil {
		certificate, err := ca.Issue(replacesContext{ctx, old}, request)
		if !mayRefuseReplaces(err) {
			return certificate, err
		}
		i.server.options.Log.Warn("the CA refused a renewal; ordering again without naming the old certificate", "domain", name, "error", reasonOf(err))
	}
	return ca.Issue(ctx, request)
}

// mayRefuseReplaces reports whether err is a response from the CA that the replaces field may have
// caused. That excludes failed validations and rate limits.
func mayRefuseReplaces(err error) bool {
	problem, ok := errors.AsType[acme.Problem](err)
	return ok && problem.Resource == nil &&
		problem.Status != http.StatusTooManyRequests && problem.Type != acme.ProblemTypeRateLimited
}

// replaceableCertificate returns the certificate that the production CA last issued for a domain. It
// returns nil if there is none, or if the CA does not support renewal information.
func (i *issuer) replaceableCertificate(ctx context.Context, name string) *x509.Certificate {
	metadata, err := i.storage.Load(ctx, certmagic.StorageKeys.SiteMeta(i.IssuerKey(), name))
	if err != nil {
		return nil
	}
	var stored struct {
		Issued acme.Certificate `json:"issuer_data"`
	}
	if json.Unmarshal(metadata, &stored) != nil || stored.Issued.RenewalInfo == nil {
		return nil
	}
	chain, err := i.storage.Load(ctx, certmagic.StorageKeys.SiteCert(i.IssuerKey(), name))
	block, _ := pem.Decode(chain)
	if err != nil || block == nil {
		return nil
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}
	return leaf
}

// replacesContext passes the certificate to replace to certmagic.ACMEIssuer.
type replacesContext struct {
	context.Context //nolint:containedctx // this type is a context
	old             *x509.Certificate
}

// Value implements context.Context. certmagic's key is unexported, so it is recognized by its
// package and value. TestRenewal fails if certmagic changes the key.
func (c replacesContext) Value(key any) any {
	k := reflect.ValueOf(key)
	if k.Kind() == reflect.String && k.String() == "ari_replaces" && k.Type().PkgPath() == reflect.TypeFor[certmagic.Config]().PkgPath() {
		return c.old
	}
	return c.Context.Value(key)
}
