package preview

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
)

func TestProposalWarnings(t *testing.T) {
	const (
		file    = "deployments/shop/compose.yaml"
		command = `git tag -s -m "Approve shop" $tag HEAD`
		hub     = `  hub: {class: forge, commits: propose, keys: ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f"]}`
	)
	proposing := strings.Replace(trust1, "rules:", hub+"\nrules:", 1)
	for _, c := range []struct {
		trust    string
		proposed []signing.Proposal
		want     string
	}{
		{trust1, nil, ""},
		{proposing, nil, "a squash merge by hub does not approve shop"},
		{proposing, []signing.Proposal{{Path: file}}, file + " contains a forge's proposal"},
		{proposing, []signing.Proposal{{Path: "deployments/shop/reverted"}}, "a squash merge by hub"},
	} {
		p := offline(t, fileTree(t, "trust.yaml", c.trust, file, one), fileTree(t, "trust.yaml", c.trust, file, one+"#\n"), func(in *Input) {
			u := in.Units["shop"]
			u.Proposed = c.proposed
			in.Units["shop"] = u
		})
		if got := strings.Join(p.Warnings, "\n"); !strings.Contains(got, c.want) || strings.Contains(got, command) != (c.want != "") {
			t.Errorf("warnings %q, want %q", got, c.want)
		}
	}
}
