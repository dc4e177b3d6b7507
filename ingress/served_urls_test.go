package ingress

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/traffic"
)

func TestMissingURLsAreCounted(t *testing.T) {
	var status atomic.Int64
	pages := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) })
	w := start(t, nil)
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "old", pages))}})

	status.Store(http.StatusOK)
	for _, url := range []string{
		"/products/1", "/products/1.json", "/item?id=1", "/item?id=2", "/carts/1", "/app.1f2e.js", "/assets/1f2e.webp",
	} {
		w.get("a.example", url)
	}
	w.get("a.example", "/carts/1", func(r *http.Request) { r.Method = http.MethodDelete })
	status.Store(http.StatusNotModified)
	w.get("a.example", "/photos/cat.jpg")
	updated := replica(t, "new", pages)
	photos := plain("a.example", "/photos", updated)
	photos.StripPath = true
	w.set(Config{Routes: []Route{plain("a.example", "/", updated), photos}})

	status.Store(http.StatusNotFound)
	for url, want := range map[string]int64{
		"/products/1": 1, "/products/1.json": 1, "/item?id=1": 1, "/item?id=2": 1, "/photos/cat.jpg": 1,
		"/item?id=3": 0, "/wp-login.php": 0, // never served
		"/carts/1":     0,                         // deleted on purpose
		"/app.1f2e.js": 0, "/assets/1f2e.webp": 0, // renamed by a release
	} {
		w.server.TakeResponses()
		w.get("a.example", url)
		got := w.server.TakeResponses()[0]
		if got.Missing != want || len(got.Failures.MissingURLs) != int(want) || got.NotFound != 1 {
			t.Errorf("%s: sample = %+v, want %d missing", url, got, want)
		}
	}

	w.get("a.example", "/item?id=1")
	w.get("a.example", "/item?id=2")
	if got := w.server.TakeResponses()[0].Failures; len(got.MissingURLs) != 2 || got.MissingPaths["/item"] != 2 {
		t.Errorf("two URLs with one path give %+v", got)
	}

	status.Store(http.StatusOK)
	for _, url := range []string{"/item?id=1", "/item?id=1", "/item?id=2", "/item?id=3"} {
		w.get("a.example", url)
	}
	if got := w.server.TakeResponses()[0].Returned; got != 2 {
		t.Errorf("%d URLs have returned, want 2", got)
	}
}

func TestServedURLsExpire(t *testing.T) {
	served := new(servedURLs)
	url := hashURL("a.example", "/", "")
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	served.add(url, now)
	if at, _ := served.lastServed(url, now.Add(traffic.ServedURLLifetime-time.Second)); !at.Equal(now) {
		t.Errorf("the URL was last served at %s, want %s", at, now)
	}
	if _, found := served.lastServed(url, now.Add(traffic.ServedURLLifetime)); found {
		t.Error("the URL has not expired")
	}
}

// TestServedURLsKeepASample serves far more similar URLs than fit.
func TestServedURLsKeepASample(t *testing.T) {
	served := new(servedURLs)
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	product := func(id int) uint64 { return hashURL("a.example", fmt.Sprint("/products/", id), "") }
	const products = 50_000
	for id := 0; id < products; id += 2 {
		served.add(product(id), now)
	}
	kept := 0
	for id := range products {
		if _, found := served.lastServed(product(id), now); !found {
			continue
		}
		kept++
		if id%2 == 1 {
			t.Fatalf("product %d was never served", id)
		}
	}
	if kept < servedURLSlots*9/10 {
		t.Errorf("the table has kept %d URLs in %d slots", kept, servedURLSlots)
	}
}

func TestTrackingAllocatesNothing(t *testing.T) {
	x := &exchange{match: match{route: new(route), clientPath: "/products/1"}}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://a.example/products/1?page=2", nil)
	if err != nil {
		t.Fatal(err)
	}
	server := new(Server)
	if got := testing.AllocsPerRun(100, func() { server.trackURL(x, r, http.StatusOK, time.Time{}) }); got > 0 {
		t.Errorf("a served request causes %g allocations", got)
	}
}
