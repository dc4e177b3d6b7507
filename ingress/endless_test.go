package ingress

import (
	"io"
	"net/http"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestStreamsOfAStoppingReplica opens a response that the replica ends only on request, and lets the drain period expire.
func TestStreamsOfAStoppingReplica(t *testing.T) {
	const ended, aborted, finishes = "ended", "aborted", "finishes"
	for name, test := range map[string]struct {
		method, contentType string
		stopsFirst          bool
		want                string
	}{
		"events":                  {http.MethodGet, "text/event-stream; charset=utf-8", true, ended},
		"events, start-first":     {http.MethodGet, "text/event-stream", false, ended},
		"events for a POST":       {http.MethodPost, "text/event-stream", true, finishes},
		"JSON lines":              {http.MethodGet, "application/x-ndjson", true, aborted},
		"JSON lines, start-first": {http.MethodGet, "application/x-ndjson", false, finishes},
		"download":                {http.MethodGet, "text/csv", true, finishes},
	} {
		t.Run(name, func(t *testing.T) {
			w, finish := start(t, nil), make(chan struct{})
			old := replica(t, "old", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", test.contentType)
				io.WriteString(w, "first\n")
				http.NewResponseController(w).Flush()
				select {
				case <-finish:
					io.WriteString(w, "last\n")
				case <-r.Context().Done():
				}
			}))
			w.setEach(plain("a.example", "/", old))
			request := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), test.method, "http://"+w.http+"/", nil))
			request.Host = "a.example"
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()

			if old.Stopping = true; test.stopsFirst {
				w.setEach(replacingRoute(old))
			} else {
				w.setEach(plain("a.example", "/", old, mirrorReplica(t)))
			}
			if test.want == finishes {
				w.server.endStreams("old")
				close(finish)
			} else {
				runDepartures(t, w).Follow()
			}
			got := finishes
			if body, err := io.ReadAll(response.Body); err != nil {
				got = aborted
			} else if string(body) != "first\nlast\n" {
				got = ended
			}
			if got != test.want {
				t.Errorf("the response %s, want %s", got, test.want)
			}
		})
	}
}
