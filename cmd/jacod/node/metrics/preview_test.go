package metrics

import (
	"net/http"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestPreviewRaisesNoAlert(t *testing.T) {
	st := &status.Status{Deployments: []status.Deployment{{Name: "shop"}, {Name: "shop--pr1", Preview: &status.Preview{PullRequest: "7"}}}}
	_, text := serveRequest(testHandler(st, ""), http.MethodGet, "/metrics")
	if !strings.Contains(text, `jaco_deployment_healthy{deployment="shop"} 0`) || strings.Contains(text, "shop--pr1") {
		t.Errorf("want metrics only for shop:\n%s", ownMetrics(text))
	}
}
