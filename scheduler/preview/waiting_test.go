package preview

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

func TestSquashWarningNamesTheBase(t *testing.T) {
	const (
		file    = "deployments/shop/compose.yaml"
		command = `git tag -s -m "Approve shop" -m "Base: $(git merge-base refs/remotes/origin/main HEAD)" $tag HEAD`
		hub     = `  hub: {class: forge, commits: propose, keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f"]}`
	)
	for trust, want := range map[string]bool{trust1: false, strings.Replace(trust1, "rules:", hub+"\nrules:", 1): true} {
		p := offline(t, fileTree(t, "trust.yaml", trust, file, one), fileTree(t, "trust.yaml", trust, file, one+"#\n"), func(*Input) {})
		if got := strings.Join(p.Warnings, "\n"); strings.Contains(got, command) != want {
			t.Errorf("warnings %q; want the command: %t", got, want)
		}
	}
}

func TestWarningOfEarlierChange(t *testing.T) {
	waits := signing.Hash{1}
	view := &verified.View{Pending: []signing.Pending{{Unit: "shop", Paths: []string{"deployments/shop/.env"}, Reason: "signed by erin"}}}
	for tree, want := range map[signing.Hash]bool{waits: false, {2}: true} {
		p := &planner{plan: &Plan{}, Input: Input{
			Trust: &signing.Trust{}, Units: map[string]signing.Unit{"shop": {Waits: waits}}, State: &scheduler.Input{View: view},
		}}
		p.warnOfMissingApprovals(signing.UnitReview{Unit: "shop", Scope: "shop", Tree: tree})
		if got := strings.Join(p.plan.Warnings, "\n"); strings.Contains(got, "does not approve it: signed by erin") != want {
			t.Errorf("tree %s: warnings %q; want a warning: %t", tree.Short(), got, want)
		}
	}
}
