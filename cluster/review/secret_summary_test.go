package review

import (
	"crypto/rand"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

var (
	aliceKey = "age1" + strings.Repeat("a", 58)
	shopKey  = "age1" + strings.Repeat("s", 58)
	aliceIs  = &signing.Trust{Signers: []signing.Signer{{Name: "alice", AgeKeys: []string{aliceKey}}}}
)

func entries(recipients ...string) (keys []sops.WrappedKey) {
	for _, recipient := range recipients {
		armored := "-----BEGIN AGE ENCRYPTED FILE-----\n" + hex.EncodeToString([]byte(recipient))[:12] + "\n-----END AGE ENCRYPTED FILE-----\n"
		keys = append(keys, sops.WrappedKey{Recipient: recipient, Armored: armored})
	}
	return keys
}

// secretVersions builds the versions of one file, which share a data key.
type secretVersions struct {
	t    *testing.T
	name string
}

func (v secretVersions) must(data []byte, err error) string {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
	return string(data)
}

// withValues returns a file in which the unchanged values of an earlier version keep their ciphertext.
func (v secretVersions) withValues(earlier string, values map[string]string, recipients ...string) string {
	envelope := sops.Envelope{
		DataKey:  make([]byte, sops.KeyBytes),
		Keys:     entries(recipients...),
		Modified: time.Unix(1e9, 0),
		Random:   rand.Reader,
	}
	if parsed, err := sops.Parse(v.name, []byte(earlier)); err == nil {
		envelope.Ciphertexts = parsed.Ciphertexts()
	}
	format, _ := sops.FormatOf(v.name)
	return v.must(sops.Encrypt(format, values, envelope))
}

func (v secretVersions) withReaders(file string, recipients ...string) string {
	key := make([]byte, sops.KeyBytes)
	return v.must(sops.Rewrite(v.name, []byte(file), key, sops.Envelope{DataKey: key, Keys: entries(recipients...)}))
}

func (v secretVersions) want(before, after, summary string) {
	v.t.Helper()
	if got := summarizeSecret(v.name, []byte(before), []byte(after), aliceIs, nil); got != summary {
		v.t.Errorf("%s: the summary is %q, want %q, for:\n%s", v.name, got, summary, after)
	}
}

func TestSecretSummary(t *testing.T) {
	for _, name := range []string{"a.sops.env", "a.sops.yaml", "a.sops.json"} {
		v := secretVersions{t, name}
		values := map[string]string{"A": "1", "B": "2", "C": "3"}
		file := v.withValues("", values, aliceKey)
		shared := v.withReaders(file, aliceKey, shopKey)
		v.want("", file, "values: added A, B and C; new readers: alice")
		v.want(file, "", "values: removed A, B and C")
		v.want(file, shared, "new readers: the UNKNOWN key "+shopKey)
		v.want(shared, file, "removed readers: the key "+shopKey)
		v.want(
			file,
			v.withValues(file, map[string]string{"A": "1", "B": "9", "D": "4"}, aliceKey),
			"values: added D; changed B; removed C",
		)

		for _, other := range []string{
			v.withValues(file, values, aliceKey, shopKey), // only the MAC differs
			v.withValues(file, map[string]string{"A": ""}, aliceKey),
			v.withValues(file, map[string]string{"A; new readers": "1"}, aliceKey),
			v.withValues(file, map[string]string{"A_unencrypted": "1"}, aliceKey),
			v.withReaders(file, aliceKey),
			v.withReaders(file, aliceKey, aliceKey, shopKey),
			v.withReaders(file, aliceKey, "shop@prod"),
			v.withReaders(file, aliceKey, "ssh-ed25519 AAAA alice"),
			strings.Replace(shared, "3.10.0", "3.11.0", 1),
			strings.Replace(shared, "unencrypted_suffix", "encrypted_regex", 1),
			strings.Replace(shared, "version", "pgp", 1),
			strings.Replace(shared, "version", "key_groups", 1),
			strings.Replace(shared, "type:str", "type:int", 1),
			strings.Replace(shared, "ENC[", "plain[", 1),
			strings.Replace(shared, "-----END", "a note -----END", 1),
			"# a comment\n" + shared,
			shared + "\n\n",
			"not encrypted",
		} {
			v.want(file, other, "")
		}
		v.want("# a comment\n"+file, shared, "")
	}
}

func TestSummaryOmitsNoLine(t *testing.T) {
	v := secretVersions{t, "a.sops.env"}
	file := v.withValues("", map[string]string{"A": "1", "B": "2"}, aliceKey)
	shared := v.withReaders(file, aliceKey, shopKey)
	v.want(file, regexp.MustCompile(`^(A=.*\n)(B=.*\n)`).ReplaceAllString(shared, "$2$1"), "")
	v.want(file, shared+"sops_age__list_0__map_note=hidden\n", "")
	v.want(file, shared+"sops_pgp__list_0__map_fp=hidden\n", "")
	v.want(file, shared+"sops_mac_only_encrypted=true\n", "")
}

func TestNameDeployments(t *testing.T) {
	r := &Review{
		Summary: []string{"the key " + shopKey + " can now read 1 secret", recipientHint},
		Files:   []File{{Summary: "new readers: the UNKNOWN key " + shopKey + ", the UNKNOWN key " + aliceKey}},
	}
	r.NameDeployments(map[string]string{shopKey: "shop@prod"})
	if !slices.Equal(r.Summary, []string{"shop@prod can now read 1 secret", recipientHint}) ||
		r.Files[0].Summary != "new readers: shop@prod, the UNKNOWN key "+aliceKey {
		t.Errorf("got %+v", r)
	}
	if r.NameDeployments(map[string]string{aliceKey: "shop@staging"}); len(r.Summary) != 1 {
		t.Errorf("without unknown keys, the summary is %q", r.Summary)
	}
}
