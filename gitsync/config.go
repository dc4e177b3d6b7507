package gitsync

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/signing"
)

// Credentials authenticate the client and the git server. All fields except KnownHosts are secret,
// and this package never prints them.
type Credentials struct {
	// SSHKey is a private key in OpenSSH or PEM form without a passphrase.
	SSHKey []byte
	// Token is "user:token", or a bare token. A bare token is sent as the password for the user
	// "x-access-token", which most git hosts accept.
	Token []byte
	// KnownHosts has the format of ~/.ssh/known_hosts. SSH requires an entry for the host: unknown
	// hosts are rejected, and never added automatically.
	KnownHosts []byte
}

// Repository identifies the repository and branch to follow.
type Repository struct {
	// URL is https://…, http://…, ssh://…, user@host:path, or the absolute path of a local
	// repository. The URL appears in status output, so it must not contain a password.
	//
	// Plain HTTP is allowed, because the content is signed. But plain HTTP would expose a token, so
	// a token requires HTTPS unless the host is a loopback or private (RFC 1918) address.
	URL string
	// Branch is the branch name without "refs/heads/". The default is "main".
	Branch      string
	Credentials Credentials
}

// Limits bounds the size of a fetch. A fetch that exceeds a limit is discarded, and returns an
// error that wraps ErrTooLarge.
type Limits struct {
	// Bytes is the maximum size of a received pack; the default is 256 MiB. It also limits the
	// uncompressed size of each object. The uncompressed total may be 16 times as large.
	Bytes int64
	// Objects is the maximum number of objects in a pack. The default is 200,000.
	Objects int
	// Commits is the maximum number of commits in a pack, and the maximum that Contains searches.
	// The default is 100,000.
	Commits int
	// Tags is the maximum number of tags of one kind, such as approve/ or run/, by one signer; the
	// default is 10,000. Above it, that signer's tags of that kind are ignored.
	Tags int
	// ObjectBytes is the maximum size of an object that is read from the mirror. The default is 16
	// MiB, which equals desired.MaxTotalBytes, the separate limit for all deployment files
	// together. A blob over signing.MaxBlobSize is read as a size proof, regardless of this limit.
	ObjectBytes int64
}

// Config configures a Mirror and a Syncer.
type Config struct {
	Repository Repository
	// Directory holds the mirror. This package owns the directory, which can be deleted while no
	// Mirror uses it. A local repository is read in place and needs no Directory.
	Directory string
	Limits    Limits
	// Partial makes Fetch omit old history. It fetches only the commits after the accepted commit,
	// or only the newest commit if there is no accepted commit. Read a partial mirror through
	// Mirror.History, which fetches older objects on demand.
	Partial bool
	// Accepted returns the commit that a partial mirror starts from, or zero. It may be nil.
	Accepted func() signing.Hash
	// Stored provides objects that a partial mirror then does not have to fetch. It should have the
	// accepted commit, and may lack any object. It may be nil.
	Stored signing.Source
	// Interval returns the poll interval, and is called before each wait. The default is 30s and
	// the minimum is 1s. Each wait has ±10% jitter, so that clusters do not poll in lockstep.
	Interval func() time.Duration
	// PollOnly disables watching a local repository for file system events.
	PollOnly bool
	// Logger receives operational messages. If it is nil, nothing is logged.
	Logger *slog.Logger
}

const (
	defaultInterval = 30 * time.Second
	minInterval     = time.Second
	mebibyte        = 1 << 20
)

// The defaults of Limits.
const (
	maxFetchBytes   = 256 * mebibyte
	maxFetchObjects = 200_000
	maxFetchCommits = 100_000
	maxTags         = 10_000
	maxObjectBytes  = 16 * mebibyte
)

// DefaultConfig returns the default configuration. The caller must set the repository and the
// directory.
func DefaultConfig() Config {
	return Config{
		Repository: Repository{Branch: "main"},
		Limits:     Limits{Bytes: maxFetchBytes, Objects: maxFetchObjects, Commits: maxFetchCommits, Tags: maxTags, ObjectBytes: maxObjectBytes},
		Interval:   func() time.Duration { return defaultInterval },
		Logger:     slog.New(slog.DiscardHandler),
	}
}

// withDefaults replaces zero fields with their defaults.
func (c Config) withDefaults() Config {
	d := DefaultConfig()
	if c.Repository.Branch == "" {
		c.Repository.Branch = d.Repository.Branch
	}
	if c.Limits.Bytes == 0 {
		c.Limits.Bytes = d.Limits.Bytes
	}
	if c.Limits.Objects == 0 {
		c.Limits.Objects = d.Limits.Objects
	}
	if c.Limits.Commits == 0 {
		c.Limits.Commits = d.Limits.Commits
	}
	if c.Limits.Tags == 0 {
		c.Limits.Tags = d.Limits.Tags
	}
	if c.Limits.ObjectBytes == 0 {
		c.Limits.ObjectBytes = d.Limits.ObjectBytes
	}
	if c.Interval == nil {
		c.Interval = d.Interval
	}
	if c.Logger == nil {
		c.Logger = d.Logger
	}
	return c
}

// Validate checks the configuration without accessing the disk or the network. Zero fields stand
// for their defaults.
func (c Config) Validate() error {
	if err := c.Repository.Validate(); err != nil {
		return err
	}
	if !c.Repository.Local() && !filepath.IsAbs(c.Directory) {
		return fmt.Errorf("mirror directory %q: want an absolute path", c.Directory)
	}
	if c.Limits.Bytes < 0 || c.Limits.Objects < 0 || c.Limits.Commits < 0 || c.Limits.Tags < 0 || c.Limits.ObjectBytes < 0 {
		return errors.New("repository limits must not be negative")
	}
	return nil
}

// Local reports whether the repository is on this machine, and therefore read in place.
func (r Repository) Local() bool { return strings.HasPrefix(r.URL, "/") }

// Validate checks the URL, the branch name and the credentials.
func (r Repository) Validate() error {
	where, err := parseEndpoint(r.URL)
	if err != nil {
		return err
	}
	if err := validateBranch(r.Branch); err != nil {
		return err
	}
	switch where.scheme {
	case schemeSSH:
		return r.validateSSH(where)
	case schemeHTTP, schemeHTTPS:
		return r.validateHTTP(where)
	}
	return nil
}

func (r Repository) validateSSH(where endpoint) error {
	if len(r.Credentials.SSHKey) == 0 {
		return fmt.Errorf("repository %s: ssh needs a private key (--ssh-key FILE)", r.URL)
	}
	if _, err := parseSSHKey(r.Credentials.SSHKey); err != nil {
		return fmt.Errorf("repository %s: %w", r.URL, err)
	}
	if len(strings.TrimSpace(string(r.Credentials.KnownHosts))) == 0 {
		return fmt.Errorf("repository %s: ssh needs the host's key: %s", r.URL, where.keyscanAdvice())
	}
	if err := checkKnownHosts(r.Credentials.KnownHosts); err != nil {
		return fmt.Errorf("repository %s: %w", r.URL, err)
	}
	return nil
}

func (r Repository) validateHTTP(where endpoint) error {
	token := string(r.Credentials.Token)
	if strings.ContainsAny(strings.TrimSpace(token), "\r\n\x00") {
		return fmt.Errorf("repository %s: the token must be a single line", r.URL)
	}
	if token != "" && where.scheme == schemeHTTP && !where.private() {
		return fmt.Errorf("repository %s: the token would be sent in plaintext; use https, or omit the token (signatures protect the content)", r.URL)
	}
	return nil
}

func parseSSHKey(key []byte) (ssh.Signer, error) {
	signer, err := ssh.ParsePrivateKey(key)
	if _, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok {
		return nil, errors.New("the ssh key has a passphrase; create a deploy key without one (ssh-keygen -t ed25519 -N '' -f deploy)")
	}
	if err != nil {
		return nil, fmt.Errorf("read ssh private key: %w", err)
	}
	return signer, nil
}

// validateBranch applies the rules of git-check-ref-format(1) that matter for safety. For a local
// repository, the name becomes part of a file path.
func validateBranch(name string) error {
	if name == "" {
		return nil
	}
	bad := strings.HasPrefix(name, "-") || strings.HasPrefix(name, "refs/") || strings.HasSuffix(name, ".") ||
		name == "@" || strings.Contains(name, "..") || strings.Contains(name, "@{")
	for part := range strings.SplitSeq(name, "/") {
		bad = bad || part == "" || strings.HasPrefix(part, ".") || strings.HasSuffix(part, ".lock")
	}
	for _, r := range name {
		bad = bad || r <= ' ' || r == 0x7f || strings.ContainsRune("~^:?*[\\", r)
	}
	if bad {
		return fmt.Errorf("branch %q: invalid branch name (use a name such as \"main\", without refs/heads/)", name)
	}
	return nil
}
