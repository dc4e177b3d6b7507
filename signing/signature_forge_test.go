package signing

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/binary"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp" // the original API, which GitLab uses
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	"golang.org/x/crypto/ssh"
)

// forge simulates the signatures of a git host's merge button.
type forge struct {
	key  string // as in a key file
	sign func(payload []byte) (signature []byte)
	form armorForm
}

// forges returns GitHub, GitLab with an SSH key, GitLab with an OpenPGP key, and Forgejo, which
// signs with git.
func forges(t *testing.T) map[string]forge {
	t.Helper()
	entity := func(config packet.Config) (*openpgp.Entity, string) {
		config.Time = at(fixtureNow.Add(-time.Hour))
		e, err := openpgp.NewEntity("Hub", "", "hub@example.com", &config)
		if err != nil {
			t.Fatal(err)
		}
		return e, string(armoredKey(t, "PGP PUBLIC KEY BLOCK", func(w *bytes.Buffer) error { return e.Serialize(w) }))
	}
	hub, hubKey := entity(packet.Config{Algorithm: packet.PubKeyAlgoRSA, RSABits: 3072})
	lab, labKey := entity(packet.Config{Algorithm: packet.PubKeyAlgoEdDSA})
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	gpg := string(readFixture(t, "keys/openpgp-ed25519.asc"))
	return map[string]forge{
		"github": {hubKey, func(payload []byte) []byte { return githubArmor().encode(githubPacket(t, hub, payload)) }, githubArmor()},
		"gitlab": {string(ssh.MarshalAuthorizedKey(signer.PublicKey())), func(payload []byte) []byte {
			raw, err := sshArmor().decode(signSSH(t, signer.(ssh.AlgorithmSigner), ssh.KeyAlgoED25519, payload, func(*ssh.Signature) {}))
			if err != nil {
				t.Fatal(err)
			}
			return gitlabArmor().encode(raw)
		}, gitlabArmor()},
		"gitlab with an OpenPGP key": {labKey, func(payload []byte) []byte {
			var out bytes.Buffer
			if err := openpgp.ArmoredDetachSignText(&out, lab, bytes.NewReader(payload), &packet.Config{Time: at(fixtureNow)}); err != nil {
				t.Fatal(err)
			}
			return append(out.Bytes(), '\n')
		}, pgpArmor()},
		"forgejo": {gpg, func(payload []byte) []byte {
			_, signature := fixtureSignature(t, "openpgp-ed25519")
			return signature
		}, pgpArmor()},
	}
}

// githubPacket returns a signature packet that has a key id but no fingerprint.
func githubPacket(t *testing.T, e *openpgp.Entity, payload []byte) []byte {
	t.Helper()
	signed := []byte{4, byte(packet.SigTypeBinary), byte(packet.PubKeyAlgoRSA), 8, 0, 16, 5, 2}
	signed = binary.BigEndian.AppendUint32(signed, uint32(fixtureNow.Unix()))
	signed = binary.BigEndian.AppendUint64(append(signed, 9, pgpSubIssuer), e.PrimaryKey.KeyId)
	trailer := binary.BigEndian.AppendUint32([]byte{4, 0xff}, uint32(len(signed)))
	digest := sha256.Sum256(bytes.Join([][]byte{payload, signed, trailer}, nil))
	number, err := rsa.SignPKCS1v15(rand.Reader, e.PrivateKey.PrivateKey.(*rsa.PrivateKey), crypto.SHA256, digest[:])
	if err != nil {
		t.Fatal(err)
	}
	value := new(big.Int).SetBytes(number)
	body := append(append(signed, 0, 0), digest[:2]...)
	body = append(binary.BigEndian.AppendUint16(body, uint16(value.BitLen())), value.Bytes()...)
	return append([]byte{pgpNewHeader, byte((len(body)-192)>>8 + 192), byte(len(body) - 192)}, body...)
}

// forgePolicy returns a policy that lists the key as the signer "hub" with the given class.
func forgePolicy(t *testing.T, key, class string) *Trust {
	t.Helper()
	people, file := newTestRepo(t), "keys/hub.pub"
	if strings.HasPrefix(key, pgpKeyBegin) {
		file = "keys/hub.asc"
	}
	trust, err := ParseTrust([]byte("version: 1\nroot: {signers: [alice]}\nsigners:\n  alice: {keys: [keys/alice.pub]}\n  hub: {class: "+class+", keys: ["+file+"]}\n"),
		func(path string) ([]byte, error) {
			if path == file {
				return []byte(key), nil
			}
			return trustFiles(people)(path)
		})
	if err != nil {
		t.Fatal(err)
	}
	return trust
}

// TestForges checks that forge-specific signature formats are accepted only from signers of class
// forge, and only in their exact encoding.
func TestForges(t *testing.T) {
	payload, _ := fixtureSignature(t, "openpgp-ed25519") // the payload that the fixture key signed
	for name, hub := range forges(t) {
		t.Run(name, func(t *testing.T) {
			signature := hub.sign(payload)
			trust := forgePolicy(t, hub.key, "forge")
			if who, err := trust.signature(payload, signature, fixtureNow); err != nil || who.Signer != "hub" {
				t.Fatalf("%+v, %v\n%s", who, err, signature)
			}
			_, err := forgePolicy(t, hub.key, "person").signature(payload, signature, fixtureNow)
			if name == "forgejo" && err != nil || name != "forgejo" && (err == nil || !strings.Contains(err.Error(), "class: forge")) {
				t.Errorf("of a person: %v", err)
			}
			refuse := func(what string, changed []byte) {
				t.Helper()
				if _, err := trust.signature(payload, changed, fixtureNow); err == nil {
					t.Errorf("%s, and it verifies", what)
				}
			}
			raw, err := hub.form.decode(signature)
			if err != nil {
				t.Fatal(err)
			}
			for i := range raw {
				changed := bytes.Clone(raw)
				changed[i] ^= 1
				refuse("a bit is flipped", hub.form.encode(changed))
			}
			for i := range signature {
				refuse("a byte of the armor is dropped", append(bytes.Clone(signature[:i]), signature[i+1:]...))
			}
			refuse("one more blank line", append(bytes.Clone(signature), '\n'))
			wide := hub.form
			wide.columns++
			refuse("longer lines", wide.encode(raw))
			if strings.HasPrefix(string(signature), pgpBegin) {
				other := hub.form
				other.closing = !other.closing
				refuse("in another forge's armor", other.encode(raw))
			}
			if _, err := trust.signature(bytes.ReplaceAll(payload, []byte("\n"), []byte("\r\n")), signature, fixtureNow); err == nil {
				t.Error("other ends of lines, and it verifies")
			}
		})
	}
}

// TestChangeID checks that Jujutsu's change-id header is accepted at most once.
func TestChangeID(t *testing.T) {
	const header = "change-id qpvuntsmwlqtpsluzzsnyyzlmlwvmlnu\n"
	with := strings.Replace(plainCommit, "gpgsig", header+"gpgsig", 1)
	c, err := DecodeCommit([]byte(with))
	if err != nil || !bytes.Contains(c.Payload, []byte(header)) || c.Signature == nil {
		t.Errorf("%v: %+v", err, c)
	}
	if _, err := DecodeCommit([]byte(strings.Replace(with, header, header+header, 1))); err == nil {
		t.Error("two of them are taken")
	}
}
