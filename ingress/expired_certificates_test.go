package ingress

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"sync"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// storageWithExpired returns a storage with the internal CA, and a certificate for each name that expired 20 days ago.
func storageWithExpired(t *testing.T, names ...string) *authorityStorage {
	t.Helper()
	s := newAuthorityStorage(t)
	load := func(key string) []byte { return rig.Must[[]byte](t)(s.Load(t.Context(), key)) }
	pair := func(certificate, key string) tls.Certificate {
		return rig.Must[tls.Certificate](t)(tls.X509KeyPair(load(certificate), load(key)))
	}
	for _, name := range names {
		w := start(t, func(o *Options) { o.Storage = s })
		s.waitSigned(w, name)
		w.end()
		key := certmagic.StorageKeys.SiteCert(authorityID, name)
		leaf := pair(key, certmagic.StorageKeys.SitePrivateKey(authorityID, name)).Leaf
		leaf.NotBefore = time.Now().AddDate(0, 0, -21)
		leaf.NotAfter = time.Now().AddDate(0, 0, -20)
		issuer := pair(authorityKey("intermediate.crt"), authorityKey("intermediate.key"))
		der, err := x509.CreateCertificate(rand.Reader, leaf, issuer.Leaf, leaf.PublicKey, issuer.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		expired := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		if err := s.Store(t.Context(), key, expired); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// interruptedRenewal is a storage that calls a function when the first renewal is about to read the old certificate.
type interruptedRenewal struct {
	certmagic.Storage
	once      sync.Once
	interrupt func(context.Context)
}

func (s *interruptedRenewal) Lock(ctx context.Context, name string) error {
	if IsOrder(name) {
		s.once.Do(func() { s.interrupt(ctx) })
	}
	return s.Storage.Lock(ctx, name)
}

// deleteExpired runs Caddy's cleanup of a storage.
func deleteExpired(ctx context.Context, t *testing.T, storage certmagic.Storage) {
	if err := certmagic.CleanStorage(ctx, storage, certmagic.CleanStorageOptions{ExpiredCerts: true}); err != nil {
		t.Error(err)
	}
}

// A server that was off for weeks renews its certificates while Caddy's cleanup runs.
func TestCleanupKeepsCertificatesInUse(t *testing.T) {
	const used, unused = "used.internal", "unused.internal"
	s := storageWithExpired(t, used, unused)
	storage := &interruptedRenewal{Storage: s}
	w := start(t, func(o *Options) {
		o.Storage = storage
		o.RenewInterval = time.Hour // the first renewal must succeed
	})
	storage.interrupt = func(ctx context.Context) { deleteExpired(ctx, t, w.server.caddyStorage) }
	s.waitSigned(w, used)
	if s.Exists(t.Context(), certmagic.StorageKeys.SiteCert(authorityID, unused)) {
		t.Error("the cleanup kept the expired certificate of a domain without a route")
	}
}

// The cleanup of a node that runs an older release, or that has other routes, can still delete a certificate in use.
func TestDeletedCertificateIsReplaced(t *testing.T) {
	const name = "deleted.internal"
	s := storageWithExpired(t, name)
	storage := &interruptedRenewal{Storage: s}
	storage.interrupt = func(ctx context.Context) { deleteExpired(ctx, t, s) }
	s.waitSigned(start(t, func(o *Options) {
		o.Storage = storage
		o.RenewInterval = 100 * time.Millisecond
	}), name)
}
