package dryrun

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/scheduler"
)

const crmFile = "deployments/crm/compose.yaml"

// planCRM plans the new deployment crm on nodes that give a fixed answer.
func planCRM(t *testing.T, file, allow string, answer VolumeSearch) *Plan {
	t.Helper()
	trust := strings.Replace(environmentTrust, "environments: [staging, prod]\n", "", 1)
	trust = trust[:strings.LastIndex(trust, "  - {paths")] + "allow: [" + allow + "]\n"
	before := fileTree(t, "trust.yaml", trust)
	p := offline(t, before, fileTree(t, "trust.yaml", trust, crmFile, file), func(in *Input) {
		settled(t, before)(in)
		in.State.Volumes = nil
		in.FindVolumes = func(context.Context, []string) VolumeSearch { return answer }
	})
	if p.WouldRefuse() {
		t.Fatalf("refused: %+v", p.Refused)
	}
	return p
}

func TestPlanFindsTheComposeVolume(t *testing.T) {
	for project, name := range map[string]string{"": "crm_data", "name: sales\n": "sales_data"} {
		answer := VolumeSearch{Nodes: map[string][]string{name: {"node-2"}}}
		advice := fmt.Sprint(planCRM(t, project+database(1, "x-jaco-prune: true"), "", answer).Warnings)
		wantText(t, advice, "remove its x-jaco-prune")
		lines := regexp.MustCompile("`(external: true)` and `(name: [^`]+)`.*- (\\{.*\\})").FindStringSubmatch(advice)
		if lines == nil {
			t.Fatalf("advice: %s", advice)
		}
		for _, more := range []string{"", ", x-jaco-home: node-2"} {
			p := planCRM(t, project+database(1, lines[1]+", "+lines[2]+more), lines[3], answer)
			if len(p.Warnings) > 0 || joinCopies(p.Volumes[0].Data) != "node-2" || len(p.Replicas) != 1 || p.Replicas[0].To != "node-2" {
				t.Errorf("warnings %q, volumes %+v, replicas %+v", p.Warnings, p.Volumes, p.Replicas)
			}
		}
		if p := planCRM(t, project+database(1, "x-jaco-from: none"), "", answer); len(p.Warnings) > 0 {
			t.Errorf("an empty start: %q", p.Warnings)
		}
	}
}

func TestPlanReportsUncheckedNodes(t *testing.T) {
	const allow, external = `{deployment: crm, privileges: ["volume:crm_data"]}`, "external: true, name: crm_data, x-jaco-home: "
	for options, want := range map[string]string{"": "not checked", external + "node-2": "not checked", external + "node-1": "has not reported volume crm_data"} {
		p := planCRM(t, database(1, options), allow, VolumeSearch{Unchecked: []string{"node-2"}})
		v := p.Volumes[0]
		if len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], want) || len(v.Data) > 0 || (len(v.Unchecked) > 0) != (want == "not checked") {
			t.Errorf("%q: warnings %q, volume %+v", options, p.Warnings, v)
		}
	}
}

func TestPlanIgnoresCopiesOnFormerNodes(t *testing.T) {
	before := fileTree(t, "trust.yaml", trust1)
	var state *scheduler.Input
	p := offline(t, before, fileTree(t, "trust.yaml", trust1, "deployments/shop/compose.yaml", database(1, "")), func(in *Input) {
		settled(t, before)(in)
		state = in.State
		state.Nodes = slices.DeleteFunc(state.Nodes, func(n cluster.Node) bool { return n.Name == "node-3" })
	})
	if len(p.Warnings) > 0 || len(p.Replicas) != 1 {
		t.Errorf("warnings %q, replicas %+v", p.Warnings, p.Replicas)
	}
	for _, v := range volumeStatuses(*state) {
		if (v.ShownState() == "present") == (v.Node == "node-3") {
			t.Errorf("%s on %s is shown as %s", v.Engine, v.Node, v.ShownState())
		}
	}
}
