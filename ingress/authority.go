package ingress

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddypki"
)

// The internal CA signs the certificates of routes with `tls: internal`. It consists of a root and
// an intermediate certificate with their keys, which all ingress nodes read from storage.
//
// Caddy creates missing parts of the CA and renews expiring parts without any locking. If two nodes
// did so at once, one node's certificate could be stored with the other node's key. Caddy's own
// renewal is therefore disabled. To renew the CA, one node takes a lock, deletes the parts that
// must be replaced, and reloads Caddy, which recreates the parts.

const (
	// authorityID is the CA's ID in Caddy.
	authorityID = "local"
	// authorityName is the CA's name in its certificates.
	authorityName = "JACO Local Authority"
	// authorityLock is held by the node that creates or renews the CA.
	authorityLock = "make_authority"
	// authorityLockTimeout limits the wait for authorityLock.
	authorityLockTimeout = 15 * time.Second
	// authorityRetryDelay is the minimum time between reloads while the renewal of the intermediate
	// certificate is overdue.
	authorityRetryDelay = 10 * time.Minute
	// renewalWindow decides when an intermediate certificate is renewed: when 1/renewalWindow of
	// its lifetime is left. Caddy's intermediates last 7 days, so the time left is well over the 12
	// hours that a leaf certificate lasts.
	renewalWindow = 5
	// rootWindow is how long before its expiry the root certificate is replaced, together with the
	// intermediate. Caddy does not load a root that expires within the lifetime of an intermediate.
	rootWindow = 30 * 24 * time.Hour
	// neverRenew is a renewal window ratio that effectively disables Caddy's own renewal. A ratio
	// of 0 would select Caddy's default.
	neverRenew = 1e-9
)

// AuthorityRoot is the storage key of the internal CA's root certificate, which clients must trust.
const AuthorityRoot = "pki/authorities/" + authorityID + "/root.crt"

// authorityKey returns the storage key under which Caddy stores a part of the CA.
func authorityKey(part string) string { return path.Join(path.Dir(AuthorityRoot), part) }

// renewalOf returns the time at which an intermediate certificate is due for renewal.
func renewalOf(c *x509.Certificate) time.Time {
	return c.NotAfter.Add(-c.NotAfter.Sub(c.NotBefore) / renewalWindow)
}

// authorityState describes the internal CA as found in storage.
type authorityState struct {
	// remove lists the storage keys to delete so that Caddy recreates the missing or expiring
	// parts.
	remove []string
	// usable is true if the CA can still sign certificates, even if some parts are due for renewal.
	usable bool
}

func (a authorityState) upToDate() bool { return a.usable && len(a.remove) == 0 }

// readAuthority reads the state of the internal CA from storage.
func (s *Server) readAuthority(ctx context.Context) (authorityState, error) {
	now, signer := s.options.Now(), authorityKey("intermediate.crt")
	root, err := s.readPair(ctx, AuthorityRoot, authorityKey("root.key"))
	if err != nil {
		return authorityState{}, err
	}
	if root == nil || now.After(root.NotAfter.Add(-rootWindow)) {
		return authorityState{remove: []string{AuthorityRoot, signer}, usable: root != nil}, nil
	}
	intermediate, err := s.readPair(ctx, signer, authorityKey("intermediate.key"))
	if err != nil {
		return authorityState{}, err
	}
	if intermediate == nil || !now.Before(renewalOf(intermediate)) || isEarly(intermediate, root, now) {
		return authorityState{remove: []string{signer}, usable: intermediate != nil}, nil
	}
	return authorityState{usable: true}, nil
}

// readPair loads a certificate and checks that it matches its key. It returns nil if the
// certificate or the key is missing, or if the two do not match. A storage failure is returned as
// an error. Treating the failure as a missing key would replace the root that clients trust.
func (s *Server) readPair(ctx context.Context, certificate, key string) (*x509.Certificate, error) {
	var parts [2][]byte
	for i, name := range []string{certificate, key} {
		value, err := s.options.Storage.Load(ctx, name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil //nolint:nilnil // a missing pair is created
		}
		if err != nil {
			return nil, fmt.Errorf("read the internal CA: %w", err)
		}
		parts[i] = value
	}
	pair, err := tls.X509KeyPair(parts[0], parts[1])
	if err != nil {
		return nil, nil //nolint:nilnil,nilerr // an invalid pair is recreated
	}
	return pair.Leaf, nil
}

// prepareAuthority ensures that no other node creates or renews the internal CA while this node
// loads Caddy. The caller must call the returned function after Caddy has loaded.
func (s *Server) prepareAuthority(ctx context.Context, plan Plan) (unlock func(), err error) {
	nothing := func() {}
	if len(plan.Internal) == 0 {
		return nothing, nil
	}
	state, err := s.readAuthority(ctx)
	if err != nil || state.upToDate() {
		return nothing, err
	}
	waiting, cancel := context.WithTimeout(ctx, authorityLockTimeout)
	defer cancel()
	if err := s.options.Storage.Lock(waiting, authorityLock); err != nil {
		if state.usable {
			s.options.Log.Warn("cannot lock the internal CA; postponing its renewal", "error", err)
			return nothing, nil
		}
		return nothing, fmt.Errorf("lock the internal CA to create it: %w", err)
	}
	release := func() {
		if err := s.options.Storage.Unlock(context.WithoutCancel(ctx), authorityLock); err != nil {
			s.options.Log.Warn("cannot release the lock on the internal CA; it will expire", "error", err)
		}
	}
	if state, err = s.readAuthority(ctx); err == nil { // another node may have renewed the CA while this node waited for the lock
		for _, key := range state.remove {
			if err = s.options.Storage.Delete(ctx, key); err != nil && !errors.Is(err, fs.ErrNotExist) {
				err = fmt.Errorf("delete the outdated parts of the internal CA: %w", err)
				break
			}
			err = nil
		}
	}
	if err != nil {
		release()
		return nothing, err
	}
	return func() {
		// The storage caches only what it reads, and an edge that restarts without jacod needs the CA.
		if _, err := s.readAuthority(ctx); err != nil {
			s.options.Log.Warn("cannot cache the new internal CA; the edge will need jacod for its next start", "error", err)
		}
		release()
	}, nil
}

// authorityOf returns the internal CA of the configuration that Caddy is loading, or nil if it has
// none.
func authorityOf(ctx caddy.Context) (*caddypki.CA, error) {
	app, err := ctx.AppIfConfigured("pki")
	if errors.Is(err, caddy.ErrNotConfigured) {
		return nil, nil //nolint:nilnil // no internal CA is configured
	}
	if err != nil {
		return nil, fmt.Errorf("find pki app: %w", err)
	}
	pki, ok := app.(*caddypki.PKI)
	if !ok {
		return nil, fmt.Errorf("pki app is a %T", app)
	}
	return pki.GetCA(ctx, authorityID)
}

// nextRenewal returns when Caddy must be reloaded to renew the internal CA that Caddy has just
// loaded. It returns the zero time if no internal CA is configured.
func nextRenewal(authority *caddypki.CA, now time.Time) time.Time {
	if authority == nil {
		return time.Time{}
	}
	intermediate := authority.IntermediateCertificateChain()[0]
	public, ok := intermediate.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	if !ok || !public.Equal(authority.IntermediateKey().Public()) { // Caddy read the pair while another node was replacing it
		return now.Add(retryInterval)
	}
	due := renewalOf(intermediate)
	if earliest := now.Add(authorityRetryDelay); due.Before(earliest) {
		return earliest
	}
	return due
}
