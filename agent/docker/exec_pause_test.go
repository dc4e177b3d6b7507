package docker

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/moby/moby/client"
)

func TestExecWaitsForTheEndOfAPause(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.41")
		w.Header().Set("Content-Type", "application/json")
		if strings.HasSuffix(r.URL.Path, "/exec") && requests.Add(1) == 1 {
			w.WriteHeader(http.StatusConflict)
		}
		fmt.Fprint(w, `{"Id": "dump", "message": "Container db is paused, unpause the container before exec"}`)
	}))
	defer server.Close()
	e, err := New("tcp://"+server.Listener.Addr().String(), "cluster")
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	id, err := e.createExec(t.Context(), "db", client.ExecCreateOptions{Cmd: []string{"pg_dump"}}, nil)
	if id != "dump" || requests.Load() != 2 {
		t.Errorf("got %q and %v after %d requests", id, err, requests.Load())
	}
}
