package scaffold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// CloneSigner is the person who signs the commits of a clone.
type CloneSigner struct {
	// Name is the name in trust.yaml.
	Name string
	// PublicKey is the SSH public key without its comment, or "" for an OpenPGP key.
	PublicKey string
	// Origin is set if SetUpClone has chosen the key, and names the place where it found the key.
	Origin string
}

// SetUpClone lets "git commit -S" work in a clone. If git has no signing key there, it looks for a key of a signer in the
// SSH agent and in ~/.ssh. It writes only the settings that are missing, and only to the clone's own configuration.
func SetUpClone(ctx context.Context, account *Account, clone string) (_ CloneSigner, err error) {
	s, err := newScratch(ctx, account)
	if err != nil {
		return CloneSigner{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(s.dir)) }()
	if s.gitDir, err = output(account.command(ctx, clone, "git", "rev-parse", "--absolute-git-dir")); err != nil {
		return CloneSigner{}, fmt.Errorf("open the clone %s: %w", clone, err)
	}
	names, err := signersByFingerprint(clone)
	if err != nil {
		return CloneSigner{}, err
	}
	key, err := s.configuredKey(ctx)
	if err != nil {
		return CloneSigner{}, err
	}
	var signer CloneSigner
	if key == nil {
		if key, err = s.chooseSignerKey(ctx, names); err != nil {
			return CloneSigner{}, err
		}
		signer.Origin = key.origin
	}
	signer.Name = cmp.Or(names[key.fingerprint], signerName(s.name))
	if key.format == formatSSH {
		signer.PublicKey = strings.Join(strings.Fields(string(key.public))[:2], " ")
	}
	return signer, errors.Join(
		s.setDefault(ctx, "user.name", signer.Name),
		s.setDefault(ctx, "user.email", cmp.Or(key.email(), signer.Name+"@localhost")),
	)
}

// signersByFingerprint returns the names of the signers in a clone's trust policy.
func signersByFingerprint(clone string) (map[string]string, error) {
	read := func(name string) ([]byte, error) { return os.ReadFile(filepath.Join(clone, filepath.FromSlash(name))) }
	data, err := read("trust.yaml")
	if err != nil {
		return nil, err
	}
	trust, err := signing.ParseTrust(data, read)
	if err != nil {
		return nil, err
	}
	names := map[string]string{}
	for _, signer := range trust.Signers {
		for _, key := range signer.Keys {
			names[key.Fingerprint] = signer.Name
		}
	}
	return names, nil
}

// chooseSignerKey configures the first of the account's SSH keys that belongs to a signer.
func (s *scratch) chooseSignerKey(ctx context.Context, names map[string]string) (*signingKey, error) {
	keys, _ := s.sshKeys(ctx) // an unusable key cannot be a signer's
	for _, key := range keys {
		if names[key.fingerprint] == "" {
			continue
		}
		if filepath.Dir(key.selector) == s.dir { // a key of the agent, whose file must outlast s.dir
			key.selector = filepath.Join(s.gitDir, "signing-key.pub")
			if err := os.WriteFile(key.selector, key.public, 0o644); err != nil { //nolint:gosec // the key is public
				return nil, err
			}
		}
		return key, errors.Join(s.set(ctx, "gpg.format", formatSSH), s.set(ctx, "user.signingkey", key.selector))
	}
	return nil, errors.New("neither the SSH agent nor ~/.ssh has the key of a signer; run ssh-add on your computer, and log in with `ssh -A`")
}

func (s *scratch) setDefault(ctx context.Context, name, value string) error {
	if current, err := s.config(ctx, name); err != nil || current != "" {
		return err
	}
	return s.set(ctx, name, value)
}

func (s *scratch) set(ctx context.Context, name, value string) error {
	if _, err := output(s.git(ctx, "config", "--local", name, value)); err != nil {
		return fmt.Errorf("set git's %s: %w", name, err)
	}
	return nil
}
