package status

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestDataWaitsHideOtherDeployments(t *testing.T) {
	all := []Deployment{{Name: "shop", DataWaits: []verified.Verdict{{
		Problem:  "no service would use the data in jaco_payroll_data",
		Remedies: []verified.Remedy{{Purpose: "continue with jaco_payroll_data", Set: []verified.Setting{{Key: verified.KeyFrom, Value: "payroll/data"}}}},
	}}}}
	part := readable(Reader{hidden: map[string]bool{"payroll": true}}, all, deploymentTexts)
	if text, err := json.Marshal(part); err != nil || len(part) != 1 || strings.Contains(string(text), "payroll") {
		t.Errorf("the reader sees %s, %v", text, err)
	}
	if value := all[0].DataWaits[0].Remedies[0].Set[0].Value; value != "payroll/data" {
		t.Errorf("the whole status now has %s", value)
	}
}

func TestProblemsHideOtherDeployments(t *testing.T) {
	const text = "bank has the domain"
	problem := Problem{Summary: text, Details: []string{text}, Running: text, Steps: []Step{{Text: text}}, Alternatives: []Step{{Text: text}}}
	all := &Status{Deployments: []Deployment{{Name: "bank"}, {Name: "shop", Problems: []Problem{problem}}}}
	part := NewReader(desired.ReadScope{Deployments: []string{"shop"}}, all).Status(all)
	for _, shown := range part.Deployments[0].Problems[0].texts() {
		if strings.Contains(*shown, "bank") {
			t.Errorf("the reader sees %q", *shown)
		}
	}
	if all.Deployments[1].Problems[0].Steps[0].Text != text {
		t.Error("the shared status has changed")
	}
}

func TestFailingPathsNeedTheRightToReadLogs(t *testing.T) {
	web := Service{Name: "web", FailingPaths: []traffic.FailingPath{{Path: "/reset/token", Failed: 3}}}
	all := &Status{Deployments: []Deployment{{Name: "shop", Services: []Service{web}}}}
	for _, scope := range []desired.ReadScope{
		{NoLogs: true}, {NoLogs: true, Deployments: []string{"shop"}}, {Deployments: []string{"shop"}}, {},
	} {
		paths := NewReader(scope, all).Status(all).Deployments[0].Services[0].FailingPaths
		if (len(paths) == 0) != scope.NoLogs {
			t.Errorf("a reader of %s sees %v", scope, paths)
		}
	}
}
