package dashboard

import (
	"net/url"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
)

func TestOutcomes(t *testing.T) {
	outcomes.Run(t, func(t *testing.T, w *outcomes.World, want outcomes.Want) {
		page := newFleetPage(w.Status().Deployments, nil, nil, url.Values{})
		if isHealthy := page.Healthy == 1; isHealthy != (want.Health == status.HealthHealthy) {
			t.Errorf("the page counts %d healthy deployments", page.Healthy)
		}
		needsAttention := want.Forge == "failure" || want.HasLaterCommit
		if got := page.Filters[1]; (got.Count == 1) != needsAttention {
			t.Errorf("filter = %+v", got)
		}
	})
}
