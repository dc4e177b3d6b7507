package edge

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/ingress/storage"
)

// certificatesDirectory is the subdirectory of the edge's directory that caches certificates for
// use while jacod is unavailable.
const certificatesDirectory = "certificates"

// OpenCertificates returns the edge's certificate storage, which jacod serves through link. Its
// cache is in the edge's directory, encrypted with the node key from the data directory.
func OpenCertificates(directory, dataDir string, link *rpc.StorageLink, logger *slog.Logger) (*storage.Storage, error) {
	logger = logger.With("component", "certificates")
	cache, err := openSecretCache(filepath.Join(directory, certificatesDirectory), dataDir, logger)
	if err != nil {
		return nil, err
	}
	return storage.New(linkBackend{link}, cache.disk, rand.Reader, logger, storage.DefaultConfig())
}

// nodeSealer encrypts values to this node's key. It loads the key lazily, because the node may join
// or rejoin a cluster while the edge runs.
type nodeSealer struct {
	load func() (*identity.Identity, error)

	mu sync.Mutex // guards the field below
	id *identity.Identity
}

var _ storage.Sealer = (*nodeSealer)(nil)

// KeptName returns the name under which a value in the disk cache is encrypted. The ciphertext is
// bound to that name, which cannot collide with a name in the cluster state.
func KeptName(key string) string { return "kept/" + key }

// identity returns the node's identity. The identity is read from disk on first use, and again if
// reload is true.
func (s *nodeSealer) identity(reload bool) (*identity.Identity, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.id != nil && !reload {
		return s.id, nil
	}
	id, err := s.load()
	if err != nil {
		return nil, err
	}
	s.id = id
	return id, nil
}

// Seal implements storage.Sealer.
func (s *nodeSealer) Seal(name string, plaintext []byte) ([]byte, error) {
	id, err := s.identity(false)
	if err != nil {
		return nil, err
	}
	item, err := identity.Seal(KeptName(name), plaintext, map[string]string{id.Node(): id.Recipient()})
	return item.Ciphertext, err
}

// Open implements storage.Sealer.
func (s *nodeSealer) Open(name string, ciphertext []byte) ([]byte, error) {
	item := cluster.SealedItem{Name: KeptName(name), Ciphertext: ciphertext}
	for reload := false; ; reload = true {
		id, err := s.identity(reload)
		if err != nil {
			return nil, err
		}
		plaintext, err := id.Open(item)
		if !errors.Is(err, identity.ErrNotRecipient) || reload {
			return plaintext, err
		}
	}
}

// linkBackend implements storage.Backend by sending requests to jacod.
type linkBackend struct{ link *rpc.StorageLink }

var _ storage.Backend = linkBackend{}

// request sends q to jacod and translates RPC errors into the errors of package storage. The
// parameter wait decides what happens while jacod is not connected: the request either waits or
// fails at once. Reads do not wait.
func (b linkBackend) request(ctx context.Context, q *rpc.StorageQuestion, wait bool) (rpc.StorageAnswer, error) {
	answer, err := b.link.Ask(ctx, q, wait)
	switch {
	case errors.Is(err, rpc.ErrUnreachable):
		err = fmt.Errorf("%w: %w", storage.ErrAway, err)
	case errors.Is(err, rpc.ErrStorageHeld):
		err = fmt.Errorf("%w: %w", storage.ErrHeld, err)
	case errors.Is(err, rpc.ErrStorageLost):
		err = fmt.Errorf("%w: %w", storage.ErrLost, err)
	}
	return answer, err
}

func toStorageEntry(e rpc.StorageEntry) storage.Entry {
	return storage.Entry{Key: e.Key, Modified: e.Modified, Size: e.Size, Directory: e.Directory}
}

// Load implements storage.Backend.
func (b linkBackend) Load(ctx context.Context, key string) (storage.Value, error) {
	answer, err := b.request(ctx, &rpc.StorageQuestion{Operation: rpc.StorageLoad, Key: key}, false)
	value := storage.Value{Data: answer.Value}
	if len(answer.Entries) == 1 {
		value.Modified = answer.Entries[0].Modified
	}
	return value, err
}

// List implements storage.Backend.
func (b linkBackend) List(ctx context.Context, path string, recursive bool) ([]storage.Entry, error) {
	answer, err := b.request(ctx, &rpc.StorageQuestion{Operation: rpc.StorageList, Key: path, Recursive: recursive}, false)
	var out []storage.Entry
	for _, e := range answer.Entries {
		out = append(out, toStorageEntry(e))
	}
	return out, err
}

// Stat implements storage.Backend.
func (b linkBackend) Stat(ctx context.Context, key string) (storage.Entry, error) {
	answer, err := b.request(ctx, &rpc.StorageQuestion{Operation: rpc.StorageStat, Key: key}, false)
	if err != nil {
		return storage.Entry{}, err
	}
	if len(answer.Entries) != 1 {
		return storage.Entry{}, fmt.Errorf("stat %s: jacod returned %d entries, want 1", key, len(answer.Entries))
	}
	return toStorageEntry(answer.Entries[0]), nil
}

// Write implements storage.Backend.
func (b linkBackend) Write(ctx context.Context, change storage.Change) error {
	q := &rpc.StorageQuestion{
		Operation: rpc.StorageStore, Key: change.Key, Value: change.Value, Request: cluster.RequestID(change.Request),
	}
	if change.Delete {
		q.Operation = rpc.StorageDelete
	}
	_, err := b.request(ctx, q, true)
	return err
}

// Lock implements storage.Backend.
func (b linkBackend) Lock(ctx context.Context, wish storage.Wish) (token uint64, err error) {
	q := &rpc.StorageQuestion{Operation: rpc.StorageLock, Key: wish.Lock, Try: wish.Try, Request: cluster.RequestID(wish.Request)}
	if wish.Release != 0 {
		q.Operation, q.Fences = rpc.StorageRelease, []cluster.CertificateFence{{Lock: wish.Lock, Token: wish.Release}}
	}
	answer, err := b.request(ctx, q, true)
	return answer.Token, err
}

// ownCertificate asks jacod to decrypt a user-supplied certificate.
func (b linkBackend) ownCertificate(ctx context.Context, certificate edgestate.Certificate) ([]byte, error) {
	answer, err := b.request(ctx, &rpc.StorageQuestion{Operation: rpc.StorageOwn, Key: certificate.Key()}, false)
	return answer.Value, err
}

// passwordFile asks jacod to decrypt an htpasswd file. It waits for jacod to connect.
func (b linkBackend) passwordFile(ctx context.Context, file edgestate.PasswordFile) ([]byte, error) {
	answer, err := b.request(ctx, &rpc.StorageQuestion{Operation: rpc.StoragePasswords, Key: file.Key()}, true)
	return answer.Value, err
}

// secret asks jacod to decrypt the ACME external account binding key.
func (b linkBackend) secret(ctx context.Context, secret string) ([]byte, error) {
	answer, err := b.request(ctx, &rpc.StorageQuestion{Operation: rpc.StorageSecret, Key: secret}, true)
	return answer.Value, err
}
