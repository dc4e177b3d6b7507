package stackimport

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestAddSOPSRules(t *testing.T) {
	const rule = "  - path_regex: ^deployments/shop/\n    age: \"age1shop,ssh-ed25519 AAAA\"\n"
	const flowRule = `{path_regex: ^deployments/shop/, age: "age1shop,ssh-ed25519 AAAA"}`
	for name, test := range map[string]struct{ before, after, todo string }{
		"no file":         {after: "creation_rules:\n" + rule},
		"no rules":        {before: "stores: {}\n", after: "stores: {}\ncreation_rules:\n" + rule},
		"another folder":  {before: "creation_rules:\n  - path_regex: ^k8s/\n", after: "creation_rules:\n" + rule + "  - path_regex: ^k8s/\n"},
		"rule for all":    {before: "creation_rules:\n  - age: age1bob\n", after: "creation_rules:\n" + rule + "  - age: age1bob\n", todo: "take precedence"},
		"sufficient rule": {before: "creation_rules:\n  - age: [age1bob, age1shop, ssh-ed25519 AAAA alice]\n"},
		"brackets":        {before: "creation_rules: [{age: age1bob}]\n", after: "creation_rules: [" + flowRule + ", {age: age1bob}]\n", todo: "take precedence"},
		"invalid":         {before: "creation_rules: [", todo: "- path_regex: ^deployments/shop/"},
	} {
		fleet := fstest.MapFS{}
		if test.before != "" {
			fleet[SOPSFile] = &fstest.MapFile{Data: []byte(test.before)}
		}
		r := &Result{Files: map[string]File{"deployments/shop/secrets.sops.env": {}}}
		r.AddSOPSRules(fleet, map[string][]string{"shop": {"age1shop", "ssh-ed25519 AAAA"}, "left-out": {"age1other"}})
		todo := strings.Join(r.Todo, "\n")
		if got := string(r.Files[SOPSFile].Data); got != test.after || !strings.Contains(todo, test.todo) || test.todo == "" && todo != "" {
			t.Errorf("%s: file %q and note %q, want %q and %q", name, got, todo, test.after, test.todo)
		}
	}
}
