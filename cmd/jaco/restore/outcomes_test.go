package restore

import (
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/outcomes"
)

func TestOutcomes(t *testing.T) {
	outcomes.Run(t, func(t *testing.T, w *outcomes.World, want outcomes.Want) {
		if got := hasFailed(&w.Status().Deployments[0]); got != want.HasFailed() {
			t.Errorf("hasFailed = %t", got)
		}
	})
}
