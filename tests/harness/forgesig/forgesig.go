// Package forgesig signs commits in the formats of the merge buttons of GitHub and GitLab, for unit tests.
package forgesig

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"math/big"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp" // the original API, which GitLab uses
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// Forge is the signing key of a git host.
type Forge struct {
	// Key is the public key, as in a key file.
	Key string
	// Sign returns an armored signature, as in a commit's gpgsig header.
	Sign func(payload []byte) []byte
}

// All returns "github", "gitlab" and "gitlab with an OpenPGP key", with new keys. The signatures have the given date.
func All(t testing.TB, now time.Time) map[string]Forge {
	t.Helper()
	return map[string]Forge{
		"github":                     github(t, now),
		"gitlab":                     gitlabSSH(t),
		"gitlab with an OpenPGP key": gitlabOpenPGP(t, now),
	}
}

func github(t testing.TB, now time.Time) Forge {
	entity, key := newEntity(t, packet.Config{Algorithm: packet.PubKeyAlgoRSA, RSABits: 3072}, now)
	return Forge{Key: key, Sign: func(payload []byte) []byte {
		return append(armored(t, openpgp.SignatureType, githubPacket(t, entity, payload, now)), '\n')
	}}
}

func gitlabSSH(t testing.TB) Forge {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	check(t, err)
	signer, err := ssh.NewSignerFromKey(private)
	check(t, err)
	return Forge{Key: string(ssh.MarshalAuthorizedKey(signer.PublicKey())), Sign: func(payload []byte) []byte {
		signature, err := sshsig.Sign(bytes.NewReader(payload), signer, sshsig.HashSHA512, "git")
		check(t, err)
		return append(pem.EncodeToMemory(&pem.Block{Type: "SSH SIGNATURE", Bytes: signature.Marshal()}), '\n')
	}}
}

func gitlabOpenPGP(t testing.TB, now time.Time) Forge {
	entity, key := newEntity(t, packet.Config{Algorithm: packet.PubKeyAlgoEdDSA}, now)
	return Forge{Key: key, Sign: func(payload []byte) []byte {
		var out bytes.Buffer
		check(t, openpgp.ArmoredDetachSignText(&out, entity, bytes.NewReader(payload), &packet.Config{Time: func() time.Time { return now }}))
		return append(out.Bytes(), '\n')
	}}
}

// newEntity returns an OpenPGP key that is an hour old, and its armored public part.
func newEntity(t testing.TB, config packet.Config, now time.Time) (*openpgp.Entity, string) {
	config.Time = func() time.Time { return now.Add(-time.Hour) }
	entity, err := openpgp.NewEntity("Hub", "", "hub@example.com", &config)
	check(t, err)
	var public bytes.Buffer
	check(t, entity.Serialize(&public))
	return entity, string(armored(t, openpgp.PublicKeyType, public.Bytes()))
}

func armored(t testing.TB, blockType string, data []byte) []byte {
	var out bytes.Buffer
	w, err := armor.Encode(&out, blockType, nil)
	check(t, err)
	_, err = w.Write(data)
	check(t, errors.Join(err, w.Close()))
	return append(out.Bytes(), '\n')
}

// githubPacket returns a signature packet that has a key id but no fingerprint.
func githubPacket(t testing.TB, e *openpgp.Entity, payload []byte, now time.Time) []byte {
	const newFormatHeader, issuerSubpacket = 0xc2, 16
	signed := []byte{4, byte(packet.SigTypeBinary), byte(packet.PubKeyAlgoRSA), 8, 0, 16, 5, 2}
	signed = binary.BigEndian.AppendUint32(signed, uint32(now.Unix()))
	signed = binary.BigEndian.AppendUint64(append(signed, 9, issuerSubpacket), e.PrimaryKey.KeyId)
	trailer := binary.BigEndian.AppendUint32([]byte{4, 0xff}, uint32(len(signed)))
	digest := sha256.Sum256(bytes.Join([][]byte{payload, signed, trailer}, nil))
	number, err := rsa.SignPKCS1v15(rand.Reader, e.PrivateKey.PrivateKey.(*rsa.PrivateKey), crypto.SHA256, digest[:])
	check(t, err)
	value := new(big.Int).SetBytes(number)
	body := append(append(signed, 0, 0), digest[:2]...)
	body = append(binary.BigEndian.AppendUint16(body, uint16(value.BitLen())), value.Bytes()...)
	return append([]byte{newFormatHeader, byte((len(body)-192)>>8 + 192), byte(len(body) - 192)}, body...)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
