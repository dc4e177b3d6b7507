package show

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
)

func (o *waitOutcome) result() outcomes.Result {
	switch {
	case o.converged:
		return outcomes.Succeeds
	case o.done, o.blocked:
		return outcomes.Fails
	}
	return outcomes.Waits
}

func TestOutcomes(t *testing.T) {
	outcomes.Run(t, func(t *testing.T, w *outcomes.World, want outcomes.Want) {
		st, target := w.Status(), cli.Target{Deployment: outcomes.Deployment}
		if got := checkConvergence(st, st.Sync.Accepted, target); got.result() != want.WaitHead {
			t.Errorf("--wait %s (%s), want that it %s", got.result(), got.message, want.WaitHead)
		}
		revision := st.Deployments[0].Target
		own := awaitedRevision{revision: revision, accepted: st.Sync.Accepted, commits: []verified.BranchCommit{{ID: revision}, {ID: st.Sync.Accepted}}}
		if got, _, err := own.check(t.Context(), st, target); err != nil || got.result() != want.Wait {
			t.Errorf("--wait --revision %s (%s, %v), want that it %s", got.result(), got.message, err, want.Wait)
		}
		if err := convergedError(st, target); (err == nil) != (want.ExitCode == outcomes.Succeeds) {
			t.Errorf("--exit-code returns %v, want that it %s", err, want.ExitCode)
		}
	})
}
