package ingress

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"
)

// A renewal names the certificate that it replaces (RFC 9773, section 5). Let's Encrypt exempts such
// orders from its rate limits.
//
// certmagic puts that certificate into the context of a renewal. This file handles a CA that refuses it.

// issueReplacing orders a certificate from the production CA, as a replacement of the stored
// certificate if there is one.
//
// If the CA responds with alreadyReplaced, acmez repeats the order without the field. The CA may
// also refuse the field for other reasons, for example after the account has changed, and no error
// type identifies those. issueReplacing then repeats the order itself.
func (i *issuer) issueReplacing(ctx context.Context, ca certmagic.Issuer, request *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	ctx, name := asFirstAttempt(ctx), request.DNSNames[0]
	if i.hasReplaceableCertificate(ctx, name) {
		certificate, err := ca.Issue(ctx, request)
		if !mayRefuseReplaces(err) {
			return certificate, err
		}
		i.server.options.Log.Warn("the CA refused a renewal; ordering again without naming the old certificate", "domain", name, "error", reasonOf(err))
	}
	return ca.Issue(withoutReplaces{ctx}, request)
}

// mayRefuseReplaces reports whether err is a response from the CA that the replaces field may have
// caused. That excludes failed validations and rate limits.
func mayRefuseReplaces(err error) bool {
	problem, ok := errors.AsType[acme.Problem](err)
	return ok && problem.Resource == nil &&
		problem.Status != http.StatusTooManyRequests && problem.Type != acme.ProblemTypeRateLimited
}

// hasReplaceableCertificate reports whether the production CA has issued a certificate for a domain, and
// supports renewal information.
func (i *issuer) hasReplaceableCertificate(ctx context.Context, name string) bool {
	metadata, err := i.storage.Load(ctx, certmagic.StorageKeys.SiteMeta(i.IssuerKey(), name))
	if err != nil {
		return false
	}
	var stored struct {
		Issued acme.Certificate `json:"issuer_data"`
	}
	return json.Unmarshal(metadata, &stored) == nil && stored.Issued.RenewalInfo != nil
}

// withoutReplaces hides the certificate to replace from certmagic.ACMEIssuer.
type withoutReplaces struct {
	context.Context //nolint:containedctx // this type is a context
}

// Value implements context.Context. certmagic's key is unexported, so it is recognized by its
// package and value.
func (c withoutReplaces) Value(key any) any {
	k := reflect.ValueOf(key)
	if k.Kind() == reflect.String && k.String() == "ari_replaces" && k.Type().PkgPath() == reflect.TypeFor[certmagic.Config]().PkgPath() {
		return nil
	}
	return c.Context.Value(key)
}
