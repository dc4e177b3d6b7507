package identity

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/diskstore"
)

// The files of a node's identity.
const (
	keyFile  = "node.key"
	certFile = "node.crt"
	caFile   = "ca.crt"
	sealFile = "seal.key"
	// historyFile lists earlier CAs. It exists only after a CA rotation.
	historyFile = "ca-history.crt"

	fileMode = 0o600
	dirMode  = 0o700
	// maxFileSize is the size limit for an identity file. Valid files are much smaller.
	maxFileSize = 64 << 10
)

// Errors of Store.
var (
	// ErrNoIdentity is returned if the directory contains no complete identity, because the node
	// has never created or joined a cluster.
	ErrNoIdentity = errors.New("this node has no identity yet")
	// ErrExists is returned by Create and Admit if a complete identity already exists.
	ErrExists = errors.New("this node already has an identity")
	// ErrExposed is returned if other users could read or replace a private key.
	ErrExposed = errors.New("open to other users")
	// ErrUnreadable is returned for a file that cannot be read or written.
	ErrUnreadable = errors.New("unreadable")
)

// Store keeps a node's identity in a dedicated directory. The files have mode 0600, and the
// directory has mode 0700. Only one process may use it at a time.
type Store struct {
	dir   string
	clock func() time.Time
	rand  io.Reader
}

// NewStore returns a Store for dir. It does not access the disk.
func NewStore(dir string, clock func() time.Time, rand io.Reader) *Store {
	return &Store{dir: dir, clock: clock, rand: rand}
}

// Create generates keys for a new node, issues the node's certificate with the given CA, and stores
// the identity with Admit.
func (s *Store) Create(authority *Authority, node string) (*Identity, error) {
	candidate, err := NewCandidate(s.rand)
	if err != nil {
		return nil, fmt.Errorf("create identity of node %s: %w", node, err)
	}
	cert, err := authority.Issue(node, candidate.PublicKey(), s.clock(), s.rand)
	if err != nil {
		return nil, fmt.Errorf("create identity of node %s: %w", node, err)
	}
	return s.Admit(candidate, node, authority.CertificatePEM(), cert)
}

// Load reads the identity and checks that its files are consistent. Errors wrap ErrNoIdentity,
// ErrExposed, ErrUnreadable, ErrBadKey or ErrBadCertificate, and name the file and the remedy.
func (s *Store) Load() (*Identity, error) {
	if _, err := os.Lstat(s.path(certFile)); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("load identity from %s: %w: run jaco bootstrap init or jaco bootstrap join", s.dir, ErrNoIdentity)
	}
	if err := s.checkMode(s.dir, 0o022, "0700"); err != nil {
		return nil, fmt.Errorf("load identity: %w", err)
	}
	var f files
	for _, step := range []struct {
		name   string
		data   *[]byte
		secret bool
	}{{keyFile, &f.key, true}, {sealFile, &f.seal, true}, {caFile, &f.ca, false}, {certFile, &f.cert, false}} {
		data, err := s.read(step.name, step.secret)
		if err != nil {
			return nil, fmt.Errorf("load identity: %w", err)
		}
		*step.data = data
	}
	var err error
	if f.history, err = s.read(historyFile, false); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("load identity: %w", err)
	}
	id, err := newIdentity(f, s.clock)
	if err != nil {
		return nil, fmt.Errorf("load identity from %s: %w: %s", s.dir, err, diskstore.DamageAdvice)
	}
	return id, nil
}

// Replace stores a certificate for the node's current or next key, and uses it for new connections.
// It keeps the old certificate and returns an error that wraps ErrBadCertificate if the new
// certificate:
//   - is for another node;
//   - was issued by an untrusted CA;
//   - is for the current key, but expires before the old certificate, unless that is not valid yet.
func (s *Store) Replace(id *Identity, certPEM []byte) error {
	old := id.current.Load()
	f := old.files
	f.cert = certPEM
	c, err := parseCredentials(f)
	isFromTheFuture := s.clock().Before(id.NotBefore())
	switch {
	case err != nil:
	case c.node != id.node:
		err = fmt.Errorf("%w: the certificate is for node %s", ErrBadCertificate, c.node)
	case c.key.Equal(old.key) && c.certificate.Leaf.NotAfter.Before(id.NotAfter()) && !isFromTheFuture:
		err = fmt.Errorf("%w: the new certificate expires on %s, before the current certificate", ErrBadCertificate, c.certificate.Leaf.NotAfter.Format(time.RFC3339))
	default:
		err = s.update(id, certFile, func(*files) []byte { return certPEM })
	}
	if err != nil {
		return fmt.Errorf("replace certificate: %w", err)
	}
	return nil
}

// update replaces one file of an identity with the result of the callback. It skips the write if
// the content is unchanged, and fails if the identity would become invalid. The write is atomic, so
// the identity on disk is valid after a crash. Calls must not overlap.
func (s *Store) update(id *Identity, name string, content func(*files) []byte) error {
	f := id.current.Load().files
	file := map[string]*[]byte{keyFile: &f.key, certFile: &f.cert, caFile: &f.ca, sealFile: &f.seal, historyFile: &f.history}[name]
	data := content(&f)
	if bytes.Equal(data, *file) {
		return nil
	}
	*file = data
	c, err := parseCredentials(f)
	if err != nil {
		return err
	}
	if err := s.write(name, data); err != nil {
		return err
	}
	id.current.Store(c)
	return nil
}

func (s *Store) path(name string) string { return filepath.Join(s.dir, name) }

// read returns a file's content. If secret is true, the file must not be accessible to other users.
func (s *Store) read(name string, secret bool) ([]byte, error) {
	path := s.path(name)
	if secret {
		if err := s.checkMode(path, 0o077, "0600"); err != nil {
			return nil, err
		}
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, s.withAdvice(path, err)
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	if err != nil {
		return nil, s.withAdvice(path, err)
	}
	if len(data) > maxFileSize {
		return nil, fmt.Errorf("%s: %w: larger than %d bytes, so jacod did not write it", path, ErrUnreadable, maxFileSize)
	}
	return data, nil
}

// checkMode returns ErrExposed if path is a symbolic link or has any of the forbidden permission
// bits. The parameter want is the mode that the error message recommends.
func (s *Store) checkMode(path string, forbidden fs.FileMode, want string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return s.withAdvice(path, err)
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		return fmt.Errorf("%s: %w: the path is a symbolic link, whose target others may change: replace the link with the file itself", path, ErrExposed)
	}
	if info.Mode().Perm()&forbidden != 0 {
		return fmt.Errorf("%s: %w (mode %04o): find out who could read it, then run: chmod %s %s",
			path, ErrExposed, info.Mode().Perm(), want, path)
	}
	return nil
}

// write replaces a file atomically.
func (s *Store) write(name string, data []byte) error {
	path := s.path(name)
	if err := atomicfile.Write(path, data); err != nil {
		return s.withAdvice(path, err)
	}
	return nil
}

// withAdvice wraps a file system error in ErrUnreadable, and adds advice for the operator.
func (s *Store) withAdvice(path string, err error) error {
	advice := cmp.Or(diskstore.DiskAdvice(s.dir, err), "check the disk")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		advice = diskstore.DamageAdvice
	case errors.Is(err, syscall.EISDIR), errors.Is(err, syscall.ENOTDIR):
		advice = "move away the file or directory that blocks this path"
	}
	return fmt.Errorf("%s: %w: %w: %s", path, ErrUnreadable, err, advice)
}
