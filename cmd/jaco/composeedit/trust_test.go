package composeedit

import (
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestAddGrantsKeepsLayout(t *testing.T) {
	for name, c := range map[string]struct{ environment, before, after string }{
		"no list": {"", "version: 1 # one\n", "version: 1 # one\nallow:\n  - {deployment: shop, privileges: [\"pid:host\"]}\n"},
		"empty":   {"", "allow: []\n\nversion: 1\n", "allow:\n  - {deployment: shop, privileges: [\"pid:host\"]}\n\nversion: 1\n"},
		"flow entry": {"",
			"allow:\n# first\n- {deployment: a,    privileges: [devices]}\n\n# second\n- {deployment: shop, privileges: [devices]} # why\n",
			"allow:\n# first\n- {deployment: a,    privileges: [devices]}\n\n# second\n- {deployment: shop, privileges: [devices, \"pid:host\"]} # why\n"},
		"block entry": {"",
			"allow:\n  - deployment: shop   # ours\n    privileges:\n      - devices   # GPU\n\n# end\n",
			"allow:\n  - deployment: shop   # ours\n    privileges:\n      - devices   # GPU\n      - \"pid:host\"\n\n# end\n"},
		"list on the line of the dash": {"",
			"allow:\n  - privileges: [devices]\n    deployment: shop\n", "allow:\n  - privileges: [devices, \"pid:host\"]\n    deployment: shop\n"},
		"entry of two environments": {"prod",
			"allow:\n  - {deployment: shop, environments: [prod, test],  privileges: [devices]}\n",
			"allow:\n  - {deployment: shop, environments: [prod, test],  privileges: [devices]}\n" +
				"  - {deployment: shop, environments: [prod], privileges: [\"pid:host\"]}\n"},
	} {
		got, err := AddGrants([]byte(c.before), []Grant{{"shop", c.environment, []string{"pid:host"}}})
		if err != nil || string(got) != c.after {
			t.Errorf("%s: got error %v and\n%s\nwant\n%s", name, err, got, c.after)
		}
	}
}

func TestEditRemovesOnlyTheLinesOfAnItem(t *testing.T) {
	got, err := edit([]byte("list:\n  - a   # first\n  - b\n\n  - c   # last\n"), func(d *document) {
		list := d.root.Content[1]
		list.Content = []*yaml.Node{list.Content[0], list.Content[2]}
	})
	if want := "list:\n  - a   # first\n\n  - c   # last\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestAddEntriesKeepsLayout(t *testing.T) {
	const item, pair = "- a: 1\n  b: \"2\"", "front: {internal: true}"
	for name, c := range map[string]struct{ lines, before, after string }{
		"only comments": {pair, "# none\n", "# none\nkey:\n  front: {internal: true}\n"},
		"null":          {pair, "key:\n\nz:   1\n", "key:\n  front: {internal: true}\n\nz:   1\n"},
		"empty mapping": {pair, "key: {}\n", "key:\n  front: {internal: true}\n"},
		"empty list":    {item, "key: []\n", "key:\n  - a: 1\n    b: \"2\"\n"},
		"mapping":       {pair, "key:\n    back:   {} # ours\nz: 1", "key:\n    back:   {} # ours\n    front: {internal: true}\nz: 1"},
		"list": {item,
			"key: # rules\n# first\n- a:   x # why\n\n# second\n- {a:  y}\n",
			"key: # rules\n- a: 1\n  b: \"2\"\n# first\n- a:   x # why\n\n# second\n- {a:  y}\n"},
	} {
		got, err := AddEntries([]byte(c.before), "key", []string{c.lines})
		if err != nil || string(got) != c.after {
			t.Errorf("%s: got error %v and\n%s\nwant\n%s", name, err, got, c.after)
		}
	}
}

func TestSetTrustVersion(t *testing.T) {
	got, err := SetTrustVersion([]byte("# version: 9\r\nversion:   9  # since 2019\r\n"), 10)
	if want := "# version: 9\r\nversion:   10  # since 2019\r\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
