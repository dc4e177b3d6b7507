package signature

import (
	"bytes"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/signing/gitobject"
)

// skUserPresent is the signature flag that a security key sets when the user has touched it.
const skUserPresent = 0x01

// parseSSHKey reads one line "type base64 comment".
func parseSSHKey(line string) (Key, error) {
	fields := strings.Fields(line)
	if reason := refusedSSHType(fields[0]); reason != "" {
		return Key{}, fmt.Errorf("%w: %s", ErrWeakKey, reason)
	}
	if !isSSHType(fields[0]) {
		return Key{}, fmt.Errorf("expected an SSH public key, \"type base64 comment\" without options, "+
			"or an armored OpenPGP public key block; got %q", gitobject.Clip([]byte(fields[0])))
	}
	if len(fields) < 2 {
		return Key{}, fmt.Errorf("%s key: the base64 part is missing", fields[0])
	}
	blob, err := base64.StdEncoding.Strict().DecodeString(fields[1])
	if err != nil {
		return Key{}, fmt.Errorf("%s key: %w", fields[0], err)
	}
	public, err := ssh.ParsePublicKey(blob)
	if err != nil {
		return Key{}, fmt.Errorf("%s key: %w", fields[0], err)
	}
	if public.Type() != fields[0] {
		return Key{}, fmt.Errorf("%s key: the base64 part contains a %s key", fields[0], public.Type())
	}
	if !bytes.Equal(public.Marshal(), blob) {
		return Key{}, fmt.Errorf("%s key: not in canonical form", fields[0])
	}
	key := Key{Fingerprint: ssh.FingerprintSHA256(public), Kind: public.Type(), ssh: public}
	if public.Type() == ssh.KeyAlgoRSA {
		if err := key.setRSASize(); err != nil {
			return Key{}, err
		}
	}
	return key, nil
}

// setRSASize validates and records the size of an SSH RSA key.
func (k *Key) setRSASize() error {
	holder, ok := k.ssh.(ssh.CryptoPublicKey)
	if !ok {
		return fmt.Errorf("%s key: no RSA parameters", k.Kind)
	}
	public, ok := holder.CryptoPublicKey().(*rsa.PublicKey)
	if !ok {
		return fmt.Errorf("%s key: no RSA parameters", k.Kind)
	}
	if err := checkRSABits(public.N.BitLen()); err != nil {
		return err
	}
	k.rsaSize = public.Size()
	return nil
}

// checkRSABits rejects an RSA key that is too small or too large.
func checkRSABits(bits int) error {
	if bits < minRSABits {
		return fmt.Errorf("%w: the RSA key has %d bits, the minimum is %d", ErrWeakKey, bits, minRSABits)
	}
	if bits > maxRSABits {
		return fmt.Errorf("%w: the RSA key has %d bits, the maximum is %d", ErrWeakKey, bits, maxRSABits)
	}
	return nil
}

// isSSHType reports whether kind is a supported SSH key type.
func isSSHType(kind string) bool {
	switch kind {
	case ssh.KeyAlgoED25519, ssh.KeyAlgoSKED25519, ssh.KeyAlgoRSA, ssh.KeyAlgoSKECDSA256,
		ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521:
		return true
	}
	return false
}

// refusedSSHType returns the reason why a known key type is rejected, or "" for any other type.
func refusedSSHType(kind string) string {
	switch {
	case kind == "ssh-dss":
		return "DSA keys (ssh-dss) are too weak"
	case strings.Contains(kind, "-cert-v0"):
		return "SSH certificates (" + kind + ") are not supported: list the key itself"
	}
	return ""
}
