package signing

import "testing"

func TestCommandSecretsNeedsNewestRules(t *testing.T) {
	for rules, want := range map[Rules]string{RulesChanges: "v1 trust?", RulesRelease5: "v2"} {
		b := newBranch(t)
		b.rules = rules
		b.approve("bob", "trust", b.add("alice", edits{trustFile: b.policy(2) + "allow: [{deployment: blog, privileges: [command-secrets]}]"}))
		b.want(want)
	}
}
