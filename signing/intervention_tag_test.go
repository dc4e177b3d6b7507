package signing

import (
	"fmt"
	"testing"
)

func TestInterventionInATagName(t *testing.T) {
	for name, want := range map[string]Intervention{
		"maintenance/shop/on/1":  {Action: ActionMaintenance},
		"maintenance/shop/off/1": {Action: ActionMaintenance, Ends: true},
		"scale/shop/web/0/1":     {Action: ActionScale, Service: "web"},
		"scale/shop/web/12/1":    {Action: ActionScale, Service: "web", Replicas: 12},
		"scale/shop/web/off/1":   {Action: ActionScale, Service: "web", Ends: true},
	} {
		if got := InterventionOf(name); got != want || want.TagName("shop", "1") != name {
			t.Errorf("%s requests %+v, whose name is %s", name, got, want.TagName("shop", "1"))
		}
	}
	for _, name := range []string{
		"maintenance/shop/1", "maintenance/shop/3/1", "scale/shop/web/1", "scale/shop/web/on/1", "scale/shop/web/-1/1",
		"scale/shop/web/03/1", "scale/shop/web/99999999999/1", "restart/shop/web/3/1", "scale",
	} {
		if got := InterventionOf(name); got != (Intervention{}) {
			t.Errorf("%s requests %+v", name, got)
		}
	}
}

func TestApprovalsOfAnIntervention(t *testing.T) {
	const change = 3
	for fields, want := range map[string]int{
		"": change,
		"rollback_approvals: 1\ndowngrade_approvals: 1": change, // as in a policy of release 0.8
		"emergency_approvals: 1":                        1,
		"emergency_approvals: 2":                        2,
		"emergency_approvals: 4":                        change,
	} {
		b := newBranch(t)
		text := "version: 1\nroot: {signers: [alice]}\nsigners:\n"
		for _, name := range []string{"alice", "bob", "carol"} {
			text += fmt.Sprintf("  %s: {keys: [%q]}\n", name, b.public(name))
		}
		text += fmt.Sprintf("rules: [{paths: [\"deployments/**\"], approvals: %d}]\n%s\n", change, fields)
		trust, err := ParseTrust([]byte(text), nil)
		if err != nil {
			t.Fatal(err)
		}
		if (RulesRelease8.checkPolicy(trust) == nil) != (trust.EmergencyApprovals == 0) {
			t.Errorf("%q: the earlier rules must refuse only the new field", fields)
		}
		for name, need := range map[string]int{
			"maintenance/shop/on/1": want, "maintenance/shop/off/1": want, "scale/shop/web/0/1": want,
			"exec/shop/web/1": change,
		} {
			tag, err := DecodeRequestTag(b.tagData("alice", name, b.tip, "true"))
			if err != nil {
				t.Fatal(err)
			}
			if r, err := trust.SignedRequest(tag, b, "shop", Hash{}, testNow); r.Need != need {
				t.Errorf("%q: %s needs %d signers, want %d; error %v", fields, name, r.Need, need, err)
			}
		}
	}
}
