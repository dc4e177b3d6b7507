package images

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// TestBadRegistries checks the errors for misbehaving registries.
func TestBadRegistries(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	for name, test := range map[string]struct {
		tags http.HandlerFunc
		want string
	}{
		"silent": {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, "does not answer within"},
		"no registry": {func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") },
			"invalid character"},
		"endless answer": {func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(`{"tags": ["`))
			_, _ = w.Write(bytes.Repeat([]byte("x"), maxResponseSize))
		}, "more than 8388608 bytes"},
		"endless pages": {func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Link", "<"+r.URL.Path+">; rel=next")
			fmt.Fprintf(w, `{"tags": [%s"1"]}`, strings.Repeat(`"1",`, maxTags/4))
		}, "more than 100000 tags"},
		"leads elsewhere": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Link", "<http://other.invalid/v2/>; rel=next")
			fmt.Fprint(w, `{"tags": []}`)
		}, "does not match"},
		"rate limit": {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) }, "is rate limiting requests"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/v2/" {
					test.tags(w, r)
				}
			}))
			defer server.Close()
			registry, err := NewRegistry()
			if err != nil {
				t.Fatal(err)
			}
			if remote, ok := registry.(*remoteRegistry); ok && name == "silent" {
				remote.timeout = time.Second
			}
			_, err = registry.Tags(t.Context(), strings.TrimPrefix(server.URL, "http://")+"/web")
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q", err, test.want)
			}
		})
	}
}
