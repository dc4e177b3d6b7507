package ingress

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// keptInMemory is an in-memory SecretCache.
type keptInMemory map[string][]byte

func (k keptInMemory) Load(key string) (pem []byte, found bool) { pem, found = k[key]; return }
func (k keptInMemory) Keep(key string, pem []byte)              { k[key] = pem }
func (k keptInMemory) Retain(keys map[string]bool) {
	maps.DeleteFunc(k, func(key string, _ []byte) bool { return !keys[key] })
}

// ownPEM returns a certificate and key that are valid for the two hours before end.
func ownPEM(t *testing.T, name string, end time.Time) []byte {
	t.Helper()
	chain, key := selfSigned(t, &x509.Certificate{DNSNames: []string{name}, NotBefore: end.Add(-2 * time.Hour), NotAfter: end})
	return append(chain, key...)
}

// Ending reports the certificates that are overdue for renewal.
func TestEndingCertificates(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	ends := map[string]time.Time{"fresh": now.Add(time.Hour), "soon": now.Add(10 * time.Minute), "spent": now.Add(-time.Minute)}
	own := NewOwnCertificates(func(_ context.Context, c edgestate.Certificate) ([]byte, error) {
		return ownPEM(t, c.Secret+".example.com", ends[c.Secret]), nil
	}, keptInMemory{}, slog.New(slog.DiscardHandler))
	state := &edgestate.State{}
	for secret := range ends {
		state.Certificates = append(state.Certificates, edgestate.Certificate{Deployment: "shop", Secret: secret, Digest: "aa"})
	}
	own.Want(state)
	if got, left := own.fetch(t.Context()); !got || left {
		t.Fatalf("got %t, left %t", got, left)
	}
	want := []edgestate.ExpiringCertificate{
		{Deployment: "shop", Secret: "spent", NotAfter: ends["spent"].UTC()}, {Deployment: "shop", Secret: "soon", NotAfter: ends["soon"].UTC()},
	}
	if diff := cmp.Diff(want, own.Ending(now)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	own.Want(&edgestate.State{})
	if left := own.Ending(now); len(left) != 0 {
		t.Errorf("after the routes were removed: %v", left)
	}
}

// The old certificate is served until its replacement has been fetched.
func TestOwnCertificateIsReplaced(t *testing.T) {
	content := map[string][]byte{"aa": ownPEM(t, "own.example.com", time.Now().Add(time.Hour))}
	open := func(_ context.Context, c edgestate.Certificate) ([]byte, error) {
		if content[c.Digest] == nil {
			return nil, errors.New("jacod is away")
		}
		return content[c.Digest], nil
	}
	kept := keptInMemory{}
	own := NewOwnCertificates(open, kept, slog.New(slog.DiscardHandler))
	want := func(digests ...string) {
		state := &edgestate.State{}
		for _, digest := range digests {
			state.Certificates = append(state.Certificates, edgestate.Certificate{Deployment: "shop", Secret: "own", Digest: digest})
		}
		own.Want(state)
	}
	serves := func(when, digest string) {
		t.Helper()
		var got [][]byte
		for _, c := range own.Certificates() {
			got = append(got, c.Chain)
		}
		if digest == "" && len(got) == 0 || len(got) == 1 && bytes.Equal(got[0], content[digest]) {
			return
		}
		t.Errorf("%s: %d certificates serve, want that of %q alone", when, len(got), digest)
	}
	want("aa")
	own.fetch(t.Context())
	serves("at first", "aa")
	want("bb")
	serves("while the next one is missing", "aa")
	own.fetch(t.Context())
	serves("when the replacement cannot be fetched", "aa")
	if own.Problem() == nil {
		t.Error("the missing replacement is not reported")
	}
	content["bb"] = ownPEM(t, "own.example.com", time.Now().Add(time.Hour))
	own.fetch(t.Context())
	serves("when it is here", "bb")
	own = NewOwnCertificates(open, kept, slog.New(slog.DiscardHandler)) // simulate a restart
	want("bb")
	serves("after a restart", "bb")
	want()
	serves("when no route names it", "")
	if len(kept) != 0 {
		t.Errorf("%d certificates are kept that no route names", len(kept))
	}
}

// TestFailingCertificateBacksOff also checks that the backoff does not delay another certificate.
func TestFailingCertificateBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, attempts := time.Now(), map[string][]time.Duration{}
		own := NewOwnCertificates(func(_ context.Context, c edgestate.Certificate) ([]byte, error) {
			attempts[c.Secret] = append(attempts[c.Secret], time.Since(start))
			return nil, errors.New("jacod is not running")
		}, keptInMemory{}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithTimeout(t.Context(), 3100*time.Millisecond)
		defer cancel()
		go func() {
			for range 30 { // every state repeats the missing certificate
				own.Want(&edgestate.State{Certificates: []edgestate.Certificate{{Secret: "old"}}})
				wait.Sleep(ctx, 100*time.Millisecond)
			}
			own.Want(&edgestate.State{Certificates: []edgestate.Certificate{{Secret: "old"}, {Secret: "new"}}})
		}()
		own.Run(ctx, func() error { return nil })
		const ms = time.Millisecond
		if got, want := attempts["old"], []time.Duration{0, 250 * ms, 750 * ms, 1750 * ms, 3000 * ms}; !slices.Equal(got, want) {
			t.Errorf("attempts for the failing certificate at %v, want %v", got, want)
		}
		if got, want := attempts["new"], []time.Duration{3000 * ms}; !slices.Equal(got, want) {
			t.Errorf("attempts for the new certificate at %v, want %v", got, want)
		}
	})
}
