package show

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

func TestBrokenPreviewFailsOnlyItsOwnWait(t *testing.T) {
	st := convergedStatus()
	st.Deployments = append(st.Deployments, status.Deployment{
		Name: "shop--pr1", Preview: &status.Preview{PullRequest: "7"}, Target: commitB, Sync: status.AxisInvalid, Health: status.HealthDegraded,
	})
	if outcome := checkConvergence(st, commitB, cli.Target{}); !outcome.converged {
		t.Errorf("the wait for the cluster: %+v", outcome)
	}
	if outcome := checkConvergence(st, commitB, cli.Target{Deployment: "shop--pr1"}); outcome.converged {
		t.Errorf("the wait for the preview: %+v", outcome)
	}
}

func TestStatusGroupsEnvironments(t *testing.T) {
	st := &status.Status{Cluster: status.Cluster{Environments: []string{"prod", "pr1", "pr2", "staging"}}}
	previews := map[string]*status.Preview{"pr1": {PullRequest: "7"}, "pr2": {}}
	for _, environment := range st.Cluster.Environments {
		name := st.Cluster.Deployment("shop@" + environment)
		review := "jaco audit review shop@" + environment + " --sign"
		st.Sync.Pending = append(st.Sync.Pending, status.Pending{Deployment: name, Revision: commitB, Reason: "needs bob", Review: review})
		st.Deployments = append(st.Deployments, status.Deployment{
			Name: name, Folder: "shop", Environment: environment, Preview: previews[environment], Sync: status.AxisAwaitingApproval, Reason: review,
		})
	}
	var overview, sync strings.Builder
	check(t, renderStatus(&overview, st, false))
	check(t, renderSync(&sync, st, false))
	if !regexp.MustCompile(`\nshop@prod .*\nshop@staging .*\nshop@pr1 .*\n\n.*\n.*shop: 1 preview environment is free`).MatchString(overview.String()) {
		t.Errorf("the overview is:\n%s", &overview)
	}
	for _, out := range []string{overview.String(), sync.String()} {
		for _, once := range []string{"needs bob", "jaco audit review", "jaco audit review --sign"} {
			if strings.Count(out, once) != 1 {
				t.Errorf("want %q once in:\n%s", once, out)
			}
		}
	}
}
