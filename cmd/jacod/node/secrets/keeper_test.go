package secrets

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestClusterSecretsStayOnVoters checks the secrets of a voter and of a non-voter.
func TestClusterSecretsStayOnVoters(t *testing.T) {
	s := newSealedState(t)
	item, err := identity.SealUnitSecret(rand.Reader, map[string]string{"n1": s.one.Identity.Recipient()})
	check(t, err)
	s.apply(&cluster.PutSealed{Items: []cluster.SealedItem{item}})
	voter, worker := s.one, s.two
	before, err := voter.TargetPasswords(t.Context(), &desired.BackupTarget{})
	check(t, err)
	key, err := voter.DeriveUnitKey(identity.ClusterUnit)
	check(t, err)

	encrypt := func(secret string) string {
		encrypted, err := stage.Encrypt(key.Recipient(), []byte(secret))
		check(t, err)
		return encrypted
	}
	target := &desired.BackupTarget{Name: "nas", Password: encrypt("new"), PreviousPasswords: []string{encrypt("old"), encrypt("new")}}
	if got, err := voter.TargetPasswords(t.Context(), target); !slices.Equal(got, []string{"new", "old", before[0]}) {
		t.Errorf("the voter has the passwords %q (error %v), want new, old and the default", got, err)
	}
	if _, err := voter.TargetPasswords(t.Context(), &desired.BackupTarget{Password: encrypt("")}); !errors.Is(err, errEmptyPassword) {
		t.Errorf("an empty password: error %v, want errEmptyPassword", err)
	}
	if _, err := NewPeerService(s.one, nil).UnitKey(t.Context(), "n2", identity.ClusterUnit); !errors.Is(err, rpc.ErrForbidden) {
		t.Errorf("ask for the identity of cluster.yaml: error %v, want ErrForbidden", err)
	}
	if _, err := NewPeerService(s.one, nil).Decrypt(t.Context(), "n2", rpc.ClusterValue{Encrypted: target.Password, ForBackups: true}); !errors.Is(err, rpc.ErrForbidden) {
		t.Errorf("ask for the target's password: error %v, want ErrForbidden", err)
	}
	if _, err := worker.RepositoryPasswords(t.Context(), target, cluster.StateBackup, true); !errors.Is(err, backupstore.ErrVotersOnly) {
		t.Errorf("the password of the cluster's state on the non-voter: error %v, want errVotersOnly", err)
	}
}

// TestSecretFiles checks that a secret is read on every use, and that the error for a missing
// secret names the setting.
func TestSecretFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	files := Files{"forge-token": path, "none": path + "-none"}
	for _, want := range []string{"first\n", "second\n"} {
		check(t, os.WriteFile(path, []byte(want), 0o600))
		got, err := files.secret("forge-token")
		if err != nil || string(got) != want {
			t.Errorf("read %q, %v, want %q", got, err, want)
		}
	}
	check(t, os.WriteFile(path, make([]byte, maxSecretFile+1), 0o600))
	if got, err := files.secret("forge-token"); err != nil || len(got) != maxSecretFile {
		t.Errorf("reading an endless file returned %d bytes, %v", len(got), err)
	}
	for name, want := range map[string]string{"other": "set secret_files.other in its jacod.yaml", "none": "secret_files.none: open"} {
		if _, err := files.secret(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
