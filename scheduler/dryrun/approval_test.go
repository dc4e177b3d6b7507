package dryrun_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestGuardedSectionInPlan checks that a plan names who approves a guarded section, and how.
func TestGuardedSectionInPlan(t *testing.T) {
	f := newFleet(t)
	f.write("keys/bob.pub", rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "bob", "ed25519")).Public)
	f.write("trust.yaml", fmt.Sprintf(fleetFile, 2))
	f.edit("trust.yaml", "\nsigners:\n", "\ncluster_sections: {backup: {signers: [bob]}}\nsigners:\n  bob: {keys: [keys/bob.pub]}\n")
	if refused := f.push(); refused != "" {
		t.Fatal(refused)
	}
	f.write("cluster.yaml", "backup: {targets: {main: {path: /backup}}}\n")
	const command = "jaco audit review cluster --sign"
	for range 2 {
		plan := f.plan()
		if got := fmt.Sprint(plan.Units[0].Needs); got != "[{1 [bob] [] [cluster.yaml#backup]}]" {
			t.Errorf("needs: %s", got)
		}
		if w := strings.Join(plan.Warnings, "\n"); !strings.Contains(w, "backup section of cluster.yaml needs approval from 1 of these signers: bob") || !strings.Contains(w, command) {
			t.Errorf("warnings: %s", w)
		}
		f.write("README", command)
		f.push() // the change is now pending, and the plan still warns
	}
}
