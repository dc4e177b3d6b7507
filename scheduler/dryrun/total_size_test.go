package dryrun

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

func TestFullFleetRefusesOnlyTheNewDeployment(t *testing.T) {
	p := &planner{
		Input: Input{Trust: &signing.Trust{}}, plan: &Plan{}, refused: map[string]string{}, policy: &signing.Trust{},
		old: map[string]*desired.Deployment{"big": {Name: "big", Size: desired.Size{Bytes: desired.MaxFleetBytes - 1}}},
		next: map[string]*desired.Deployment{
			"blog": {Name: "blog", Size: desired.Size{Bytes: 2}}, "shop": {Name: "shop", Size: desired.Size{Bytes: 1}},
		},
	}
	p.checkConflicts()
	if len(p.plan.Refused) != 1 || p.plan.Refused[0].Unit != "blog" {
		t.Errorf("refused: %+v", p.plan.Refused)
	}
}

func TestPlanWarnsAboutFleetSize(t *testing.T) {
	sized := func(mebibytes int64) *desired.Deployment {
		return &desired.Deployment{Size: desired.Size{Bytes: mebibytes << 20}}
	}
	p := &planner{
		old: map[string]*desired.Deployment{"big": sized(200), "shop": sized(1)}, next: map[string]*desired.Deployment{"shop": sized(5)},
	}
	got := limitWarnings(&signing.Trust{}, desired.Cluster{}, p.deploymentsAfter(), p.next)
	const want = "the fleet is at 80% of the limit on the size of all deployments: 205 MiB of 256 MiB"
	if len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("warnings = %q, want %q", got, want)
	}
}
