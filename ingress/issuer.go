package ingress

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/ingress/dns01"
)

// issuer wraps Caddy's ACME issuer and decides when a certificate may be ordered. Only the node
// that holds the cluster-wide lock for a domain orders its certificate. The other nodes wait for
// the lock and then read the result from storage.
//
// All errors are marked as not retryable, because certmagic would hold the lock while it retries.
// The type retries schedules the next attempt.
type issuer struct {
	caddytls.ACMEIssuer
	// Staging is the URL of an ACME staging directory to order from before the production CA, or ""
	// for none.
	Staging string `json:"staging,omitempty"`
	// Disabled turns off ordering. Certificates already in storage are still served.
	Disabled bool `json:"disabled,omitempty"`
	// DNS lists the zones whose domains use the DNS-01 challenge. Their credentials stay encrypted
	// until an order needs them.
	DNS desired.DNSZones `json:"dns,omitempty"`

	server        *Server
	stagingIssuer *caddytls.ACMEIssuer // nil if Staging is ""
	dnsSettings   certmagic.ACMEIssuer // template of byDNS
	byHTTP, byDNS directories          // by challenge type; byHTTP includes TLS-ALPN-01
	storage       certmagic.Storage
	ctx           context.Context //nolint:containedctx // lifetime of Caddy's configuration; no order starts after it ends
}

// directory orders certificates from one ACME directory.
type directory interface {
	certmagic.Issuer
	certmagic.PreChecker
}

// directories holds the production CA and its staging directory, which may be nil.
type directories struct{ production, staging directory }

// CaddyModule implements caddy.Module.
func (i *issuer) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{
		ID:  caddy.ModuleID(namespaceIssuer + i.server.options.Name),
		New: func() caddy.Module { return &issuer{server: i.server} },
	}
}

// Provision implements caddy.Provisioner.
func (i *issuer) Provision(ctx caddy.Context) error {
	i.ctx, i.storage = ctx.Context, ctx.Storage()
	if i.Staging != "" {
		i.stagingIssuer = &caddytls.ACMEIssuer{
			CA: i.Staging, Email: i.Email, Challenges: i.Challenges, TrustedRootsPEMFiles: i.TrustedRootsPEMFiles,
		}
		if err := i.stagingIssuer.Provision(ctx); err != nil {
			return fmt.Errorf("prepare the staging directory: %w", err)
		}
	}
	if err := i.ACMEIssuer.Provision(ctx); err != nil {
		return fmt.Errorf("prepare the CA: %w", err)
	}
	var err error
	i.dnsSettings, err = i.dnsTemplate(ctx)
	return err
}

// SetConfig implements caddytls.ConfigSetter.
func (i *issuer) SetConfig(config *certmagic.Config) {
	i.ACMEIssuer.SetConfig(config)
	i.byHTTP, i.byDNS = directories{production: &i.ACMEIssuer}, i.newDNSDirectories(config)
	if i.stagingIssuer != nil {
		i.stagingIssuer.SetConfig(config)
		i.byHTTP.staging = i.stagingIssuer
	}
}

// renewalInfoAge is how long a CA's renewal information (ARI) stays valid if the CA sends no
// Retry-After.
const renewalInfoAge = 6 * time.Hour

// GetRenewalInfo implements certmagic.RenewalInfoGetter.
func (i *issuer) GetRenewalInfo(ctx context.Context, certificate certmagic.Certificate) (acme.RenewalInfo, error) {
	info, err := i.ACMEIssuer.GetRenewalInfo(ctx, certificate)
	if err == nil && info.RetryAfter == nil {
		again := i.server.options.Now().Add(renewalInfoAge)
		info.RetryAfter = &again
	}
	return info, err
}

// Issue implements certmagic.Issuer. It places at most one order with the production CA.
func (i *issuer) Issue(ctx context.Context, request *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	if i.Disabled {
		return nil, certmagic.ErrNoRetry{Err: errors.New("certificate ordering is disabled")}
	}
	if ctx.Err() != nil || i.ctx.Err() != nil {
		return nil, certmagic.ErrNoRetry{Err: errors.New("the ingress was reconfigured")}
	}
	ctx, end := withGracePeriod(ctx, i.ctx)
	defer end()
	ctx, cancel := context.WithTimeout(ctx, OrderTime)
	defer cancel()
	if len(request.DNSNames) != 1 {
		return nil, certmagic.ErrNoRetry{Err: fmt.Errorf("order for %q: want exactly one name", request.DNSNames)}
	}
	name := request.DNSNames[0]
	before, err := i.loadOrder(ctx, name)
	if err != nil {
		return nil, certmagic.ErrNoRetry{Err: err} // queueStalled picks the name up again
	}
	order, certificate, err := i.tryOrder(ctx, request, before)
	if err != nil && ctx.Err() != nil {
		return nil, certmagic.ErrNoRetry{Err: fmt.Errorf("order a certificate for %s: %w", name, ctx.Err())}
	}
	i.saveOrder(ctx, name, before, order)
	if err != nil {
		i.server.retries.schedule(name, order)
		return nil, certmagic.ErrNoRetry{Err: err}
	}
	return certificate, nil
}

// orderGracePeriod is how long a certificate order may continue after Caddy was reloaded or
// stopped. Aborting the order at once would mean ordering the same certificate twice.
const orderGracePeriod = 30 * time.Second

// withGracePeriod returns a context that is canceled orderGracePeriod after either of the two given
// contexts is done. The caller must call the returned function to release the context.
func withGracePeriod(ctx, other context.Context) (longer context.Context, end func()) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	later := func() { time.AfterFunc(orderGracePeriod, cancel) }
	stops := []func() bool{context.AfterFunc(ctx, later), context.AfterFunc(other, later)}
	return longer, func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
	}
}

// isRejection reports whether err means that the CA rejected the order itself, as opposed to a
// network error, a server error or a rate limit.
func isRejection(err error) bool {
	problem, ok := errors.AsType[acme.Problem](err)
	return ok && problem.Status < http.StatusInternalServerError && problem.Status != http.StatusTooManyRequests &&
		problem.Type != acme.ProblemTypeRateLimited && problem.Type != acme.ProblemTypeServerInternal
}

// tryOrder orders a certificate and returns the updated Order. It places no order while the domain
// is in backoff. If the CA must connect to the domain, and the domain does not point to this cluster,
// the order is put on hold for up to maxHold.
func (i *issuer) tryOrder(ctx context.Context, request *x509.CertificateRequest, order Order) (Order, *certmagic.IssuedCertificate, error) {
	name, options := request.DNSNames[0], &i.server.options
	if !i.server.caddyStorage.mayOrder(name) {
		return order, nil, errors.New("another node has just tried to order the certificate")
	}
	due := !options.Now().Before(order.Next)
	if !due && !order.Held {
		return order, nil, order.postponedError()
	}
	if err := i.DNS.CheckWildcard(name); err != nil {
		return i.failEarly(name, order, err), nil, err
	}
	if i.DNS.Match(name) != nil {
		return i.orderByDNS(ctx, request, order)
	}
	mismatch := i.server.checkDomain(ctx, name)
	if mismatch.Kind != "" && (!due || order.Next.IsZero()) {
		order = order.hold(options.Now(), name, mismatch)
		return order, nil, order.postponedError()
	}
	order, certificate, err := i.placeOrder(ctx, i.byHTTP, request, order)
	if mismatch.Kind != "" && isRejection(err) { // the backoff ends as soon as the domain points to this cluster
		order.Held, order.Mismatch = true, mismatch
	}
	return order, certificate, err
}

// failEarly returns the Order after a failure that occurred before the CA validated anything. The CA
// does not count such a failure, so the staging directory's short backoff applies.
func (i *issuer) failEarly(name string, order Order, err error) Order {
	if cause, ok := errors.AsType[*dns01.Error](err); ok {
		err = cause
	}
	i.server.options.Log.Warn("cannot order a certificate", "domain", name, "error", reasonOf(err))
	return order.fail(i.server.options.Now(), true, err)
}

// placeOrder orders a certificate from the given directories and returns the updated Order.
func (i *issuer) placeOrder(ctx context.Context, from directories, request *x509.CertificateRequest, order Order) (Order, *certmagic.IssuedCertificate, error) {
	name, options := request.DNSNames[0], &i.server.options
	// Try the staging directory first for a domain's first certificate and after failures, but not
	// for a routine renewal. If staging rejects the order, the attempt fails. If staging is merely
	// unavailable, continue with the production CA.
	if from.staging != nil && !order.Staged && (order.Failures > 0 || !i.hasCertificate(ctx, name)) {
		err := issueStaging(ctx, from.staging, request)
		if _, ok := errors.AsType[*dns01.Error](err); ok {
			return i.failEarly(name, order, err), nil, err
		}
		if isRejection(err) {
			options.Log.Warn("the staging CA did not issue a certificate", "domain", name, "error", reasonOf(err))
			return order.fail(options.Now(), true, err), nil, fmt.Errorf("staging: %w", err)
		}
		order.Staged = true
	}
	certificate, err := i.issueReplacing(ctx, from.production, request)
	if _, ok := errors.AsType[*dns01.Error](err); ok {
		return i.failEarly(name, order, err), nil, err
	}
	if err != nil {
		options.Log.Warn("the CA did not issue a certificate", "domain", name, "error", reasonOf(err))
		return order.fail(options.Now(), false, err), nil, err
	}
	options.Log.Info("a certificate was issued", "domain", name)
	return Order{}, certificate, nil
}

// issueStaging orders a certificate from the staging directory and discards it.
func issueStaging(ctx context.Context, staging directory, request *x509.CertificateRequest) error {
	if err := staging.PreCheck(ctx, request.DNSNames, false); err != nil {
		return err
	}
	_, err := staging.Issue(asFirstAttempt(ctx), request)
	return err
}

// asFirstAttempt marks ctx as a first attempt. On later attempts certmagic's issuer would use its
// own staging directory.
func asFirstAttempt(ctx context.Context) context.Context {
	return context.WithValue(ctx, certmagic.AttemptsCtxKey, new(int))
}

// hasCertificate reports whether storage already holds a certificate for the given domain.
func (i *issuer) hasCertificate(ctx context.Context, name string) bool {
	return i.storage.Exists(ctx, certmagic.StorageKeys.SiteCert(i.IssuerKey(), name))
}

// directory returns the URL of the production CA's directory.
func (i *issuer) directory() string {
	if i.CA == "" {
		return certmagic.LetsEncryptProductionCA
	}
	return i.CA
}

// loadOrder reads the stored retry state (Order) of a domain. It returns a fresh Order if the
// record is missing, is unreadable, or belongs to a different CA or to different DNS settings.
func (i *issuer) loadOrder(ctx context.Context, name string) (Order, error) {
	fresh := Order{CA: i.directory(), DNS: i.dnsDigest(name)}
	data, err := i.storage.Load(ctx, OrderKey(name))
	if errors.Is(err, fs.ErrNotExist) {
		return fresh, nil
	}
	if err != nil {
		return fresh, fmt.Errorf("read the order state of %s: %w", name, err)
	}
	var order Order
	if err := json.Unmarshal(data, &order); err != nil || order.CA != fresh.CA || order.DNS != fresh.DNS {
		return fresh, nil //nolint:nilerr // an unreadable record is overwritten
	}
	return order, nil
}

// saveOrder stores a domain's retry state if the state has changed. The zero Order deletes the
// stored record. A write error is only logged, and other nodes then do not learn of the attempt.
func (i *issuer) saveOrder(ctx context.Context, name string, before, order Order) {
	var err error
	switch order {
	case before:
		return
	case Order{}:
		if before.Next.IsZero() && !i.storage.Exists(ctx, OrderKey(name)) { // loadOrder ignores a record for other settings
			return
		}
		err = i.storage.Delete(ctx, OrderKey(name))
	default:
		var data []byte
		if data, err = json.Marshal(order); err == nil {
			err = i.storage.Store(ctx, OrderKey(name), data)
		}
	}
	if err != nil {
		i.server.options.Log.Warn("cannot store the state of a certificate order; other nodes will not see it", "domain", name, "error", err)
	}
}

var (
	_ caddy.Provisioner           = (*issuer)(nil)
	_ caddytls.ConfigSetter       = (*issuer)(nil)
	_ certmagic.Issuer            = (*issuer)(nil)
	_ certmagic.PreChecker        = (*issuer)(nil)
	_ certmagic.Revoker           = (*issuer)(nil)
	_ certmagic.RenewalInfoGetter = (*issuer)(nil)
)
