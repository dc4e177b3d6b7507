package metrics

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	exampleRules     = "examples/monitoring/deployments/monitoring/prometheus/alerts.yml"
	exampleDashboard = "examples/monitoring/deployments/monitoring/grafana/dashboards/jaco.json"
)

func repositoryFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", "..", "..", "..", name))
	check(t, err)
	return string(data)
}

// TestExampleMetricsExist checks the metrics in the example's rules and dashboard. Package edge has
// the same test for the route metrics.
func TestExampleMetricsExist(t *testing.T) {
	_, served := serveRequest(testHandler(metricsStatus(), ""), "GET", "/metrics")
	for _, file := range []string{exampleRules, exampleDashboard} {
		names := regexp.MustCompile(`\bjaco_\w+`).FindAllString(repositoryFile(t, file), -1)
		if len(names) == 0 {
			t.Errorf("%s uses no metrics", file)
		}
		for _, name := range names {
			if !strings.HasPrefix(name, "jaco_route_") && !strings.Contains(served, "\n# TYPE "+name+" ") {
				t.Errorf("%s uses %s, which is not served", file, name)
			}
		}
	}
}

// TestExampleAlerts checks that every alert has a linked section in the troubleshooting page, and a
// promtool test case.
func TestExampleAlerts(t *testing.T) {
	page, cases := repositoryFile(t, "docs/operate/troubleshooting.md"), repositoryFile(t, "examples/monitoring/alerts_test.yml")
	rules := strings.Split(repositoryFile(t, exampleRules), "- alert: ")[1:]
	if len(rules) == 0 {
		t.Fatal("found no alerts")
	}
	for _, rule := range rules {
		name, _, _ := strings.Cut(rule, "\n")
		if !strings.Contains(page, "\n### "+name+"\n") {
			t.Errorf("docs/operate/troubleshooting.md has no section %s", name)
		}
		if !strings.Contains(rule, "/docs/operate/troubleshooting.md#"+strings.ToLower(name)+"\n") {
			t.Errorf("the runbook_url of %s does not lead to its section", name)
		}
		if !strings.Contains(cases, "- alertname: "+name+"\n") {
			t.Errorf("alerts_test.yml has no case for %s", name)
		}
	}
}

// Without these limits, any service could exhaust Prometheus's memory. A compressed response can be
// far below maxReplicaBody and still do so.
func TestExampleLimitsReplicas(t *testing.T) {
	_, job, _ := strings.Cut(repositoryFile(t, "examples/monitoring/deployments/monitoring/prometheus/prometheus.yml"), "- job_name: replicas\n")
	for _, limit := range []string{"body_size_limit", "sample_limit"} {
		if !strings.Contains(job, "    "+limit+": ") {
			t.Errorf("the job for replicas has no %s", limit)
		}
	}
}
