package docker

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// The server stands in for an engine that is upgraded from 20.10 to 29.0, and then downgraded.
func TestClientFollowsTheEngineVersion(t *testing.T) {
	var version atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		current := fmt.Sprint(version.Load())
		w.Header().Set("Api-Version", current)
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path != "/_ping" && !strings.HasPrefix(r.URL.Path, "/v"+current+"/") {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprint(w, `{"message": "unsupported client version"}`)
	}))
	defer server.Close()
	e, err := New("tcp://"+server.Listener.Addr().String(), "cluster")
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	for _, next := range []string{"1.41", "1.52", "1.44"} {
		version.Store(next)
		e.Info(t.Context()) // may be refused
		if _, err := e.Info(t.Context()); err != nil {
			t.Errorf("the second request to API %s: %v", next, err)
		}
	}
}
