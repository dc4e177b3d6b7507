package canary

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program app ./tests/bench/canary/app
//rig:program database ./tests/e2e/data/database

func TestMain(m *testing.M) { rig.Main(m, "bench/canary") }

const (
	goodReleases, badReleases = 20, 5
	// The percentages of failing requests.
	background, bad = 1, 20
	requestInterval = 50 * time.Millisecond // through each node
	timeout         = 5 * time.Minute
)

const databaseFile = `services:
  db:
    image: postgres:test
    pull_policy: never
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s, retries: 60}
    volumes: ["data:/data"]
`

// webFile continues databaseFile.
const webFile = `  web:
    image: app:1
    pull_policy: never
    environment: {DATABASE: "postgres://shop@db/postgres", RELEASE: "%d", ERROR_PERCENT: "%d"}
    deploy: {replicas: 3, update_config: {parallelism: 3}}
    x-jaco-canary: 30s
volumes: {data: {}}
`

// shop is a deployment under load.
type shop struct {
	*stage.Cluster
	releases        int
	log             func(format string, args ...any)
	requests, fails atomic.Int64
	lastError       atomic.Pointer[error]
}

func BenchmarkCanary(b *testing.B) {
	images := []rig.Image{rig.Must[rig.Image](b)(stage.Postgres(b.Context(), "postgres:test")), {Ref: "app:1", Binary: rig.Must[string](b)(rig.Bin("app"))}}
	s := &shop{log: b.Logf, Cluster: stage.NewCluster(b, stage.ClusterConfig{Images: images})}
	s.Deploy(map[string]string{
		stage.Path("shop"):           databaseFile + fmt.Sprintf(webFile, 0, background),
		"deployments/shop/jaco.yaml": "routes:\n  - {domain: shop.test, tls: off, service: web, port: 8080}\n",
	})
	s.SQL("shop", "CREATE ROLE shop LOGIN")
	s.SQL("shop", "COPY (VALUES ('host all all all trust')) TO '"+s.SQL("shop", "SHOW hba_file")+"'")
	s.SQL("shop", "SELECT pg_reload_conf()")
	s.MeshReady(timeout)
	ctx, stop := context.WithCancel(b.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, m := range s.Members() {
		clients.Go(func() { s.sendRequests(ctx, m.Node) })
	}

	wrong := 0
	for i := range goodReleases {
		revision := s.push(background)
		switch i {
		case goodReleases / 2:
			s.interruptDatabase(ctx, revision)
		case goodReleases/2 + 1:
			s.awaitComparison(revision)
			leader := s.Leader()
			s.Kill(leader)
			s.Start(leader)
		}
		if s.isRolledBack(revision) {
			wrong++
		}
	}
	if s.fails.Load() > s.requests.Load()*bad/200 {
		b.Fatalf("%d of %d requests to the good releases have failed", s.fails.Load(), s.requests.Load())
	}
	var seconds, failed []float64
	for range badReleases {
		began, before := time.Now(), s.fails.Load()
		if !s.isRolledBack(s.push(bad)) {
			wrong++
		}
		seconds, failed = append(seconds, time.Since(began).Seconds()), append(failed, float64(s.fails.Load()-before))
	}
	b.ReportMetric(float64(wrong), "wrong-outcomes")
	b.ReportMetric(slices.Sorted(slices.Values(seconds))[badReleases/2], "s-until-rollback")
	b.ReportMetric(slices.Sorted(slices.Values(failed))[badReleases/2], "failed-per-rollback")
	b.ReportMetric(float64(s.requests.Load())/b.Elapsed().Seconds(), "requests/s")
}

func (s *shop) sendRequests(ctx context.Context, through *rig.Node) {
	client := s.Rig.LAN.NetNS.HTTPClient()
	for wait.Sleep(ctx, requestInterval) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+through.Address.String(), nil)
		if err != nil {
			return
		}
		request.Host = "shop.test"
		s.requests.Add(1)
		if err := send(client, request); err != nil {
			s.fails.Add(1)
			s.lastError.Store(&err)
		}
	}
}

func send(client *http.Client, request *http.Request) error {
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return err
}

// push pushes a release with the given percentage of errors, and returns its revision.
func (s *shop) push(percent int) string {
	s.releases++
	revision := s.Commit(map[string]string{stage.Path("shop"): databaseFile + fmt.Sprintf(webFile, s.releases, percent)})
	s.Push()
	return revision
}

// awaitComparison waits until the leader compares the replicas of a revision.
func (s *shop) awaitComparison(revision string) {
	s.Eventually(timeout, "the canary to count", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "shop")
		return d.Target == revision && (d.Revision == revision || countsRequests.MatchString(d.Reason)), d.Reason
	}, s.Any())
}

var countsRequests = regexp.MustCompile(`errors: new \d+ of`)

// interruptDatabase makes the database refuse the application for 15 s of a revision's canary.
func (s *shop) interruptDatabase(ctx context.Context, revision string) {
	s.awaitComparison(revision)
	before := s.fails.Load()
	s.SQL("shop", "ALTER ROLE shop NOLOGIN")
	s.SQL("shop", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'shop'")
	wait.Sleep(ctx, 15*time.Second)
	s.SQL("shop", "ALTER ROLE shop LOGIN")
	if failed := s.fails.Load() - before; failed < 100 {
		s.T.Fatal(fmt.Sprintf("only %d requests failed without the database", failed))
	}
}

// isRolledBack waits until a revision has converged, or until its last replica has stopped after a rollback.
func (s *shop) isRolledBack(revision string) (rolledBack bool) {
	s.Eventually(timeout, "the rollout to end", func(st *status.Status) (bool, string) {
		d, web := stage.Deployment(st, "shop"), stage.FindService(st, "shop", "web")
		if web == nil { // the node has just restarted
			return false, stage.Summary(st)
		}
		rolledBack = d.Sync == status.AxisHeld
		return d.Target == revision && (d.Revision == revision || rolledBack && web.Running == web.Desired), stage.Summary(st)
	}, s.Any())
	if last := s.lastError.Load(); last != nil {
		s.log("release %d: rolled back: %t; %d of %d requests have failed so far; the last error is %v", s.releases, rolledBack, s.fails.Load(), s.requests.Load(), *last)
	}
	return rolledBack
}
