package signer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestStagingSignerGetsNoSharedFile(t *testing.T) {
	git := rig.StartGit(t)
	key := func(name string) string {
		return strings.TrimSpace(rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), name, "ed25519")).Public)
	}
	policy := fmt.Sprintf(`version: 1
root: {signers: [alice]}
environments: [prod, staging]
signers: {alice: {keys: [%q]}, frank: {keys: [%q]}}
rules:
  - {paths: ["deployments/**"]}
  - {paths: ["deployments/**"], environments: [prod], signers: [alice]}
`, key("alice"), key("frank"))
	trust := rig.Must[*signing.Trust](t)(signing.ParseTrust([]byte(policy), nil))
	for file, want := range map[string]bool{"db.sops.txt": false, "env/prod/db.sops.txt": false, "env/staging/db.sops.txt": true} {
		if got := mayApprove(trust, "frank", "deployments/blog/"+file); got != want {
			t.Errorf("mayApprove(%s) = %t, want %t", file, got, want)
		}
	}
}
