package storage

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/certmagic"
)

// fakeSealer is a Sealer that only inverts the bits.
type fakeSealer struct{ refuse atomic.Bool }

var errSealer = errors.New("another key")

func (p *fakeSealer) Seal(name string, plaintext []byte) ([]byte, error) {
	if p.refuse.Load() {
		return nil, errSealer
	}
	return invertBits(append([]byte(name+"\x00"), plaintext...)), nil
}

func (p *fakeSealer) Open(name string, ciphertext []byte) ([]byte, error) {
	out, found := bytes.CutPrefix(invertBits(ciphertext), []byte(name+"\x00"))
	if p.refuse.Load() || !found {
		return nil, errSealer
	}
	return out, nil
}

func invertBits(b []byte) []byte {
	out := make([]byte, len(b))
	for i := range b {
		out[i] = ^b[i]
	}
	return out
}

var discard = slog.New(slog.DiscardHandler)

func newDisk(t testing.TB, directory string, sealer Sealer) *Disk {
	t.Helper()
	d, err := OpenDisk(directory, sealer, discard)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func newStorage(t testing.TB, backend Backend) *Storage {
	t.Helper()
	return newStorageWithCache(t, backend, newDisk(t, t.TempDir(), &fakeSealer{}))
}

func newStorageWithCache(t testing.TB, backend Backend, cache Cache) *Storage {
	t.Helper()
	s, err := New(backend, cache, rand.Reader, discard, DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestContract runs the same conformance checks against Storage and certmagic's FileStorage.
func TestContract(t *testing.T) {
	for name, s := range map[string]certmagic.Storage{
		"cluster": newStorage(t, newMemory()),
		"files":   &certmagic.FileStorage{Path: t.TempDir()},
	} {
		t.Run(name, func(t *testing.T) { Conform(t, s) })
	}
}

// Conform checks that s meets the contract of certmagic.Storage.
func Conform(t *testing.T, s certmagic.Storage) {
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	missing := func(what string) {
		t.Helper()
		if _, err := s.Load(ctx, what); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("load %s: %v", what, err)
		}
		if _, err := s.Stat(ctx, what); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("stat %s: %v", what, err)
		}
		if _, err := s.List(ctx, what, true); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("list %s: %v", what, err)
		}
		if s.Exists(ctx, what) {
			t.Errorf("%s exists", what)
		}
		must(s.Delete(ctx, what))
	}
	missing("acme/none")
	keys := []string{"acme/ca/users/a@b.c/a.json", "acme/ca/users/a@b.c/a.key", "acme/ca/tokens/x.json", "acme/cab", "last_clean.json"}
	for _, key := range keys {
		must(s.Store(ctx, key, []byte("old")))
		must(s.Store(ctx, key, []byte("value of "+key)))
		got, err := s.Load(ctx, key)
		if err != nil || string(got) != "value of "+key {
			t.Errorf("load %s: %q, %v", key, got, err)
		}
		info, err := s.Stat(ctx, key)
		if err != nil || info.Key != key || !info.IsTerminal || info.Size != int64(len(got)) || info.Modified.IsZero() {
			t.Errorf("stat %s: %+v, %v", key, info, err)
		}
	}
	must(s.Store(ctx, "empty", nil))
	if got, err := s.Load(ctx, "empty"); err != nil || len(got) != 0 {
		t.Errorf("an empty value: %q, %v", got, err)
	}
	must(s.Delete(ctx, "empty"))
	if info, err := s.Stat(ctx, "acme/ca"); err != nil || info.IsTerminal || info.Key != "acme/ca" || !s.Exists(ctx, "acme/ca") {
		t.Errorf("a directory: %+v, %v", info, err)
	}
	for _, c := range []struct {
		path      string
		recursive bool
		want      string
	}{
		{"", false, "acme last_clean.json"},
		{"acme", false, "acme/ca acme/cab"},
		{"acme/ca", false, "acme/ca/tokens acme/ca/users"},
		{"acme/ca/users/a@b.c", false, "acme/ca/users/a@b.c/a.json acme/ca/users/a@b.c/a.key"},
		{"acme/ca", true, "acme/ca/tokens acme/ca/tokens/x.json acme/ca/users acme/ca/users/a@b.c acme/ca/users/a@b.c/a.json acme/ca/users/a@b.c/a.key"},
		{"last_clean.json", true, ""},
	} {
		got, err := s.List(ctx, c.path, c.recursive)
		slices.Sort(got)
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("list %q, recursive %t: %q, %v", c.path, c.recursive, got, err)
		}
	}
	must(s.Delete(ctx, "acme/ca"))
	for _, key := range keys[:3] {
		missing(key)
	}
	if got, err := s.Load(ctx, "acme/cab"); err != nil || len(got) == 0 {
		t.Errorf("sibling of the deleted directory: %q, %v", got, err)
	}
}

func TestLockIsExclusive(t *testing.T) {
	backend := newMemory()
	var inside, entered atomic.Int32
	var workers sync.WaitGroup
	for range 3 {
		s := newStorage(t, backend)
		for range 4 {
			workers.Go(func() {
				for range 20 {
					if err := s.Lock(t.Context(), "l"); err != nil {
						t.Error(err)
						return
					}
					if inside.Add(1) != 1 {
						t.Error("two goroutines hold the same lock")
					}
					entered.Add(1)
					inside.Add(-1)
					if err := s.Unlock(t.Context(), "l"); err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	workers.Wait()
	if n := entered.Load(); n != 240 {
		t.Errorf("the lock was held %d times", n)
	}
	if len(backend.locks) != 0 {
		t.Errorf("left locked: %v", backend.locks)
	}
}

func TestLockHonoursItsContext(t *testing.T) {
	backend := newMemory()
	one, two := newStorage(t, backend), newStorage(t, backend)
	if err := one.Lock(t.Context(), "l"); err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*Storage{"the same process": one, "another": two} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		if err := s.Lock(ctx, "l"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: %v", name, err)
		}
		cancel()
		if ok, err := s.TryLock(t.Context(), "l"); ok || err != nil {
			t.Errorf("%s tried: %t, %v", name, ok, err)
		}
	}
	if err := two.Unlock(t.Context(), "l"); err == nil {
		t.Error("Unlock succeeded for a lock that is not held")
	}
	if err := one.Unlock(t.Context(), "l"); err != nil {
		t.Fatal(err)
	}
	if ok, err := two.TryLock(t.Context(), "l"); !ok || err != nil {
		t.Errorf("a free lock: %t, %v", ok, err)
	}
	if len(one.held) != 0 {
		t.Errorf("left behind: %v", one.held)
	}
}

// A node that waited for another node's order does not hold the cluster-wide lock afterwards.
func TestWaitForAnotherNodesOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newMemory()
		one, two := newStorage(t, backend), newStorage(t, backend)
		ctx := t.Context()
		if err := one.Lock(ctx, "order x"); err != nil || !one.Holds("order x") || two.Holds("order x") {
			t.Fatalf("%v, one has it: %t, two: %t", err, one.Holds("order x"), two.Holds("order x"))
		}
		var waits sync.WaitGroup
		waits.Go(func() {
			if err := two.Lock(ctx, "order x"); err != nil || two.Holds("order x") {
				t.Errorf("after the wait: %v, two has it: %t", err, two.Holds("order x"))
			}
		})
		synctest.Wait()
		if err := one.Unlock(ctx, "order x"); err != nil || one.Holds("order x") {
			t.Errorf("%v, one has it still: %t", err, one.Holds("order x"))
		}
		waits.Wait()
		if ok, err := two.TryLock(ctx, "order x"); ok || err != nil {
			t.Errorf("another task of the process: %t, %v", ok, err)
		}
		if err := two.Unlock(ctx, "order x"); err != nil || backend.token != 1 {
			t.Errorf("%v, %d locks were given", err, backend.token)
		}
		if err := two.Lock(ctx, "order x"); err != nil || !two.Holds("order x") {
			t.Errorf("the next time: %v, two has it: %t", err, two.Holds("order x"))
		}
	})
}

// After a lost response, the request is retried with the same ID and applied once. If the backend
// stays unavailable, the write fails after Config.Patience.
func TestChangeHappensOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newMemory()
		s := newStorage(t, backend)
		backend.drop = 2
		if err := s.Store(t.Context(), "k", []byte("v")); err != nil || backend.writes != 1 {
			t.Errorf("%v, it was written %d times", err, backend.writes)
		}
		backend.drop = 2
		if err := s.Lock(t.Context(), "l"); err != nil || s.held["l"].token != backend.token || backend.token != 1 {
			t.Errorf("%v, the lock is %+v, %d were given", err, s.held["l"], backend.token)
		}
		backend.set(func() { backend.away = true })
		var waits sync.WaitGroup
		waits.Go(func() {
			if err := s.Store(t.Context(), "k", []byte("w")); err != nil {
				t.Errorf("store during a brief outage: %v", err)
			}
		})
		synctest.Wait()
		backend.set(func() { backend.away = false })
		waits.Wait()
		backend.set(func() { backend.away = true })
		begun := time.Now()
		if err := s.Store(t.Context(), "k", []byte("x")); !errors.Is(err, ErrAway) || time.Since(begun) != s.config.Patience {
			t.Errorf("store during an outage: %v after %v", err, time.Since(begun))
		}
	})
}

// While the backend is unavailable, values that were loaded earlier are served from the cache, also
// after a restart. The cache files are private and encrypted.
func TestReadsWhileBackendIsUnavailable(t *testing.T) {
	backend, sealer, directory := newMemory(), &fakeSealer{}, filepath.Join(t.TempDir(), "kept")
	ctx := t.Context()
	s := newStorageWithCache(t, backend, newDisk(t, directory, sealer))
	const secret = "the private key"
	for _, key := range []string{"c/i/d/d.crt", "c/i/d/d.key", "c/i/e/e.crt", "never-loaded"} {
		if err := s.Store(ctx, key, []byte(secret)); err != nil {
			t.Fatal(err)
		}
		if key != "never-loaded" {
			if _, err := s.Load(ctx, key); err != nil {
				t.Fatal(err)
			}
		}
	}
	files, err := filepath.Glob(filepath.Join(directory, "*"))
	if err != nil || len(files) != 3 {
		t.Fatalf("files %q, %v", files, err)
	}
	for _, file := range append(files, directory) {
		info, err := os.Stat(file)
		if err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s: mode %v, %v", file, info.Mode(), err)
		}
		if data, err := os.ReadFile(file); err == nil && bytes.Contains(data, []byte(secret)) {
			t.Errorf("%s holds the secret", file)
		}
	}
	if err := s.Delete(ctx, "c/i/e"); err != nil {
		t.Fatal(err)
	}
	backend.set(func() { backend.away = true })
	if err := os.WriteFile(filepath.Join(directory, "damaged"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	s = newStorageWithCache(t, backend, newDisk(t, directory, sealer))
	if got, err := s.Load(ctx, "c/i/d/d.key"); err != nil || string(got) != secret {
		t.Errorf("load from the cache: %q, %v", got, err)
	}
	for _, key := range []string{"never-loaded", "c/i/e/e.crt"} {
		if got, err := s.Load(ctx, key); !errors.Is(err, ErrAway) || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("load %s, which is not cached: %q, %v", key, got, err)
		}
	}
	if got, err := s.List(ctx, "c/i", false); err != nil || !slices.Equal(got, []string{"c/i/d"}) {
		t.Errorf("list from the cache: %q, %v", got, err)
	}
	if info, err := s.Stat(ctx, "c/i/d/d.crt"); err != nil || info.Size != int64(len(secret)) || info.Modified.IsZero() || !s.Exists(ctx, "c/i/d") {
		t.Errorf("stat from the cache: %+v, %v", info, err)
	}
	if _, err := os.Stat(filepath.Join(directory, "damaged")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the damaged file: %v", err)
	}
	sealer.refuse.Store(true)
	if got, err := s.Load(ctx, "c/i/d/d.key"); !errors.Is(err, ErrAway) {
		t.Errorf("load a value encrypted with another key: %q, %v", got, err)
	}
}

func TestPrune(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newMemory()
		one, two := newStorage(t, backend), newStorage(t, backend)
		for _, key := range []string{"a/b", "a/c"} {
			if err := one.Store(t.Context(), key, []byte("v")); err != nil {
				t.Fatal(err)
			}
			if _, err := one.Load(t.Context(), key); err != nil {
				t.Fatal(err)
			}
		}
		if err := two.Delete(t.Context(), "a/b"); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), one.config.Prune+time.Second)
		defer cancel()
		if err := one.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if kept := one.cache.Entries(); len(kept) != 1 || kept[0].Key != "a/c" {
			t.Errorf("kept: %+v", kept)
		}
	})
}
