package show

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

func TestStatusPrintsOneCommandForAllApprovals(t *testing.T) {
	const named = "jaco audit review shop --sign"
	st := convergedStatus()
	st.Sync.Pending = []status.Pending{{Deployment: "cluster", Reason: "needs bob", Review: named}}
	st.Sync.Releases = []status.ProposedRelease{{Deployment: "shop", Have: []string{"alice"}, Review: named}}
	st.Deployments[1].Actions = []status.Action{
		{Tag: "exec/shop/db/1", Action: signing.ActionExec, State: status.TagPending, Approve: "git tag", Review: named},
	}
	for deployment, want := range map[string]int{"": 3, "shop": 2, "blog": 0} {
		var out strings.Builder
		check(t, showStatus(st, cli.Target{Deployment: deployment}, "table", &out))
		if strings.Count(out.String(), "jaco audit review --sign\n") != want || strings.Contains(out.String(), named) {
			t.Errorf("status %s: want the command %d times, got:\n%s", deployment, want, &out)
		}
	}
}
