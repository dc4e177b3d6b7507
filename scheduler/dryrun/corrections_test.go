package dryrun

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TestPlanShowsCorrectedResult covers a deployment that an earlier version compiled without its COMPOSE_FILE. Any
// change of the deployment applies the correction.
func TestPlanShowsCorrectedResult(t *testing.T) {
	files := []string{
		"trust.yaml", trust1, "deployments/shop/compose.yaml", one,
		"deployments/shop/prod.yaml", "services: {web: {image: 'web:2'}}", "deployments/shop/.env", "COMPOSE_FILE=compose.yaml:prod.yaml\n",
	}
	before := fileTree(t, files...)
	upgraded := func(in *Input) {
		settled(t, before)(in)
		legacy, err := desired.CompileWith(signing.NewTreeFS(before, in.Units["shop"].Tree), "shop", "deployments/shop", desired.Options{Legacy: true})
		if err != nil {
			t.Fatal(err)
		}
		in.State.View.Deployments["shop"].Desired = legacy
		in.State.View.Deployments["shop"].Rules = signing.RulesWholeFile
	}
	if p := offline(t, before, before, upgraded); len(p.Deployments) > 0 {
		t.Errorf("without a commit, the plan has %+v", p.Deployments)
	}
	p := offline(t, before, fileTree(t, slices.Concat(files, []string{"deployments/shop/notes.txt", "unrelated"})...), upgraded)
	if text, _ := json.Marshal(p.Deployments); !strings.Contains(string(text), "web:1") || !strings.Contains(string(text), "web:2") {
		t.Errorf("the plan does not show the new image: %s", text)
	}
}
