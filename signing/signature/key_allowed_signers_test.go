package signature

import (
	"errors"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
)

// TestAllowedKeys reads lines of OpenSSH's allowed_signers format.
func TestAllowedKeys(t *testing.T) {
	bob, carol := publicLine(t, "bob"), publicLine(t, "carol")
	cases := map[string]struct {
		text, principal string
		want            string // names of the keys, or the error
	}{
		"one":                   {"bob " + bob, "bob", "bob"},
		"comment and blanks":    {"# team\n\n  bob " + bob + " bob@laptop\n", "bob", "bob"},
		"several principals":    {"alice,bob " + bob, "bob", "bob"},
		"quoted principals":     {`"bob,alice" ` + bob, "alice", "bob"},
		"another's line":        {"bob " + bob + "\ncarol " + carol, "carol", "carol"},
		"two lines":             {"bob " + bob + "\nbob,carol " + carol, "bob", "bob carol"},
		"pattern":               {"*@example.com " + bob, "bob@example.com", "bob"},
		"question mark":         {"b?b " + bob, "bob", "bob"},
		"negated":               {"*@example.com,!bob@example.com " + bob, "bob@example.com", `f:`},
		"pattern elsewhere":     {"*@example.com " + bob, "bob@example.org", "f: no key found for principal"},
		"case matters":          {"Bob " + bob, "bob", `f: no key found for principal "bob" in the git namespace`},
		"namespace":             {`bob namespaces="git" ` + bob, "bob", "bob"},
		"namespaces":            {`bob namespaces="file,git" ` + bob, "bob", "bob"},
		"namespace pattern":     {`bob namespaces="g*" ` + bob, "bob", "bob"},
		"option in capitals":    {`bob NAMESPACES="git" ` + bob, "bob", "bob"},
		"other namespace":       {`bob namespaces="file" ` + bob, "bob", "f: no key found for principal"},
		"not for git":           {`bob namespaces="*,!git" ` + bob, "bob", "f: no key found for principal"},
		"all options":           {`bob namespaces="git",valid-after="20260101Z",valid-before="202701011200Z" ` + bob, "bob", "bob"},
		"cert-authority":        {"bob cert-authority " + bob, "bob", "f:1: option cert-authority is not supported"},
		"of another":            {"bob " + bob + "\ncarol cert-authority " + carol, "bob", "f:2: option cert-authority is not supported"},
		"unknown option":        {"bob no-touch-required " + bob, "bob", `f:1: option "no-touch-required" is not supported`},
		"unquoted":              {"bob namespaces=git " + bob, "bob", `f:1: option namespaces: expected namespaces="…"`},
		"half quoted":           {`bob namespaces="git ` + bob, "bob", "f:1: option"},
		"twice":                 {`bob namespaces="git",namespaces="file" ` + bob, "bob", `f:1: duplicate option "namespaces"`},
		"bad time":              {`bob valid-after="yesterday" ` + bob, "bob", `f:1: option valid-after: "yesterday": expected YYYYMMDDZ`},
		"no such day":           {`bob valid-after="20260230Z" ` + bob, "bob", `f:1: option valid-after: "20260230Z": expected`},
		"ends before it begins": {`bob valid-after="20260102Z",valid-before="20260101Z" ` + bob, "bob", "f:1: valid-before is earlier than valid-after"},
		"no key":                {"bob", "bob", "f:1: no key"},
		"no key behind":         {`bob namespaces="git"`, "bob", "f:1: no key found after the options"},
		"bad key":               {"# x\nbob ssh-ed25519 AAAA", "bob", "f:2: ssh-ed25519 key"},
		"dsa":                   {"bob ssh-dss AAAA", "bob", "f:1: weak or unsupported key"},
		"empty":                 {"", "bob", "f: no key found for principal"},
		"wildcards do not eat":  {strings.Repeat("*a", 60) + " " + bob, strings.Repeat("a", 59), "f: no key found for principal"},
	}
	names := map[string]string{ssh.FingerprintSHA256(testKey(t, "bob").PublicKey()): "bob", ssh.FingerprintSHA256(testKey(t, "carol").PublicKey()): "carol"}
	for name, c := range cases {
		keys, err := ParseAllowedSigners("f", []byte(c.text), c.principal)
		if err != nil {
			if !strings.HasPrefix(c.want, "f:") || !strings.HasPrefix(err.Error(), c.want) {
				t.Errorf("%s: error %v, want %s", name, err, c.want)
			}
			continue
		}
		var got []string
		for _, key := range keys {
			got = append(got, names[key.Fingerprint])
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}

// TestAllowedTimes checks that valid-after and valid-before are inclusive, and that a time without
// Z is UTC.
func TestAllowedTimes(t *testing.T) {
	payload := []byte("payload")
	signature := signSSH(t, testKey(t, "bob").(ssh.AlgorithmSigner), ssh.KeyAlgoED25519, payload, func(*ssh.Signature) {})
	keys, err := ParseAllowedSigners("f", []byte(`bob valid-after="20260101",valid-before="20261231235959Z" `+publicLine(t, "bob")), "bob")
	if err != nil {
		t.Fatal(err)
	}
	ring, err := NewKeyring(keys...)
	if err != nil {
		t.Fatal(err)
	}
	for now, want := range map[string]error{
		"2025-12-31T23:59:59Z": ErrKeyNotYetValid,
		"2026-01-01T00:00:00Z": nil,
		"2026-12-31T23:59:59Z": nil,
		"2027-01-01T00:00:00Z": ErrKeyExpired,
	} {
		at, err := time.Parse(time.RFC3339, now)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ring.Verify(payload, signature, at); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", now, err, want)
		}
	}
}

// FuzzAllowedKeys checks that any input yields either valid keys or an error that names the file.
func FuzzAllowedKeys(f *testing.F) {
	for _, seed := range []string{
		"bob " + publicLine(f, "bob"), `*@x,!b "a b" namespaces="git",valid-after="20260101Z" ` + publicLine(f, "bob"),
		`"b,c" cert-authority ` + publicLine(f, "bob"), "bob\tnamespaces=\"git\"\t" + publicLine(f, "bob"), "bob ssh-ed25519",
	} {
		f.Add([]byte(seed), "bob")
	}
	f.Fuzz(func(t *testing.T, data []byte, principal string) {
		keys, err := ParseAllowedSigners("f", data, principal)
		if err != nil {
			if !strings.HasPrefix(err.Error(), "f:") {
				t.Fatalf("error without its file: %v", err)
			}
			return
		}
		for _, key := range keys {
			if key.ssh == nil || key.Fingerprint == "" {
				t.Fatalf("no key: %+v", key)
			}
		}
		if len(keys) == 0 {
			t.Fatal("neither keys nor an error")
		}
	})
}
