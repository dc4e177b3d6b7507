package ingress

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddytls"
	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/cluster"
)

// isEarly reports whether the internal CA issued a certificate while the clock was ahead. If not even the root is valid
// yet, the clock is behind instead.
func isEarly(c, root *x509.Certificate, now time.Time) bool {
	return c.NotBefore.Sub(now) > cluster.ClockTolerance && !now.Before(root.NotBefore)
}

// dropEarlyCertificates removes the certificates of the internal CA that are not valid yet, because certmagic would never
// renew them. It reports whether the caller must apply the plan again.
func (a *applier) dropEarlyCertificates(ctx context.Context) bool {
	if !a.running || a.apps.authority == nil {
		return false
	}
	s := a.server
	early := slices.DeleteFunc(slices.Clone(a.current.Internal), func(name string) bool {
		return !slices.ContainsFunc(caddytls.AllMatchingCertificates(name), func(c certmagic.Certificate) bool {
			return slices.Contains(c.Names, name) && isEarly(c.Leaf, a.apps.authority.RootCertificate(), s.options.Now())
		})
	})
	if len(early) == 0 {
		return false
	}
	s.options.Log.Warn("replacing certificates that are not valid yet; a clock was probably ahead", "domains", early)
	if err := a.unload(ctx, early); err != nil {
		s.options.Log.Error("cannot replace the certificates; will retry", "error", err)
	}
	return true
}

// unload deletes certificates of the internal CA from the storage and from Caddy's cache.
func (a *applier) unload(ctx context.Context, names []string) error {
	for _, name := range names {
		err := a.server.options.Storage.Delete(ctx, certmagic.StorageKeys.SiteCert(authorityID, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete the certificate of %s: %w", name, err)
		}
	}
	without := a.current
	without.Internal = missing(without.Internal, names)
	return a.load(ctx, without, a.certificates)
}
