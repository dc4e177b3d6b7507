package adopt

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

func TestImportEndsWithOneScreen(t *testing.T) {
	report := importReport{Result: &stackimport.Result{}, clone: "/root/fleet", script: "cutover.sh", plan: &dryrun.Plan{}}
	for i := range 100 {
		name := fmt.Sprint("app-", i)
		report.Stacks = append(report.Stacks, stackimport.Stack{Deployment: name, WithoutBackup: []string{"data"}})
		report.Losses = append(report.Losses, stackimport.Loss{Deployment: name, Text: "a file is lost"})
	}
	if err := report.failure(); err != nil {
		t.Errorf("losses without a domain fail the import: %v", err)
	}
	report.Losses = append(report.Losses, stackimport.Loss{Deployment: "app-99", Domain: "shop.test", Text: "shop.test is lost"})
	if err := report.failure(); err == nil || !strings.Contains(err.Error(), "1 domain") {
		t.Errorf("a lost domain gives the error %v", err)
	}
	var out strings.Builder
	if err := report.print(&out); err != nil {
		t.Fatal(err)
	}
	details, summary, _ := strings.Cut(out.String(), "Imported 100 of 100 stacks.")
	if lines := strings.Count(summary, "\n"); lines > 24 {
		t.Errorf("the summary has %d lines", lines)
	}
	for _, want := range []string{"! app-99: shop.test is lost\n! app-0:", "and 97 more", "  app-0: data\n", "  sh cutover.sh\n"} {
		if !strings.Contains(summary, want) {
			t.Errorf("the summary lacks %q:%s", want, summary)
		}
	}
	for _, want := range []string{"app-99: a file is lost", "app-99: data", "loses a domain"} {
		if !strings.Contains(details, want) {
			t.Errorf("the details lack %q", want)
		}
	}
}

func TestImportIgnoresRefusalsOfOtherDeployments(t *testing.T) {
	own := []dryrun.Refusal{{File: "deployments/shop/compose.yaml"}, {File: "cluster.yaml"}, {Message: "unsigned"}}
	all := append([]dryrun.Refusal{{File: "deployments/shop2/compose.yaml"}}, own...)
	if got := ownRefusals(all, []string{"deployments/shop/jaco.yaml"}); !slices.Equal(got, own) {
		t.Errorf("the refusals are %+v, want %+v", got, own)
	}
}
