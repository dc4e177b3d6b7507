package rpc

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// Position implements Member.
func (m *fakeMember) Position() Position { return Position{} }

func TestLimitedTokenGetsOnlyItsPartOfThePosition(t *testing.T) {
	const hidden = "payroll"
	inForce := signing.Hash{1}
	all := Position{Position: signing.Position{
		Environments: []string{"prod", "staging"},
		Policy:       &signing.WaitingPolicy{InForce: inForce, Problem: hidden},
		Units: map[string]signing.Unit{
			hidden: {}, signing.ClusterUnit: {}, "shop": {},
			"shop--staging": {Blocked: &signing.Blocked{By: hidden}, Changes: []signing.Change{{Parts: []signing.ChangePart{{Renames: hidden}}}}},
		},
	}}
	before := string(rig.Must[[]byte](t)(json.Marshal(all)))
	st := &status.Status{Cluster: status.Cluster{Environments: all.Environments}}
	part := all.readableBy(status.NewReader(desired.ReadScope{Deployments: []string{"shop@staging", "clu*"}}, st))
	text := string(rig.Must[[]byte](t)(json.Marshal(part)))
	if len(part.Units) != 1 || len(part.Units["shop--staging"].Changes) != 1 || !part.Partial || part.PolicyCommit() != inForce || strings.Contains(text, hidden) {
		t.Errorf("the token gets %s", text)
	}
	if after := string(rig.Must[[]byte](t)(json.Marshal(all.readableBy(status.NewReader(desired.ReadScope{}, nil))))); after != before {
		t.Errorf("the full position has changed to %s", after)
	}
}
