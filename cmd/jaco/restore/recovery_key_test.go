package restore

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/recovery"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// newRecoveryKey creates a key file of the kind "age", or of a type of ssh-keygen, and reads it.
func newRecoveryKey(t *testing.T, kind string) (private secretfile.Identities, public string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	if kind == "age" {
		key := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity())
		public = key.Recipient().String()
		check(t, os.WriteFile(path, fmt.Appendf(nil, "# public key: %s\n%s\n", public, key), 0o600))
	} else {
		check(t, exec.Command("ssh-keygen", "-q", "-N", "", "-t", kind, "-f", path).Run())
		public = string(rig.Must[[]byte](t)(os.ReadFile(path + ".pub")))
	}
	return rig.Must[secretfile.Identities](t)(secretfile.ReadIdentities(path)), public
}

func TestRecoveredPasswordsAreExact(t *testing.T) {
	file := recovery.File{
		Cluster:  "prod",
		Password: "\n\tfrom echo\n",
		PreviousPasswords: append(strings.Split("abcdefghijklmnopq", ""),
			"007", "null", "$HOME", " a: b #", "crlf\r\n", " two\n lines\n\n", "\xff\x00random", "zero\u200bwidth"),
	}
	for _, kind := range []string{"age", "ed25519", "rsa"} {
		private, public := newRecoveryKey(t, kind)
		files := map[string][]byte{recovery.FileName("prod"): rig.Must[[]byte](t)(file.Encrypt([]string{public}))}
		opened := rig.Must[*recovery.File](t)(openRecoveryFile(files, private, ""))
		text := rig.Must[[]byte](t)(yaml.Marshal(targetFile{Path: "/nas", Password: opened.Password, PreviousPasswords: opened.PreviousPasswords}))
		got := rig.Must[*desired.BackupTarget](t)(desired.ParseBackupTarget(text))
		if got.Password != file.Password || !slices.Equal(got.PreviousPasswords, file.PreviousPasswords) {
			t.Errorf("with an %s key, the passwords are %q and %q", kind, got.Password, got.PreviousPasswords)
		}
	}
}

func TestChoiceOfRecoveryFile(t *testing.T) {
	alice, alicePublic := newRecoveryKey(t, "age")
	_, bobPublic := newRecoveryKey(t, "age")
	files := map[string][]byte{}
	add := func(storedAs, cluster, key string) {
		file := recovery.File{Cluster: cluster, Password: "password of " + storedAs}
		files[recovery.FileName(storedAs)] = rig.Must[[]byte](t)(file.Encrypt([]string{key}))
	}
	want := func(cluster, part string) {
		t.Helper()
		if got := fmt.Sprint(openRecoveryFile(files, alice, cluster)); !strings.Contains(got, part) {
			t.Errorf("with --cluster %q, got %s, want %q", cluster, got, part)
		}
	}
	want("", "has no recovery file")
	add("other", "other", bobPublic)
	want("", "encrypted for other keys")
	add("forged", "prod", alicePublic)
	files[recovery.FileName("damaged")] = []byte("text")
	want("prod", "damaged or was renamed")
	add("prod", "prod", alicePublic)
	want("", "password of prod")
	want("other", "only of prod")
	add("staging", "staging", alicePublic)
	want("", "choose one with --cluster")
	want("staging", "password of staging")
}
