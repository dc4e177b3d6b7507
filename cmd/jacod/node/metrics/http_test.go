package metrics

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/dashboard"
)

// metricsStatus returns a status that produces every metric.
func metricsStatus() *status.Status {
	at := time.Time{}.AddDate(2026, 0, 0)
	return &status.Status{
		Backups: []status.Backup{
			{Deployment: "shop", Volume: "data", State: status.BackupOK, SavedAt: &at, ProvedAt: &at, Size: 5, Verification: cluster.VerifiedReadBack,
				Warnings: []cluster.BackupWarning{{Kind: cluster.BackupShrank}}},
			{Deployment: "shop", Volume: "files", State: status.BackupFailed},
		},
		Unprotected: []status.Unprotected{{Deployment: "blog", Volume: "data"}, {Deployment: "blog", Volume: "data"}},
		Jobs: []status.Job{{Deployment: "shop", Job: "report", Runs: []status.Run{
			{Phase: cluster.Running}, {Phase: cluster.Failed, EndedAt: &at}, {Phase: cluster.Complete, EndedAt: &at},
		}}},
		Expiries: []status.Expiry{{Kind: status.ExpirySigner, Name: "alice", At: at}},
		Cluster:  status.Cluster{Node: "n1", Leader: "n1", Term: 3, Index: 42, Nodes: 2, Ready: 1},
		Sync: status.Sync{
			State: cluster.SyncStalled, Claim: 7, FetchedAt: &at,
			Pending: []status.Pending{{}}, Refused: []status.Refusal{{}, {}},
		},
		Nodes: []status.Node{
			{
				Name: "n1", Firewall: &edgestate.FirewallStatus{Ready: true, Generation: 4},
				Peers: []edgestate.PeerStatus{{Node: "n2", RTT: 1.5, MTU: 1420}, {Node: "n3", Reason: "it does not answer"}},
			},
			{Name: "n2", Firewall: &edgestate.FirewallStatus{}}, // exported only by n2
		},
		Deployments: []status.Deployment{
			{Name: "blog", Sync: status.AxisInvalid, Health: status.HealthHealthy},
			{Name: "shop", Sync: status.AxisSynced, Health: status.HealthDegraded, Services: []status.Service{{
				Name: "api", Desired: 3, Rollout: cluster.RolloutPaused, Restarts: 5, OOMKills: 2, CrashLoop: true,
				Replicas: []status.Replica{{Phase: cluster.Healthy}, {Phase: cluster.Failed}, {Phase: cluster.Healthy}},
			}, {Name: "db"}}},
		},
		Certificates: []status.Certificate{
			{Domain: "a.example", Issuer: "Test CA", NotAfter: &at, State: status.CertificateValid},
			{Domain: "b.example", Issuer: "Test CA", NotAfter: &at, State: status.CertificateExpiring},
			{Domain: "c.example", State: status.CertificateFailing},
			{Domain: "d.example", State: status.CertificateOwn},
		},
	}
}

// serveRequest sends a request to a handler, and returns the status code and body.
func serveRequest(handler http.Handler, method, path string) (int, string) {
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, httptest.NewRequest(method, path, nil))
	return recorder.Code, recorder.Body.String()
}

// statusSource is a dashboard source with a fixed status.
type statusSource struct {
	dashboard.History
	dashboard.Tokens
	status *status.Status
}

func (s statusSource) Status() *status.Status               { return s.status }
func (statusSource) Changed() (state, view <-chan struct{}) { return nil, nil }
func (statusSource) Audit(context.Context, cluster.AuditFilter, func(cluster.AuditRecord) error) error {
	return nil
}

func testHandler(st *status.Status, reason string) http.Handler {
	pages := dashboard.New(statusSource{status: st}, func() time.Time { return time.Time{} })
	return NewHandler(Deps{
		Sources: Sources{
			Name: "n1", Version: "v1", Status: func() *status.Status { return st }, Repairs: func() uint64 { return 3 }, Edge: prometheus.Gatherers{},
		},
		Pages: pages, NotReady: func() string { return reason },
		Webhook: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }),
	})
}

func TestHTTPHandler(t *testing.T) {
	for _, test := range []struct {
		method, path, reason string
		code                 int
		body                 string
	}{
		{"GET", "/healthz", "no engine", 200, "ok\n"},
		{"GET", "/readyz", "", 200, "ready\n"},
		{"GET", "/readyz", "NotReady: no engine", 503, "NotReady: no engine\n"},
		{"POST", "/healthz", "", 405, ""},
		{"POST", "/webhook", "", http.StatusTeapot, ""},
		{"GET", "/nothing", "", 404, ""},
		{"GET", "http://127.0.0.1:7080/", "", 503, ""}, // the dashboard, without a cluster
		{"GET", "http://rebound.example/", "", 421, ""},
		{"POST", "http://127.0.0.1:7080/", "", 405, ""},
	} {
		code, body := serveRequest(testHandler(nil, test.reason), test.method, test.path)
		if code != test.code || test.body != "" && body != test.body {
			t.Errorf("%s %s returned %d %q, want %d %q", test.method, test.path, code, body, test.code, test.body)
		}
	}
}

// ownMetrics returns only the lines of the jaco_ metrics.
func ownMetrics(text string) string {
	var own strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "jaco_") {
			own.WriteString(line)
		}
	}
	return own.String()
}

func TestMetrics(t *testing.T) {
	code, text := serveRequest(testHandler(metricsStatus(), ""), "GET", "/metrics")
	if code != http.StatusOK || !strings.Contains(text, "go_goroutines") {
		t.Errorf("/metrics returned %d, want 200 with the Go runtime's metrics", code)
	}
	want := `jaco_backup_checked{deployment="shop",volume="data"} 0
jaco_backup_ok{deployment="shop",volume="data"} 1
jaco_backup_ok{deployment="shop",volume="files"} 0
jaco_backup_proved_timestamp_seconds{deployment="shop",volume="data"} 1.7987616e+09
jaco_backup_saved_timestamp_seconds{deployment="shop",volume="data"} 1.7987616e+09
jaco_backup_size_bytes{deployment="shop",volume="data"} 5
jaco_backup_state{deployment="shop",state="failed",volume="files"} 1
jaco_backup_state{deployment="shop",state="ok",volume="data"} 1
jaco_backup_warning{deployment="shop",kind="shrank",volume="data"} 1
jaco_certificate_expires_timestamp_seconds{domain="a.example",issuer="Test CA"} 1.7987616e+09
jaco_certificate_expires_timestamp_seconds{domain="b.example",issuer="Test CA"} 1.7987616e+09
jaco_certificate_problem{domain="b.example",state="expiring"} 1
jaco_certificate_problem{domain="c.example",state="failing"} 1
jaco_data_unprotected{deployment="blog",host_path="",volume="data"} 1
jaco_deployment_healthy{deployment="blog"} 1
jaco_deployment_healthy{deployment="shop"} 0
jaco_deployment_suspended{deployment="blog"} 0
jaco_deployment_suspended{deployment="shop"} 0
jaco_deployment_synced{deployment="blog"} 0
jaco_deployment_synced{deployment="shop"} 1
jaco_expires_timestamp_seconds{id="",kind="signer",name="alice"} 1.7987616e+09
jaco_firewall_generation 4
jaco_firewall_ready 1
jaco_info{node="n1",version="v1"} 1
jaco_job_failed{deployment="shop",service="report"} 1
jaco_job_succeeded_timestamp_seconds{deployment="shop",service="report"} 1.7987616e+09
jaco_mesh_peer_broken{peer="n2"} 0
jaco_mesh_peer_broken{peer="n3"} 1
jaco_mesh_peer_mtu_bytes{peer="n2"} 1420
jaco_mesh_peer_mtu_bytes{peer="n3"} 0
jaco_mesh_peer_rtt_seconds{peer="n2"} 0.0015
jaco_mesh_repairs_total 3
jaco_nodes 2
jaco_nodes_ready 1
jaco_raft_applied_index 42
jaco_raft_has_leader 1
jaco_raft_term 3
jaco_replicas{deployment="shop",phase="Failed",service="api"} 1
jaco_replicas{deployment="shop",phase="Healthy",service="api"} 2
jaco_replicas_desired{deployment="shop",service="api"} 3
jaco_replicas_desired{deployment="shop",service="db"} 0
jaco_rollout_state{deployment="shop",service="api",state="paused"} 1
jaco_service_crash_loop{deployment="shop",service="api"} 1
jaco_service_crash_loop{deployment="shop",service="db"} 0
jaco_service_oom_kills{deployment="shop",service="api"} 2
jaco_service_oom_kills{deployment="shop",service="db"} 0
jaco_service_restarts{deployment="shop",service="api"} 5
jaco_service_restarts{deployment="shop",service="db"} 0
jaco_sync_fetched_timestamp_seconds 1.7987616e+09
jaco_sync_state{state="Stalled"} 1
jaco_verification_head_refused 1
jaco_verification_pending 1
jaco_verification_refused 2
jaco_verified_claim 7
`
	if diff := cmp.Diff(want, ownMetrics(text)); diff != "" {
		t.Errorf("metrics (-want +got):\n%s", diff)
	}
	if _, text := serveRequest(testHandler(nil, ""), "GET", "/metrics"); ownMetrics(text) != "jaco_info{node=\"n1\",version=\"v1\"} 1\n" {
		t.Errorf("before there is a cluster:\n%s", ownMetrics(text))
	}
	empty := &status.Status{Sync: status.Sync{State: cluster.SyncUnreachable}}
	_, text = serveRequest(testHandler(empty, ""), "GET", "/metrics")
	if strings.Contains(text, "jaco_sync_fetched") || !strings.Contains(text, "jaco_raft_has_leader 0") || !strings.Contains(text, `{state="Unreachable"} 1`) {
		t.Errorf("without a leader and a fetch:\n%s", ownMetrics(text))
	}
}

func TestHeadRefused(t *testing.T) {
	refused := []status.Refusal{{Head: "bad"}}
	for name, c := range map[string]struct {
		sync status.Sync
		want bool
	}{
		"refused":                    {status.Sync{State: cluster.SyncStalled, Head: "bad", Refused: refused}, true},
		"repaired":                   {status.Sync{State: cluster.SyncSynced, Head: "good", Refused: refused}, false},
		"approved later":             {status.Sync{State: cluster.SyncSynced, Head: "bad", Refused: refused}, false},
		"stalled for another reason": {status.Sync{State: cluster.SyncStalled, Head: "good", Refused: refused}, false},
	} {
		if got := headRefused(&c.sync); got != c.want {
			t.Errorf("%s: headRefused = %t, want %t", name, got, c.want)
		}
	}
}

// TestMetricsAreDocumented compares docs/reference/metrics.md with the metrics that are served.
func TestMetricsAreDocumented(t *testing.T) {
	doc, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "docs", "reference", "metrics.md"))
	check(t, err)
	name := regexp.MustCompile(`\bjaco_[a-z_]+`)
	documented, served := map[string]bool{}, map[string]bool{}
	for _, found := range name.FindAllString(string(doc), -1) {
		documented[found] = true
	}
	_, text := serveRequest(testHandler(metricsStatus(), ""), "GET", "/metrics")
	for _, found := range name.FindAllString(ownMetrics(text), -1) {
		served[found] = true
	}
	if diff := cmp.Diff(served, documented); diff != "" {
		t.Errorf("metrics (-served +documented):\n%s", diff)
	}
}

// TestServeHTTPLetsRequestsEnd checks that a running request completes when the server stops.
func TestServeHTTPLetsRequestsEnd(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	begun, ended := make(chan struct{}), make(chan error, 1)
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(begun)
		<-ctx.Done()
		_, _ = io.WriteString(w, "whole")
	})
	go func() { ended <- Serve(ctx, listener, handler, slog.New(slog.DiscardHandler)) }()
	body := make(chan string, 1)
	go func() {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listener.Addr().String(), nil)
		if err != nil {
			body <- err.Error()
			return
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			body <- err.Error()
			return
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		body <- string(text)
	}()
	<-begun
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("serving ended with %v", err)
	}
	if got := <-body; got != "whole" {
		t.Errorf("the answer is %q", got)
	}
	if err := Serve(t.Context(), listener, handler, slog.New(slog.DiscardHandler)); err == nil {
		t.Error("Serve on a closed listener returned no error")
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
