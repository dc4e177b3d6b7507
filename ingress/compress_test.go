package ingress

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

var longText = strings.Repeat("a line of text\n", 1000)

// serveLongText serves longText with ranges and an ETag. The query holds additional headers.
func serveLongText(w http.ResponseWriter, r *http.Request) {
	maps.Copy(w.Header(), r.URL.Query())
	w.Header().Set("ETag", `"v1"`)
	http.ServeContent(w, r, "file.txt", time.Time{}, strings.NewReader(longText))
}

func compressConfig(backend Backend, headers ...desired.HeaderEdit) Config {
	return Config{Routes: []Route{withOptions(plain("a.example", "/", backend), desired.RouteOptions{Compress: true, Headers: headers})}}
}

func TestCompress(t *testing.T) {
	w := start(t, nil)
	w.set(compressConfig(replica(t, "web", http.HandlerFunc(serveLongText)), desired.HeaderEdit{Name: "Vary", Value: "Origin"}))
	for _, test := range []struct {
		name, path string
		headers    []string
		status     int
		encoding   string
		prefix     string // of the raw body
	}{
		{"gzip", "/", []string{"Accept-Encoding", "gzip"}, 200, "gzip", "\x1f\x8b"},
		{"zstd", "/", []string{"Accept-Encoding", "gzip, br, zstd"}, 200, "zstd", "\x28\xb5\x2f\xfd"},
		{"not accepted", "/", []string{"Accept-Encoding", "br"}, 200, "", longText},
		{"an image", "/?Content-Type=image/png", []string{"Accept-Encoding", "gzip"}, 200, "", longText},
		{"already compressed", "/?Content-Encoding=br", []string{"Accept-Encoding", "gzip"}, 200, "br", longText},
		{"no-transform", "/?Cache-Control=no-transform", []string{"Accept-Encoding", "gzip"}, 200, "", longText},
		{"a range", "/", []string{"Accept-Encoding", "gzip", "Range", "bytes=2-"}, 206, "", longText[2:]},
		{"revalidation", "/", []string{"Accept-Encoding", "gzip", "If-None-Match", `"v1-jaco-gzip"`}, 304, "", ""},
		{"a precondition", "/", []string{"Accept-Encoding", "gzip", "If-Match", `"v1-jaco-zstd"`}, 200, "gzip", "\x1f\x8b"},
	} {
		got := w.get("a.example", test.path, sending(test.headers...))
		if got.status != test.status || got.header.Get("Content-Encoding") != test.encoding || !strings.HasPrefix(got.body, test.prefix) {
			t.Errorf("%s: got %d with %v and %.20q", test.name, got.status, got.header, got.body)
		}
		if test.path == "/" && got.status != 206 && !slices.Equal(got.header["Vary"], []string{"Origin", "Accept-Encoding"}) {
			t.Errorf("%s: Vary is %q", test.name, got.header["Vary"])
		}
	}
	if got := w.get("a.example", "/"); got.body != longText || got.header.Get("Etag") != `"v1-jaco-gzip"` { // net/http decompresses the body
		t.Errorf("got %v and %.20q", got.header, got.body)
	}
}

func TestCompressKeepsConditionalRequests(t *testing.T) {
	w := start(t, nil)
	w.set(compressConfig(replica(t, "web", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		maps.Copy(w.Header(), r.URL.Query())
		http.ServeContent(w, r, "file.txt", time.Time{}, strings.NewReader(longText))
	}))))
	for _, path := range []string{`/?Etag="v1"`, `/?Etag="v1-gzip"&Content-Encoding=gzip`, `/?Etag="v1-gzip"`, `/?Etag="v1"&Content-Type=image/png`} {
		get := func(headers ...string) result {
			return w.get("a.example", path, sending("Accept-Encoding", "gzip"), sending(headers...))
		}
		tag := get().header.Get("Etag")
		if got := get("If-None-Match", `"old", `+tag); got.status != 304 || got.header.Get("Etag") != tag {
			t.Errorf("%s: revalidating %s gives %d with %v", path, tag, got.status, got.header)
		}
		if got := get("If-Match", tag); got.status != 200 {
			t.Errorf("%s: If-Match: %s gives %d", path, tag, got.status)
		}
	}
	for name, headers := range map[string][]string{
		"a client without gzip": {"Accept-Encoding", "identity", "If-None-Match", `"v1-jaco-gzip"`},
		"a resumed download":    {"Accept-Encoding", "gzip", "If-Range", `"v1-jaco-gzip"`, "Range", "bytes=9-"},
	} {
		if got := w.get("a.example", `/?Etag="v1"`, sending(headers...)); got.status != 200 {
			t.Errorf("%s: status %d", name, got.status)
		}
	}
}

// streamer returns a replica that sends its header immediately, and then each line that it receives
// from the channel until a line is empty. It serves the path /file with serveLongText.
func streamer(t *testing.T, lines <-chan string) Backend {
	t.Helper()
	return replica(t, "stream", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/file" {
			serveLongText(w, r)
			return
		}
		w.Header().Set("Content-Type", r.Header.Get("Accept"))
		for http.NewResponseController(w).Flush() == nil {
			select {
			case line := <-lines:
				if line == "" {
					w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
					return
				}
				fmt.Fprintln(w, line)
			case <-r.Context().Done():
				return
			}
		}
	}))
}

// openStream requests a stream of the given type that may be compressed, and waits for its header.
func (w *testServer) openStream(contentType string, http2 bool) *http.Response {
	w.t.Helper()
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(!http2)
	transport.Protocols.SetUnencryptedHTTP2(http2)
	w.t.Cleanup(transport.CloseIdleConnections)
	r, _ := http.NewRequest(http.MethodPost, "http://"+w.http+"/", nil)
	r.Host, r.Header = "a.example", http.Header{"Accept": {contentType}, "Content-Type": {contentType}, "Accept-Encoding": {"gzip"}}
	response, err := (&http.Client{Transport: transport, Timeout: waitTimeout}).Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	return response
}

func TestCompressDelaysNoStream(t *testing.T) {
	w, lines := start(t, nil), make(chan string)
	w.set(compressConfig(streamer(t, lines), desired.HeaderEdit{Name: "Server"}))
	for contentType, encoding := range map[string]string{"application/json": "gzip", "text/event-stream": "", "application/grpc": "", "video/mp4": ""} {
		for _, http2 := range []bool{false, true} {
			response := w.openStream(contentType, http2)
			if response.Header.Get("Content-Encoding") != encoding || response.Header["Incremental"] != nil {
				t.Fatalf("%s: headers %v", contentType, response.Header)
			}
			lines <- "first"
			var body io.Reader = response.Body
			if encoding == "gzip" {
				var err error
				if body, err = gzip.NewReader(body); err != nil {
					t.Fatal(err)
				}
			}
			received := bufio.NewScanner(body)
			for _, step := range [][2]string{{"first", "second"}, {"second", ""}} {
				if !received.Scan() || received.Text() != step[0] {
					t.Fatalf("%s: got %q, %v; want %q", contentType, received.Text(), received.Err(), step[0])
				}
				lines <- step[1]
			}
			if received.Scan() || received.Err() != nil || response.Trailer.Get("Grpc-Status") != "0" {
				t.Errorf("%s: ended with %q, %v and the trailers %v", contentType, received.Text(), received.Err(), response.Trailer)
			}
			response.Body.Close()
		}
	}
}

func TestCompressLimitsEncoders(t *testing.T) {
	w, lines := start(t, func(o *Options) { o.Connections = encoderDivisor }), make(chan string)
	w.set(compressConfig(streamer(t, lines)))
	encoding := func() string {
		return w.get("a.example", "/file", sending("Accept-Encoding", "gzip")).header.Get("Content-Encoding")
	}
	stream := w.openStream("text/plain", false)
	defer stream.Body.Close()
	if got := encoding(); got != "" {
		t.Errorf("while the only encoder is in use, the encoding is %q", got)
	}
	lines <- ""
	decoded, err := gzip.NewReader(stream.Body)
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(decoded); len(body) != 0 || err != nil {
		t.Errorf("an empty stream has the body %q, %v", body, err)
	}
	eventually(t, "a free encoder", func() bool { return encoding() == "gzip" })
}
