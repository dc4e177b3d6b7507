package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// metricsWarnings returns a warning if a deployment has the privilege "metrics" although the metrics
// listener is disabled.
func metricsWarnings(view *verified.View) []string {
	if view == nil || view.Cluster.Metrics != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(view.Deployments)) {
		if slices.Contains(view.Deployments[name].Allowed, desired.PrivilegeMetrics) {
			return []string{fmt.Sprintf("deployment %s has the privilege metrics, but the metrics listener is disabled\n"+
				"Add `metrics: {enabled: true}` to cluster.yaml, or remove the privilege from trust.yaml.", name)}
		}
	}
	return nil
}
