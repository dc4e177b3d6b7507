package verifier

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestStaleRecoveryKeys(t *testing.T) {
	b, bob := withTeam(t)
	git := rig.StartGit(t)
	offline := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "offline", "ed25519"))
	renewed := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "renewed", "ed25519"))
	listKeys := func(first *rig.Key) {
		b.claim(b.commit(b.alice, map[string]string{"cluster.yaml": fmt.Sprintf(
			"backup:\n  targets: {nas: {path: /nas}}\n  cluster: {schedule: '0 * * * *'}\n  recovery_keys: [%q, %q]\n",
			strings.TrimSpace(first.Public), strings.TrimSpace(offline.Public))}), nil)
	}
	wantStale := func(when string, want ...int) {
		t.Helper()
		if view := b.View(); view.Cluster.Backup == nil || !slices.Equal(view.StaleRecoveryKeys, want) {
			t.Errorf("%s, the stale keys of %+v are %v, want %v", when, view.Cluster.Backup, view.StaleRecoveryKeys, want)
		}
	}

	listKeys(bob)
	wantStale("at first")
	third := strings.Replace(team, "version: 2", "version: 3", 1)
	b.claim(b.commit(b.alice, map[string]string{"trust.yaml": third, "keys/bob.pub": renewed.Public}), nil)
	wantStale("after bob has replaced his key", 0)
	listKeys(renewed)
	wantStale("after the entry was replaced")
	b.claim(b.commitSigners(4, fmt.Sprintf("revoked: [{key: %q, reason: compromised}]\n", renewed.Fingerprint)), nil)
	wantStale("after the revocation", 0)
}

func TestRecoveryKeyOfRemovedSigner(t *testing.T) {
	b, bob := withTeam(t)
	settings := "backup:\n  targets: {nas: {path: /nas}}\n  cluster: {schedule: '0 * * * *'}\n  recovery_keys: [%q]\n"
	b.claim(b.commit(b.alice, map[string]string{"cluster.yaml": fmt.Sprintf(settings, strings.TrimSpace(bob.Public))}),
		nil)
	b.claim(b.commitSigners(3, ""), nil)
	if stale := b.View().StaleRecoveryKeys; !slices.Equal(stale, []int{0}) {
		t.Errorf("the stale keys are %v, want bob's", stale)
	}
}

const onlyTarget = "backup:\n  targets: {nas: {path: /nas}}\n"

func TestTargetIsTheOnlySetting(t *testing.T) {
	b := newBench(t)
	b.claim(b.commit(b.alice, map[string]string{
		"cluster.yaml":                  onlyTarget,
		"deployments/wiki/compose.yaml": "services: {wiki: {image: wiki, volumes: [data:/data]}}\nvolumes: {data: }\n",
	}), nil)
	settings := b.View().Cluster.Backup
	if settings.Cluster == nil || len(settings.RecoveryKeys) != 1 || !strings.HasPrefix(b.alice.Public, settings.RecoveryKeys[0]) {
		t.Errorf("want a backup of the state for alice's key: %+v", settings)
	}
	if backedUp := b.View().Deployments["wiki"].Desired.BackedUp(); len(backedUp) != 1 {
		t.Errorf("the backed up volumes are %+v", backedUp)
	}
}

const twoRoots = `version: 3
root: {threshold: 2, signers: [alice, bob]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
cluster_sections:
  backup: {signers: [alice]}
rules:
  - {paths: [cluster.yaml, "deployments/**"], approvals: 1}
`

// TestUnrecoverableTargetIsRefused adds a target under a policy with two root signers, and applies the remedy.
func TestUnrecoverableTargetIsRefused(t *testing.T) {
	b, bob := withTeam(t)
	policy := b.commit(b.alice, map[string]string{"trust.yaml": twoRoots})
	b.tag(bob, "approve/trust/bob", policy)
	b.claim(policy, nil)
	b.claim(b.commit(b.alice, map[string]string{"cluster.yaml": onlyTarget}), nil)
	view := b.View()
	if view.ClusterInvalid == nil || !strings.Contains(view.ClusterInvalid.Reason, "recovery_keys: [KEY]") {
		t.Fatalf("under policy %d, the target is not refused: %+v", view.TrustVersion, view.ClusterInvalid)
	}
	key := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	b.claim(b.commit(b.alice, map[string]string{"cluster.yaml": onlyTarget + "  recovery_keys: [" + key + "]\n"}), nil)
	if view := b.View(); view.ClusterInvalid != nil || !slices.Equal(view.Cluster.Backup.RecoveryKeys, []string{key}) {
		t.Errorf("after the remedy: %+v, %+v", view.ClusterInvalid, view.Cluster.Backup)
	}
}

func TestDefaultBackupsBeginWithTheLastUpgrade(t *testing.T) {
	b := newBenchAt(t, cluster.FormatOldest)
	b.claim(b.commit(b.alice, map[string]string{"cluster.yaml": onlyTarget}), nil)
	if settings := b.View().Cluster.Backup; settings.Cluster != nil {
		t.Errorf("beside older nodes: %+v", settings)
	}
	b.raiseFormat()
	if settings := b.View().Cluster.Backup; settings.Cluster == nil {
		t.Errorf("after the upgrade: %+v", settings)
	}
}
