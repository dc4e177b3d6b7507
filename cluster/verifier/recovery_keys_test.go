package verifier

import (
	"fmt"
	"slices"
	"strings"
	"testing"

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
