package node

import (
	"crypto/rand"
	"errors"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestClusterSecretsStayOnVoters checks the secrets of a voter and of a non-voter under log format
// 10.
func TestClusterSecretsStayOnVoters(t *testing.T) {
	s := newSealedState(t)
	item, err := identity.SealUnitSecret(rand.Reader, map[string]string{"n1": s.one.identity.Recipient()})
	check(t, err)
	s.apply(&cluster.PutSealed{Items: []cluster.SealedItem{item}})
	voter, worker := newClusterSecrets(s.one), newClusterSecrets(s.two)
	before, err := voter.TargetPasswords(t.Context(), &desired.BackupTarget{})
	check(t, err)
	key, err := peerService{s.one}.UnitKey(t.Context(), "n2", identity.ClusterUnit)
	check(t, err)
	s.two.units.known[identity.ClusterUnit] = key
	s.apply(&cluster.SetFormat{Format: cluster.FormatRelease3})

	encrypt := func(secret string) string {
		encrypted, err := stage.Encrypt(key.Recipient(), []byte(secret))
		check(t, err)
		return encrypted
	}
	target := &desired.BackupTarget{Name: "nas", Password: encrypt("new"), PreviousPasswords: []string{encrypt("old"), encrypt("new")}}
	if got, err := voter.TargetPasswords(t.Context(), target); !slices.Equal(got, []string{"new", "old", before[0]}) {
		t.Errorf("the voter has the passwords %q (error %v), want new, old and the default from before the upgrade", got, err)
	}
	if _, err := voter.TargetPasswords(t.Context(), &desired.BackupTarget{Password: encrypt("")}); !errors.Is(err, errEmptyPassword) {
		t.Errorf("an empty password: error %v, want errEmptyPassword", err)
	}
	if _, err := (peerService{s.one}).UnitKey(t.Context(), "n2", identity.ClusterUnit); !errors.Is(err, rpc.ErrForbidden) {
		t.Errorf("ask for the identity of cluster.yaml: error %v, want ErrForbidden", err)
	}
	if _, err := (&grantService{member: s.one}).Decrypt(t.Context(), "n2", target.Password); !errors.Is(err, rpc.ErrForbidden) {
		t.Errorf("ask for the target's password: error %v, want ErrForbidden", err)
	}
	if _, err := worker.RepositoryPasswords(t.Context(), target, cluster.StateBackup, true); !errors.Is(err, errVotersOnly) {
		t.Errorf("the password of the cluster's state on the non-voter: error %v, want errVotersOnly", err)
	}
	if s.two.units.known[identity.ClusterUnit] != nil {
		t.Error("the non-voter still has the identity of cluster.yaml from before the upgrade")
	}
}
