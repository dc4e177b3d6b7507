package dashboard

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
)

// large returns a cluster of 1,000 deployments with 10 replicas each.
func large(t testing.TB) *source {
	s := example(t)
	one := s.status.Deployments[slices.IndexFunc(s.status.Deployments, func(d status.Deployment) bool { return d.Name == "shop" })]
	s.status.Deployments = nil
	for i := range 1000 {
		d := one
		d.Name, d.Sync, d.Services = fmt.Sprintf("deployment-%04d", i), status.AxisSynced, slices.Clone(one.Services)
		service := &d.Services[0]
		service.Desired, service.Healthy, service.Replicas = 10, 10, slices.Repeat(service.Replicas, 10)
		s.status.Deployments = append(s.status.Deployments, d)
	}
	s.status.Deployments[777].Health = status.HealthDegraded
	return s
}

// TestLarge checks the start page of a large cluster: its size, allocations, order, search and
// pagination. It also logs the rendering time.
func TestLarge(t *testing.T) {
	handler := serve(t, large(t))
	body := get(handler, http.MethodGet, "/").Body.String()
	const maxBytes, maxAllocations = 1 << 20, 60_000
	if len(body) > maxBytes {
		t.Errorf("the first page has %d bytes, want %d at most", len(body), maxBytes)
	}
	if first := strings.Index(body, "deployment-0777"); first < 0 || first > strings.Index(body, "deployment-0000") {
		t.Error("the deployment that needs attention is not listed first")
	}
	if found := get(handler, http.MethodGet, "/?find=deployment-0998").Body.String(); !strings.Contains(found, "/deployments/deployment-0998") {
		t.Error("the search does not find a deployment on a later page")
	}
	if last := get(handler, http.MethodGet, "/?from=900").Body.String(); !strings.Contains(last, "/deployments/deployment-0999") || !strings.Contains(last, "from=800") {
		t.Error("the last page lacks the last deployment, or the link to the previous page")
	}
	result := testing.Benchmark(func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			get(handler, http.MethodGet, "/")
		}
	})
	if result.AllocsPerOp() > maxAllocations {
		t.Errorf("the first page takes %d allocations, want %d at most", result.AllocsPerOp(), maxAllocations)
	}
	t.Logf("the first page has %d bytes and takes %s and %d allocations", len(body), time.Duration(result.NsPerOp()), result.AllocsPerOp())
}

// countingSource is a source that counts the calls of Status.
type countingSource struct {
	*source
	statuses int
}

func (c *countingSource) Status() *status.Status {
	c.statuses++
	return c.source.Status()
}

// TestIdle checks that 50 open event streams cause no status computation and no events while a
// large cluster is idle for an hour.
func TestIdle(t *testing.T) {
	status := large(t).status
	synctest.Test(t, func(t *testing.T) {
		s := &countingSource{source: &source{status: status, changed: make(chan struct{})}}
		d := New(s, time.Now)
		mux := http.NewServeMux()
		d.Register(mux)
		ctx, cancel := context.WithCancel(t.Context())
		viewers := make([]*httptest.ResponseRecorder, 50)
		for i := range viewers {
			viewers[i] = httptest.NewRecorder()
			go mux.ServeHTTP(viewers[i], httptest.NewRequest(http.MethodGet, "http://localhost/events", nil).WithContext(ctx))
		}
		<-time.After(time.Hour)
		synctest.Wait()
		cancel()
		synctest.Wait()
		if s.statuses != 0 {
			t.Errorf("the status was computed %d times", s.statuses)
		}
		for _, viewer := range viewers {
			if body := viewer.Body.String(); strings.Contains(body, "data:") || len(body) > 2000 {
				t.Fatalf("a viewer received %d bytes: %.100s", len(body), body)
			}
		}
	})
}
