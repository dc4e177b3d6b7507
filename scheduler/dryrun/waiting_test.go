package dryrun

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

func TestPlanNamesForgesThatMaySquash(t *testing.T) {
	const (
		file = "deployments/shop/compose.yaml"
		hub  = `  hub: {class: forge, commits: propose, keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f"]}`
	)
	for trust, want := range map[string]bool{trust1: false, strings.Replace(trust1, "rules:", hub+"\nrules:", 1): true} {
		p := offline(t, fileTree(t, "trust.yaml", trust, file, one), fileTree(t, "trust.yaml", trust, file, one+"#\n"), func(*Input) {})
		if slices.Contains(p.Proposers, "hub") != want {
			t.Errorf("proposers %q; want hub: %t", p.Proposers, want)
		}
	}
}

func TestWarningOfEarlierChange(t *testing.T) {
	waits := signing.Hash{1}
	view := &verified.View{Rules: signing.RulesNewest, Pending: []signing.Pending{{Unit: "shop", Paths: []string{"deployments/shop/.env"}, Reason: "signed by erin"}}}
	for tree, want := range map[signing.Hash]bool{waits: false, {2}: true} {
		warnings := earlierChangeWarnings(signing.UnitReview{Unit: "shop", Scope: "shop", Tree: tree}, waitingChange(view, "shop"), waits)
		if got := strings.Join(warnings, "\n"); strings.Contains(got, "does not approve it: signed by erin") != want {
			t.Errorf("tree %s: warnings %q; want a warning: %t", tree.Short(), got, want)
		}
	}
}
