package composeedit

import (
	"strings"
	"testing"
)

func TestAddAndRemoveRecipients(t *testing.T) {
	const head = "# Readers\ncreation_rules:\n"
	for name, c := range map[string]struct{ before, added, removed string }{
		"string": {
			before: head + "  - path_regex: ^a/  # ours\n    age: \"k1,k2\"\n\n  - {path_regex: ^b/,  age: k1}\n",
			added:  head + "  - path_regex: ^a/  # ours\n    age: \"k1,k2,bob\"\n\n  - {path_regex: ^b/,  age: k1}\n",
		},
		"list": {
			before: head + "  - path_regex: ^a/\n    age:\n      - k1 # alice\n",
			added:  head + "  - path_regex: ^a/\n    age:\n      - k1 # alice\n      - bob\n",
		},
		"key group": {
			before: "keys: [&alice k1]\n" + head + "  - path_regex: ^a/\n    key_groups:\n      - age: [*alice]\n",
			added:  "keys: [&alice k1]\n" + head + "  - path_regex: ^a/\n    key_groups:\n      - age: [*alice, bob]\n",
		},
		"anchor that another rule uses": {
			before:  head + "  - {path_regex: ^a/, age: &team k1}\n  - {path_regex: ^b/, age: *team}\n",
			added:   head + "  - {path_regex: ^a/, age: &team 'k1,bob'}\n  - {path_regex: ^b/, age: k1}\n",
			removed: head + "  - {path_regex: ^a/, age: &team 'k1'}\n  - {path_regex: ^b/, age: k1}\n",
		},
		"rule that also has a withheld file": {
			before:  head + "  - age: k1\n",
			added:   head + "  - age: k1,bob\n    path_regex: ^(a/x\\.sops\\.env)$\n  - age: k1\n",
			removed: head + "  - age: k1\n    path_regex: ^(a/x\\.sops\\.env)$\n  - age: k1\n",
		},
	} {
		added, err := AddRecipients([]byte(c.before), []string{"bob"}, []string{"a/x.sops.env"}, []string{"b/x.sops.env"})
		if err != nil || string(added) != c.added {
			t.Errorf("%s: adding gave error %v and\n%s\nwant\n%s", name, err, added, c.added)
		}
		if c.removed == "" {
			c.removed = c.before
		}
		removed, err := RemoveRecipients(added, func(key string) bool { return key == "bob" })
		if err != nil || string(removed) != c.removed {
			t.Errorf("%s: removing gave error %v and\n%s\nwant\n%s", name, err, removed, c.removed)
		}
	}
}

func TestRemoveRecipientWithAnchor(t *testing.T) {
	const before = "keys:\n  - &alice k1\n  - &bob bob\ncreation_rules:\n  - key_groups:\n      - age: [*alice, *bob]\n  - age: >-\n      bob,\n      k1\n"
	got, err := RemoveRecipients([]byte(before), func(key string) bool { return key == "bob" })
	if err != nil || strings.Contains(string(got), "bob") || strings.Count(string(got), "k1") != 2 {
		t.Errorf("got error %v and\n%s", err, got)
	}
}
