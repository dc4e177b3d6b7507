package signing

import (
	"fmt"
	"reflect"
	"testing"
)

func TestRollbackOptionsAreInTheName(t *testing.T) {
	for name, want := range map[string]RollbackOptions{
		"rollback/shop/1":                           {},
		"rollback/shop/hold/1":                      {Hold: true},
		"rollback/shop/downgrade/1":                 {Downgrade: true},
		"rollback/shop/hold/downgrade/1":            {Hold: true, Downgrade: true},
		"rollback/shop/hold/downgrade/web,worker/1": {Hold: true, Downgrade: true, Services: []string{"web", "worker"}},
	} {
		if got := RollbackOptionsOf(name); !reflect.DeepEqual(got, want) || want.TagName("shop", "1") != name {
			t.Errorf("%s has the options %+v, whose name is %s", name, got, want.TagName("shop", "1"))
		}
	}
	if got := RollbackOptionsOf("retry/shop/hold/downgrade/1"); got.Hold || got.Downgrade {
		t.Errorf("a retry has the options %+v", got)
	}
}

func TestApprovalsOfADowngrade(t *testing.T) {
	const revert = 3
	for fields, want := range map[string]struct{ rollback, downgrade int }{
		"":                       {revert, revert},
		"rollback_approvals: 1":  {1, revert}, // as in a policy of release 0.7
		"downgrade_approvals: 1": {revert, revert},
		"emergency_approvals: 1": {1, 1},
		"rollback_approvals: 1\nemergency_approvals: 2": {2, 2},
		"rollback_approvals: 1\ndowngrade_approvals: 1": {1, 1},
		"rollback_approvals: 1\ndowngrade_approvals: 2": {1, 2},
		"rollback_approvals: 2\ndowngrade_approvals: 1": {2, 2},
	} {
		b := newBranch(t)
		text := "version: 1\nroot: {signers: [alice]}\nsigners:\n"
		for _, name := range []string{"alice", "bob", "carol"} {
			text += fmt.Sprintf("  %s: {keys: [%q]}\n", name, b.public(name))
		}
		text += fmt.Sprintf("rules: [{paths: [\"deployments/**\"], approvals: %d}]\n%s\n", revert, fields)
		trust, err := ParseTrust([]byte(text), nil)
		if err != nil {
			t.Fatal(err)
		}
		if (RulesRelease7.checkPolicy(trust) == nil) != (trust.DowngradeApprovals+trust.EmergencyApprovals == 0) {
			t.Errorf("%q: the earlier rules must refuse only the new field", fields)
		}
		for name, need := range map[string]int{"rollback/shop/1": want.rollback,
			"rollback/shop/hold/downgrade/1": want.downgrade, "rollback/shop/downgrade/web,worker/1": want.downgrade} {
			tag, err := DecodeRequestTag(b.tagData("alice", name, b.tip, "Roll back"))
			if err != nil {
				t.Fatal(err)
			}
			if r, err := trust.SignedRollback(tag, b, "shop", Hash{}, Hash{}, testNow); r.Need != need {
				t.Errorf("%q: %s needs %d signers, want %d; error %v", fields, name, r.Need, need, err)
			}
		}
	}
}
