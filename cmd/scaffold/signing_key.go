package scaffold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// Values of git's gpg.format.
const (
	formatSSH     = "ssh"
	formatOpenPGP = "openpgp"
)

// signingKey is the key that signs the first commits. The private key stays with git and the
// programs that git runs.
type signingKey struct {
	signer      string // the name in trust.yaml
	public      []byte
	fingerprint string
	format      string
	selector    string // the value for git's user.signingkey
	origin      string // where the key was found, for messages
}

func newSigningKey(public, format, selector, origin string) (*signingKey, error) {
	key := &signingKey{public: []byte(strings.TrimSpace(public) + "\n"), format: format, selector: selector, origin: origin}
	parsed, err := signing.ParseKeys(key.public)
	if err != nil {
		return nil, fmt.Errorf("the key from %s cannot sign for JACO: %w", origin, err)
	}
	key.fingerprint = parsed[0].Fingerprint
	return key, nil
}

// email returns the comment of an SSH key if it has the form USER@HOST, and otherwise "".
func (k *signingKey) email() string {
	if fields := strings.Fields(string(k.public)); k.format == formatSSH && len(fields) == 3 && strings.Contains(fields[2], "@") {
		return fields[2]
	}
	return ""
}

// keyOfSigner returns the key of a --signer flag, whose file is at path.
func (s *scratch) keyOfSigner(ctx context.Context, signer rpc.Signer, path string) (*signingKey, error) {
	origin := "--signer " + signer.Name
	key, err := newSigningKey(string(signer.Key), formatSSH, "", origin)
	if err != nil {
		return nil, err
	}
	key.signer = signer.Name
	if keySuffix(signer.Key) == ".asc" {
		key.format, key.selector = formatOpenPGP, key.fingerprint
		return key, nil
	}
	// Prefer a key that the account is known to have, because the file may be only a copy.
	own, _ := s.sshKeys(ctx)
	for _, candidate := range own {
		if candidate.fingerprint == key.fingerprint {
			key.selector = candidate.selector
			return key, nil
		}
	}
	key.selector, err = filepath.Abs(path) // ssh-keygen looks for the private key next to it
	return key, err
}

// findKey returns the account's signing key: git's user.signingkey, or else the first usable key of
// the SSH agent or of ~/.ssh. The search skips the key with the fingerprint deployKey.
func (s *scratch) findKey(ctx context.Context, deployKey string) (*signingKey, error) {
	key, err := s.configuredKey(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w\nCorrect git's user.signingkey, or choose another key with --signer NAME=KEYFILE", err)
	}
	if key == nil {
		if key, err = s.firstSSHKey(ctx, deployKey); err != nil {
			return nil, err
		}
	}
	email, err := s.config(ctx, "user.email")
	key.signer = signerName(s.name, email, key.email())
	return key, err
}

func (s *scratch) firstSSHKey(ctx context.Context, deployKey string) (*signingKey, error) {
	keys, skipped := s.sshKeys(ctx)
	for _, key := range keys {
		if key.fingerprint != deployKey {
			return key, nil
		}
		skipped = append(skipped, fmt.Errorf("the key from %s is the cluster's --ssh-key, which must not sign", key.origin))
	}
	return nil, errors.Join(
		fmt.Errorf("found no signing key of user %s in git's user.signingkey, the SSH agent or %s", s.name, filepath.Join(s.home, ".ssh")),
		errors.Join(skipped...),
		errors.New("to use the key on your own computer, run ssh-add there and log in with `ssh -A`; to create a key here, run `ssh-keygen -t ed25519`"))
}

// configuredKey returns the key that git's user.signingkey names, or nil if it is not set.
func (s *scratch) configuredKey(ctx context.Context) (*signingKey, error) {
	selector, err := s.config(ctx, "--type=path", "user.signingkey")
	if err != nil || selector == "" {
		return nil, err
	}
	format, err := s.config(ctx, "gpg.format")
	if err != nil {
		return nil, err
	}
	literal, isLiteral := strings.CutPrefix(selector, "key::")
	isLiteral = isLiteral || strings.HasPrefix(selector, "ssh-")
	if format == "" && (isLiteral || filepath.IsAbs(selector)) {
		format = formatSSH
	}
	const origin = "git's user.signingkey"
	var public string
	switch format = cmp.Or(format, formatOpenPGP); {
	case format == formatOpenPGP:
		public, err = s.exportOpenPGP(ctx, selector)
	case format != formatSSH:
		err = fmt.Errorf("gpg.format is %s, but JACO supports only ssh and openpgp", format)
	case isLiteral:
		return s.agentKey(literal, "configured.pub", origin)
	default:
		public, err = s.readPublicKey(ctx, selector)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s %s: %w", origin, selector, err)
	}
	return newSigningKey(public, format, selector, origin)
}

func (s *scratch) exportOpenPGP(ctx context.Context, selector string) (string, error) {
	program, err := s.config(ctx, "gpg.program")
	if err != nil {
		return "", err
	}
	public, err := output(s.command(ctx, s.dir, cmp.Or(program, "gpg"), "--batch", "--armor", "--export-options", "export-minimal", "--export", "--", selector))
	if err != nil {
		return "", err
	}
	// An email address can match several keys, and all of them would become trusted.
	if keys, err := signing.ParseKeys([]byte(public)); err == nil && len(keys) > 1 {
		return "", fmt.Errorf("gpg has %d matching keys; use a fingerprint", len(keys))
	}
	return public, nil
}

// readPublicKey returns the public key for path, which names either half of an SSH key.
func (s *scratch) readPublicKey(ctx context.Context, path string) (string, error) {
	public, err := os.ReadFile(strings.TrimSuffix(path, ".pub") + ".pub")
	if err == nil || strings.HasSuffix(path, ".pub") {
		return string(public), err
	}
	return output(s.command(ctx, s.dir, "ssh-keygen", "-y", "-f", path))
}

// defaultKeyFiles are the names in ~/.ssh that ssh itself tries, in our order of preference.
var defaultKeyFiles = []string{"id_ed25519", "id_ed25519_sk", "id_ecdsa", "id_ecdsa_sk", "id_rsa"}

// sshKeys returns the usable keys of the SSH agent and then of ~/.ssh, and an error for each
// unusable key.
func (s *scratch) sshKeys(ctx context.Context) (keys []*signingKey, skipped []error) {
	add := func(key *signingKey, err error) {
		if err != nil {
			skipped = append(skipped, err)
			return
		}
		keys = append(keys, key)
	}
	// ssh-add fails if there is no agent, or the agent has no keys.
	if listed, err := output(s.command(ctx, s.dir, "ssh-add", "-L")); err == nil {
		for i, line := range strings.Split(listed, "\n") {
			add(s.agentKey(line, fmt.Sprintf("agent-%d.pub", i), "the SSH agent"))
		}
	}
	for _, name := range defaultKeyFiles {
		path := filepath.Join(s.home, ".ssh", name)
		if _, err := os.Stat(path); err != nil {
			continue
		}
		public, err := s.readPublicKey(ctx, path)
		if err != nil {
			add(nil, fmt.Errorf("read %s: %w", path, err))
			continue
		}
		add(newSigningKey(public, formatSSH, path, path))
	}
	return keys, skipped
}

// agentKey returns a key that only the SSH agent can sign with. It writes the public key to a file
// with the given name, because git 2.34 does not accept every key type as a literal.
func (s *scratch) agentKey(public, name, origin string) (*signingKey, error) {
	path, err := s.share(name, []byte(public+"\n"))
	if err != nil {
		return nil, err
	}
	return newSigningKey(public, formatSSH, path, origin)
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// signerName derives a name for trust.yaml from the first user name or email address that
// identifies a person.
func signerName(candidates ...string) string {
	for _, candidate := range candidates {
		name, _, _ := strings.Cut(strings.ToLower(candidate), "@")
		name = strings.TrimLeft(strings.TrimRight(notInName.ReplaceAllString(name, "-"), "-"), "-0123456789")
		if name != "" && len(name) <= 32 && name != "root" && name != forgeSigner {
			return name
		}
	}
	return "admin"
}
