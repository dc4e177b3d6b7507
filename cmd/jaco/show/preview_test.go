package show

import (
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
