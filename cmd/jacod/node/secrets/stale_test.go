package secrets

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestStaleFinder follows a deployment through the re-encryption of its file. The old secret must
// be kept for as long as a replica or a rollback needs it.
func TestStaleFinder(t *testing.T) {
	secrets := slices.Concat(bytes.Repeat([]byte{2}, identity.UnitSecretBytes), bytes.Repeat([]byte{1}, identity.UnitSecretBytes))
	derive := func(unit string) (*identity.UnitKey, error) { return identity.DeriveUnitKey(secrets, unit) }
	recipients := func(unit string) (current, old string) {
		key := rig.Must[*identity.UnitKey](t)(derive(unit))
		return key.Recipient(), key.Earlier()[0].Recipient()
	}
	const path = "deployments/shop/token.sops.json"
	revision := func(number byte, spec, recipient string, previous *verified.Accepted) *verified.Accepted {
		secret := desired.Secret{File: desired.EncryptedFile{Path: path, Data: stage.SecretFile(t, recipient, map[string]string{"token": "value"})}}
		web := desired.Service{Name: "web", SpecHash: strings.Repeat(spec, 64), Container: desired.Container{Secrets: []desired.Secret{secret, secret}}}
		return &verified.Accepted{Name: "shop", Revision: signing.Hash{number}, Previous: previous, Desired: &desired.Deployment{Name: "shop", Services: []desired.Service{web}}}
	}
	s := newSealedState(t) // it has a replica of revision 1
	var finder StaleFinder
	finder.reset(2, derive)
	want := func(when string, a *verified.Accepted, clusterFile string, want cluster.StaleSecrets) {
		t.Helper()
		view := &verified.View{Deployments: map[string]*verified.Accepted{"shop": a}}
		got, err := finder.find(s.state.Read(), view, desired.EncryptedValues([]byte(clusterFile)))
		check(t, err)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}

	current, old := recipients("shop")
	clusterCurrent, clusterOld := recipients(identity.ClusterUnit)
	encrypt := func(recipient string) string { return rig.Must[string](t)(stage.Encrypt(recipient, []byte("value"))) }
	clusterFile := fmt.Sprintf("backup: {targets: {nas: {password: %q, previous_passwords: [%q]}}}", encrypt(clusterCurrent), encrypt(clusterOld))
	first := revision(1, "a", old, nil)
	want("before the re-encryption", first, clusterFile, cluster.StaleSecrets{Count: 2, Files: []cluster.StaleFile{
		{Path: "cluster.yaml", Field: "backup.targets.nas.previous_passwords[0]", Recipient: clusterCurrent, OldRecipients: []string{clusterOld}},
		{Path: path, Recipient: current, OldRecipients: []string{old}},
	}})

	second, waiting := revision(2, "b", current, first), cluster.StaleSecrets{Deployments: []string{"shop"}}
	converge := func(a *verified.Accepted) {
		s.apply(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{{Name: "shop", Converged: a.Revision}}})
	}
	want("while an old replica runs", second, "", waiting)
	s.apply(&cluster.ReportReplicas{Node: "n2", Reports: []cluster.ReplicaReport{{ID: webReplica(), Phase: cluster.Stopped}}})
	converge(first)
	want("while a rollback is possible", second, "", waiting)
	converge(second)
	want("after the rollout", second, "", cluster.StaleSecrets{})
}
