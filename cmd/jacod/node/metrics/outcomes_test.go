package metrics

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
)

func TestOutcomes(t *testing.T) {
	outcomes.Run(t, func(t *testing.T, w *outcomes.World, want outcomes.Want) {
		_, text := serveRequest(testHandler(w.Status(), ""), http.MethodGet, "/metrics")
		for metric, health := range map[string]status.HealthAxis{"healthy": status.HealthHealthy, "suspended": status.HealthSuspended} {
			line := fmt.Sprintf("jaco_deployment_%s{deployment=\"shop\"} %v\n", metric, boolValue(want.Health == health))
			if !strings.Contains(text, line) {
				t.Errorf("want %q in:\n%s", line, ownMetrics(text))
			}
		}
	})
}
