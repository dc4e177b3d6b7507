package dryrun_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

// TestPlanAndClusterWarnAboutLimits checks that a plan predicts the warnings of the cluster, and
// that a later plan omits those of unchanged deployments.
func TestPlanAndClusterWarnAboutLimits(t *testing.T) {
	const compose = "services: {web: {image: 'web:1', deploy: {replicas: 0}}}\n"
	f := newFleet(t)
	rules := "rules:\n" + strings.Repeat("  - {paths: [\"deployments/**\"], approvals: 1}\n", 399)
	f.write("trust.yaml", strings.Replace(fmt.Sprintf(fleetFile, 2), "rules:\n", rules, 1))
	if reason := f.push(); reason != "" {
		t.Fatal(reason)
	}
	f.write("deployments/shop/compose.yaml", compose)
	for i := range 112 {
		f.write(fmt.Sprint("deployments/shop/data/", i), strings.Repeat("x", 128<<10))
	}
	const (
		folder = "deployment shop is at 87% of the limit on folder size: 14 MiB of 16 MiB"
		trust  = "trust.yaml is at 80% of the limit on rules: 400 of 500"
	)
	check := func(source string, warnings []string, want ...string) {
		t.Helper()
		var got []string
		for _, warning := range warnings {
			if line, _, _ := strings.Cut(warning, "\n"); strings.Contains(line, "of the limit") {
				got = append(got, line)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("warnings of %s = %q, want %q", source, got, want)
		}
	}
	check("the plan", f.plan().Warnings, folder, trust)
	if reason := f.push(); reason != "" {
		t.Fatal(reason)
	}
	check("the cluster", f.verifier.View().NearLimits().Messages(), folder, trust)
	f.write("deployments/blog/compose.yaml", compose)
	check("the next plan", f.plan().Warnings, trust)
}

// TestPlanWithFileOverLimit checks that a plan refuses only the deployment with the large file, as
// the cluster does.
func TestPlanWithFileOverLimit(t *testing.T) {
	const compose = "services: {web: {image: 'web:1', deploy: {replicas: 0}}}\n"
	f := newFleet(t)
	f.write("deployments/shop/compose.yaml", compose)
	f.write("deployments/shop/data", strings.Repeat("x", desired.MaxFileBytes+1))
	f.write("deployments/blog/compose.yaml", compose)
	p := f.plan()
	if len(p.Refused) != 1 || p.Refused[0].File != "deployments/shop/data" {
		t.Errorf("refusals: %+v", p.Refused)
	}
	if len(p.Deployments) != 1 || p.Deployments[0].Name != "blog" {
		t.Errorf("deployments %+v, want only blog", p.Deployments)
	}
}
