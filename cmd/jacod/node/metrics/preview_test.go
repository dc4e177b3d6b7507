package metrics

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

func TestPreviewRaisesNoAlert(t *testing.T) {
	st := new(status.Status)
	for name, preview := range map[string]*status.Preview{"shop": nil, "shop--pr1": {PullRequest: "7"}} {
		domain := name + ".example.com"
		failed := []status.Run{{Phase: cluster.Failed, EndedAt: new(time.Unix(1, 0))}}
		st.Deployments = append(st.Deployments, status.Deployment{Name: name, Preview: preview})
		st.Jobs = append(st.Jobs, status.Job{Deployment: name, Job: "migrate", Runs: failed})
		st.Backups = append(st.Backups, status.Backup{Deployment: name, Volume: "data", State: status.BackupFailed})
		st.Routes = append(st.Routes, status.Route{Deployment: name, Domain: domain})
		st.Certificates = append(st.Certificates, status.Certificate{Domain: domain, State: status.CertificateFailing})
	}
	_, text := serveRequest(testHandler(st, ""), http.MethodGet, "/metrics")
	for _, want := range []string{
		`jaco_deployment_healthy{deployment="shop"} 0`, `jaco_job_failed{deployment="shop",service="migrate"} 1`,
		`domain="shop.example.com"`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if strings.Contains(text, "shop--pr1") {
		t.Errorf("a metric covers the preview:\n%s", ownMetrics(text))
	}
}
