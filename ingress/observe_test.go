package ingress

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// recordingCollector is a Collector that records its calls.
type recordingCollector struct {
	mu    sync.Mutex
	lines []string
}

func (f *recordingCollector) add(line string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lines = append(f.lines, line)
}

func (f *recordingCollector) Request(l Labels, status int, took time.Duration) {
	if took < 0 {
		f.add("negative duration")
	}
	f.add(fmt.Sprintf("%s %s %s%s %d", l.Deployment, l.Service, l.Domain, l.Path, status))
}

func (f *recordingCollector) UpstreamError(l Labels, replica string) {
	f.add(fmt.Sprintf("%s %s %s%s failed %s", l.Deployment, l.Service, l.Domain, l.Path, replica))
}

func TestAccessLogAndMetrics(t *testing.T) {
	f := &recordingCollector{}
	w := start(t, func(o *Options) { o.Metrics, o.AccessLog = f, true })
	a := replica(t, "r1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusTeapot)
		_, _ = w.Write([]byte("short"))
	}))
	w.set(Config{Routes: []Route{plain("a.example", "/x", a), plain("b.example", "/", dead(t, "r2")), plain("c.example", "/")}})
	w.get("a.example", "/x/y?z=1", func(r *http.Request) { r.Header.Set("Authorization", "Bearer hidden") })
	w.get("b.example", "/")
	w.get("c.example", "/")
	w.get("unknown.example", "/")
	want := []string{"shop web a.example/x 418", "shop web b.example/ 502", "shop web b.example/ failed r2", "shop web c.example/ 503"}
	eventually(t, "the metrics", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		got := slices.Sorted(slices.Values(f.lines))
		return slices.Equal(got, want)
	})
	log := w.log.String()
	for _, part := range []string{
		"deployment=shop service=web replica=r1 client=127.0.0.1 method=GET host=a.example uri=\"/x/y?z=1\" proto=HTTP/1.1 status=418 bytes=5 duration=",
		"replica=r2", "status=503",
	} {
		if !strings.Contains(log, part) {
			t.Errorf("the log has no %q", part)
		}
	}
	if strings.Contains(log, "hidden") {
		t.Error("the log has a credential")
	}
}
