package ingress

import (
	"math/rand/v2"
	"net/http"
	"reflect"
	"testing"

	"github.com/jaco-sh/jaco/cluster/traffic"
)

// shopPages serves the path / and fails for the path /broken.
func shopPages(name string) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/{$}", identify(name))
	mux.HandleFunc("/broken", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	return mux
}

func TestResponsesAreCounted(t *testing.T) {
	w := start(t, nil)
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", shopPages("a"))), plain("b.example", "/", dead(t, "b")), plain("c.example", "/")}})
	for _, path := range []string{"/", "/", "/broken?token=secret", "/missing"} {
		w.get("a.example", path)
	}
	w.get("b.example", "/")
	w.get("c.example", "/")
	w.get("unknown.example", "/")
	<-w.server.Responded()
	want := traffic.Sample{{
		Deployment: "shop", Service: "web", Counts: traffic.Counts{Requests: 5, Errors: 2, Successes: 2, NotFound: 1, Unavailable: 1},
		Replicas: map[string]traffic.Counts{"a": {Requests: 4, Errors: 1, Successes: 2, NotFound: 1}, "b": {Requests: 1, Errors: 1}},
		Failures: traffic.Failures{
			Statuses: map[int]int64{500: 1, 502: 1, 503: 1},
			Paths:    map[string]int64{"/broken": 1, "/": 2},
		},
	}}
	if got := w.server.TakeResponses(); !reflect.DeepEqual(got, want) {
		t.Errorf("sample = %+v, want %+v", got, want)
	}
	if got := w.server.TakeResponses(); got != nil || len(w.server.Responded()) > 0 {
		t.Errorf("without further requests, the sample is %+v", got)
	}
}

// canaryPair returns an old replica and a canary.
func canaryPair(t *testing.T) []Backend {
	fresh := replica(t, "new", shopPages("new"))
	fresh.Canary = true
	return []Backend{replica(t, "old", shopPages("old")), fresh}
}

// TestCanaryIsChosenAtRandom alternates a working and a broken URL. With round robin, one replica would get all errors.
func TestCanaryIsChosenAtRandom(t *testing.T) {
	w := start(t, func(o *Options) { o.Random = rand.New(rand.NewPCG(1, 2)).IntN })
	w.set(Config{Routes: []Route{plain("a.example", "/", canaryPair(t)...)}})
	for range 100 {
		w.get("a.example", "/")
		w.get("a.example", "/broken")
	}
	canary := w.server.TakeResponses()[0].Canary
	for _, name := range []string{"old", "new"} {
		if c := canary[name]; c.Requests < 70 || c.ErrorRate() < 0.35 || c.ErrorRate() > 0.65 {
			t.Errorf("replica %s has %+v", name, c)
		}
	}
	if got := w.server.SampleInterval(); got != traffic.CanarySampleInterval {
		t.Errorf("the sample interval is %s", got)
	}
}

func TestCanaryCountsRedirectsToTheSameURL(t *testing.T) {
	redirect := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", r.Header.Get("Want-Location"))
		w.WriteHeader(http.StatusFound)
	})
	fresh := replica(t, "new", redirect)
	fresh.Canary = true
	route := plain("a.example", "/app", replica(t, "old", redirect), fresh)
	route.StripPath = true
	w := start(t, nil)
	w.set(Config{Routes: []Route{route}})
	for _, test := range []struct {
		method, location string
		errors           int64
	}{
		{http.MethodGet, "http://a.example/app/page?a=1", 1},
		{http.MethodHead, "page?a=1", 1},
		{http.MethodPost, "/app/page?a=1", 0},
		{http.MethodGet, "/page?a=1", 0},
		{http.MethodGet, "/app/page", 0},
		{http.MethodGet, "https://a.example/app/page?a=1", 0},
		{http.MethodGet, "http://b.example/app/page?a=1", 0},
	} {
		w.get("a.example", "/app/page?a=1", func(r *http.Request) {
			r.Method = test.method
			r.Header.Set("Want-Location", test.location)
		})
		sample := w.server.TakeResponses()[0]
		if got := sample.Canary["old"].Errors + sample.Canary["new"].Errors; got != test.errors || sample.Errors > 0 {
			t.Errorf("%s with a redirect to %s: got %+v, want %d errors for the canary only", test.method, test.location,
				sample, test.errors)
		}
	}
}

func TestDirectedRequestsAreNotCompared(t *testing.T) {
	w, pair := start(t, nil), canaryPair(t)
	w.set(stickyConfig(pair...))
	client := &stickyClient{}
	name, _ := client.get(w)
	client.stays(w, name)
	if s := w.server.TakeResponses()[0]; s.Requests != 7 || len(s.Canary) != 1 || s.Canary[name].Requests != 1 {
		t.Errorf("with a sticky cookie, the sample is %+v", s)
	}

	pair[1].Local = true
	local := plain("a.example", "/", pair...)
	local.LocalFirst = true
	w.setEach(local)
	w.get("a.example", "/")
	if s := w.server.TakeResponses()[0]; s.Requests != 1 || s.Canary != nil {
		t.Errorf("with local_first, the sample is %+v", s)
	}
}
