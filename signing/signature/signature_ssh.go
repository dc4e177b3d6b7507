package signature

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"math/big"

	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/signing/gitobject"
)

// The fixed parts of the SSHSIG format (OpenSSH's PROTOCOL.sshsig).
const (
	sshMagic     = "SSHSIG"
	sshVersion   = 1
	sshNamespace = "git"
)

// sshBlob is the wire format of an SSH signature, after sshMagic.
type sshBlob struct {
	Version   uint32
	PublicKey []byte
	Namespace string
	Reserved  []byte
	Hash      string
	Signature []byte
}

// sshSigned is the wire format of the signed data, after sshMagic.
type sshSigned struct {
	Namespace string
	Reserved  []byte
	Hash      string
	Digest    []byte
}

// verifySSH checks an armored SSH signature.
func (k *Keyring) verifySSH(payload, signature []byte) (Key, error) {
	form := sshArmor()
	if hasForgeArmor(signature) {
		form = gitlabArmor()
	}
	raw, err := form.decode(signature)
	if err != nil {
		return Key{}, err
	}
	blob, err := parseSSHBlob(raw)
	if err != nil {
		return Key{}, err
	}
	if blob.Namespace != sshNamespace {
		return Key{}, badSignature("SSH namespace %q, expected %q", gitobject.Clip([]byte(blob.Namespace)), sshNamespace)
	}
	digest, err := sshDigest(blob.Hash, payload)
	if err != nil {
		return Key{}, err
	}
	key, known := k.ssh[string(blob.PublicKey)]
	if !known {
		return Key{}, unknownSSHKey(blob.PublicKey)
	}
	sig, err := parseSSHSignature(key, blob.Signature)
	if err != nil {
		return Key{}, fmt.Errorf("%w (key %s)", err, key.Fingerprint)
	}
	signed := append([]byte(sshMagic), ssh.Marshal(sshSigned{
		Namespace: blob.Namespace,
		Hash:      blob.Hash,
		Digest:    digest,
	})...)
	if err := key.ssh.Verify(signed, sig); err != nil {
		return Key{}, badSignature("the signature does not match the content (key %s)", key.Fingerprint)
	}
	return key, nil
}

// parseSSHBlob parses an SSH signature. The encoding is canonical, because strings have only one
// wire format and Unmarshal rejects trailing data.
func parseSSHBlob(raw []byte) (*sshBlob, error) {
	rest, ok := bytes.CutPrefix(raw, []byte(sshMagic))
	if !ok {
		return nil, badSignature("not an SSH signature: the prefix %q is missing", sshMagic)
	}
	var blob sshBlob
	if err := ssh.Unmarshal(rest, &blob); err != nil {
		return nil, badSignature("SSH signature: %v", err)
	}
	if blob.Version != sshVersion {
		return nil, badSignature("SSH signature version %d, expected %d", blob.Version, sshVersion)
	}
	// The reserved part is not covered by the signature.
	if len(blob.Reserved) != 0 {
		return nil, badSignature("the reserved field of the SSH signature is not empty")
	}
	return &blob, nil
}

// sshDigest hashes the payload with the hash that the signature names.
func sshDigest(hash string, payload []byte) ([]byte, error) {
	switch hash {
	case "sha512":
		sum := sha512.Sum512(payload)
		return sum[:], nil
	case "sha256":
		sum := sha256.Sum256(payload)
		return sum[:], nil
	}
	return nil, badSignature("SSH signature uses hash %q, expected sha512 or sha256", gitobject.Clip([]byte(hash)))
}

// parseSSHSignature parses the inner signature and checks that its format matches the key.
func parseSSHSignature(key Key, raw []byte) (*ssh.Signature, error) {
	var sig ssh.Signature
	if err := ssh.Unmarshal(raw, &sig); err != nil {
		return nil, badSignature("SSH signature: %v", err)
	}
	switch key.Kind {
	case ssh.KeyAlgoRSA:
		if sig.Format != ssh.KeyAlgoRSASHA512 && sig.Format != ssh.KeyAlgoRSASHA256 {
			return nil, badSignature("RSA signature has format %q, expected rsa-sha2-512 or rsa-sha2-256",
				gitobject.Clip([]byte(sig.Format)))
		}
		if len(sig.Blob) != key.rsaSize {
			return nil, badSignature("RSA signature of %d bytes, expected %d", len(sig.Blob), key.rsaSize)
		}
	default:
		if sig.Format != key.Kind {
			return nil, badSignature("signature format %q does not match the key type %s", gitobject.Clip([]byte(sig.Format)), key.Kind)
		}
	}
	return &sig, checkSSHRest(key.Kind, &sig)
}

// checkSSHRest validates the data after the inner signature, which only security keys write. It
// also requires ECDSA values to be canonically encoded.
func checkSSHRest(kind string, sig *ssh.Signature) error {
	switch kind {
	case ssh.KeyAlgoSKED25519, ssh.KeyAlgoSKECDSA256:
		// One byte of flags and a four-byte counter, both signed.
		if len(sig.Rest) != 5 {
			return badSignature("security key signature without flags and counter")
		}
		if sig.Rest[0]&skUserPresent == 0 {
			return badSignature("the security key was not touched for this signature, but user presence is required")
		}
	default:
		if len(sig.Rest) != 0 {
			return badSignature("trailing data in the SSH signature")
		}
	}
	switch kind {
	case ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoSKECDSA256:
		var numbers struct{ R, S *big.Int }
		if err := ssh.Unmarshal(sig.Blob, &numbers); err != nil {
			return badSignature("ECDSA signature: %v", err)
		}
		if !bytes.Equal(ssh.Marshal(numbers), sig.Blob) {
			return badSignature("ECDSA signature is not canonical")
		}
	}
	return nil
}

// unknownSSHKey returns an error that identifies the unknown key in a signature.
func unknownSSHKey(blob []byte) error {
	public, err := ssh.ParsePublicKey(blob)
	if err != nil {
		return badSignature("cannot parse the key in the SSH signature: %v", err)
	}
	return fmt.Errorf("%w: %s %s", ErrUnknownKey, public.Type(), ssh.FingerprintSHA256(public))
}
