package secretfile

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"slices"
	"strings"
	"time"

	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired/sops"
)

// Encrypt returns a SOPS file with a new data key. As in `sops rotate`, unchanged values keep their nonces, so
// that a review can tell them from changed values. The map of those nonces may be nil.
func Encrypt(format sops.Format, values map[string]string, recipients []string, nonces map[string]string) ([]byte, error) {
	envelope, err := newEnvelope(newDataKey(), recipients)
	if err != nil {
		return nil, err
	}
	envelope.Nonces = nonces
	return sops.Encrypt(format, values, envelope)
}

// Update returns a SOPS file with the data key of an earlier version. Unchanged values keep their ciphertexts, so their users
// do not restart. Every other value gets a random nonce. The readers of the approved version, which must have the same key, keep
// their entries.
func Update(earlier, approved *sops.File, dataKey []byte, values map[string]string, recipients []string) ([]byte, error) {
	envelope, err := newEnvelope(dataKey, recipients)
	if err != nil {
		return nil, err
	}
	keepEntries(&envelope, approved)
	position := func(key sops.WrappedKey) int { return slices.Index(approved.WrappedKeys(), key) }
	slices.SortStableFunc(envelope.Keys, func(a, b sops.WrappedKey) int { return position(a) - position(b) }) // for a short diff
	envelope.Ciphertexts = earlier.Ciphertexts()
	return sops.Encrypt(earlier.Format(), values, envelope)
}

// keepEntries gives an envelope the entries that a file with the same data key has for its recipients. A review then
// sees that their access is unchanged.
func keepEntries(envelope *sops.Envelope, file *sops.File) {
	holders := Holders(file)
	for _, entry := range file.WrappedKeys() {
		at := slices.IndexFunc(envelope.Keys, func(key sops.WrappedKey) bool {
			return key.Recipient == entry.Recipient
		})
		if at >= 0 && slices.Contains(holders, entry.Recipient) {
			envelope.Keys[at] = entry
		}
	}
}

func newDataKey() []byte {
	dataKey := make([]byte, sops.KeyBytes)
	_, _ = rand.Read(dataKey) // never fails
	return dataKey
}

func newEnvelope(dataKey []byte, recipients []string) (sops.Envelope, error) {
	envelope := sops.Envelope{DataKey: dataKey, Modified: time.Now(), Random: rand.Reader}
	for _, recipient := range recipients {
		armored, err := cli.WrapDataKey(dataKey, recipient)
		if err != nil {
			return envelope, err
		}
		envelope.Keys = append(envelope.Keys, sops.WrappedKey{Recipient: recipient, Armored: armored})
	}
	return envelope, nil
}

// Header returns the header of an armored age file, which has one stanza for each recipient.
func Header(armored string) string {
	data, _ := io.ReadAll(armor.NewReader(strings.NewReader(armored))) // the header comes before any damage
	header, _, _ := strings.Cut(string(data), "\n---")
	return header
}

// Holders returns the normalized recipients of a file, without those who are only listed: their entry is for another key, or
// repeats an earlier entry. No other forged entry can be recognized without the recipient's private key, so the list of a
// file counts only once it is approved.
func Holders(file *sops.File) (holders []string) {
	seen := map[string]bool{}
	for _, entry := range file.WrappedKeys() {
		recipient, header := readers.Normalize(entry.Recipient), Header(entry.Armored)
		isList := strings.Contains(recipient, ",") // sops would split it
		if !isList && !seen[header] && strings.Contains(header, stanzaStart(recipient)) {
			seen[header] = true
			holders = append(holders, recipient)
		}
	}
	return holders
}

// stanzaStart returns the start of a stanza for a recipient. An SSH key is identified by four bytes of its hash.
func stanzaStart(recipient string) string {
	const start, nativeLength = "\n-> ", 62
	kind, encoded, isSSH := strings.Cut(recipient, " ")
	switch {
	case isSSH:
		key, _ := base64.StdEncoding.DecodeString(encoded) // an invalid key matches no stanza
		sum := sha256.Sum256(key)
		return start + kind + " " + base64.RawStdEncoding.EncodeToString(sum[:4]) + " "
	case len(kind) == nativeLength:
		return start + "X25519 "
	}
	return start // of a plugin
}
