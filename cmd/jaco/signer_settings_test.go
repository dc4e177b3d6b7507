package main

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// newSoleSigner returns a team whose policy is the one that init writes for root alone, after a sed script has edited it.
func newSoleSigner(t *testing.T, script string) *team {
	t.Helper()
	m := newTeam(t, teamRules(1))
	request := &rpc.InitRequest{Signers: []rpc.Signer{{Name: "root", Key: []byte(m.keys["root"].Public)}}}
	for path, data := range rig.Must[map[string][]byte](t)(scaffold.TrustFiles(request)) {
		check(t, m.Write(map[string]string{path: string(data)}))
	}
	m.as("root").sh("git add keys")
	m.edit("trust.yaml", "s/^version: 1/version: 2/; "+script).push()
	m.sh("git clean -qf") // a commit of the policy must change no other file
	return m
}

func TestSettingsArriveWithTheSecondSigner(t *testing.T) {
	const combine, rollback = "combine_approvals: true", "rollback_approvals: 1"
	for name, test := range map[string]struct {
		script, flags string
		want          []string
	}{
		"a colleague":      {want: []string{combine, rollback}},
		"a bot":            {flags: "--bot shop", want: []string{combine, "!rollback_approvals"}},
		"a chosen value":   {script: `$acombine_approvals: false`, want: []string{"!" + combine, rollback}},
		"an older release": {script: `/^cloud_metadata/d; /^service_names/d`, want: []string{"!_approvals"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSoleSigner(t, test.script)
			wantParts(t, m.sh("cat trust.yaml"), "!"+combine, "!"+rollback)
			out := m.addSigner("dave", test.flags)
			wantParts(t, out, test.want...)
			m.runGitStep(out, 0)
			m.wantClean()
			wantParts(t, m.sh("cat trust.yaml"), test.want...)
			m.as("dave").edit("deployments/shop/images.env", "s/1/2/").push()
			m.wantWaiting()
		})
	}
}

func TestRemovedSettingsStayRemoved(t *testing.T) {
	m := newSoleSigner(t, "")
	m.runGitStep(m.addSigner("ci", "--bot shop"), 0)
	m.edit("trust.yaml", "s/^version: 3/version: 4/; /^combine_approvals/d").push()

	m.runGitStep(m.addSigner("dave", ""), 0)
	wantParts(t, m.sh("cat trust.yaml"), "rollback_approvals: 1", "!combine_approvals")
	m.edit("trust.yaml", "s/^version: 5/version: 6/; /^rollback_approvals/d").push()

	m.runGitStep(m.addSigner("frank", ""), 0)
	if policy := m.sh("cat trust.yaml"); strings.Contains(policy, "_approvals") {
		t.Errorf("a third person has brought a setting back:\n%s", policy)
	}
}
