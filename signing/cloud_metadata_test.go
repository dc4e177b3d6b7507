package signing

import "testing"

func TestCloudMetadataNeedsNewestRules(t *testing.T) {
	for _, line := range []string{"cloud_metadata: restricted", "allow: [{deployment: blog, privileges: [cloud-metadata]}]"} {
		for rules, want := range map[Rules]string{RulesChanges: "v1 trust?", RulesRelease5: "v2"} {
			b := newBranch(t)
			b.rules = rules
			b.approve("bob", "trust", b.add("alice", edits{trustFile: b.policy(2) + line}))
			b.want(want)
		}
	}
}

func TestServiceNamesNeedNewestRules(t *testing.T) {
	for rules, want := range map[Rules]string{RulesRelease5: "v1 trust?", RulesRelease6: "v2"} {
		b := newBranch(t)
		b.rules = rules
		b.approve("bob", "trust", b.add("alice", edits{trustFile: b.policy(2) + "service_names: environment"}))
		b.want(want)
	}
}
