package ingress

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/net/http2"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// wireResponse is a response as it is sent or received.
type wireResponse struct {
	hints             []field // of a preceding 103 response
	status            int
	headers, trailers []field
	body              []byte
	framing           string // "length", "chunked" or "close"
}

func hasContent(method string, status int) bool {
	return method != http.MethodHead && status != http.StatusNoContent && status != http.StatusNotModified
}

func (g requestGenerator) response(method string) *wireResponse {
	r := &wireResponse{framing: g.oneOf("length", "length", "chunked", "chunked", "close")}
	r.status, _ = strconv.Atoi(g.oneOf("200", "200", "200", "200", "201", "204", "206", "299", "301", "304", "401", "404", "418", "500", "502", "503", "599"))
	for range g.IntN(6) {
		name := g.oneOf("Set-Cookie", "Location", "api_key", "a.b", "x!#$%&'*+^`|~", "Server", "Via", "WWW-Authenticate", "Link", "Server-Timing", "Retry-After",
			"X-Forwarded-For", "X-Accel-Redirect", "Incremental", "Content-Disposition", "Keep-Alive", "Proxy-Authenticate", "Alt-Svc", "Upgrade")
		r.headers = append(r.headers, field{name, strings.Trim(g.join(4, "a", "B", " ", "\t", ",", ";", `"`, "%41", "{env.HOME}", "é", "\xff", "1.1 Caddy"), " \t")})
	}
	for _, choices := range [][]string{
		{"Content-Type", "text/html", "TEXT/plain; charset=latin1", "application/json", "image/png", "text/event-stream", "application/json"},
		{"Content-Type", "text/css"}, {"ETag", `"v1"`, `W/"v1"`, `"v1-gzip"`, "bare"}, {"Date", "Sun, 06 Nov 1994 08:49:37 GMT"}, {"Accept-Ranges", "bytes"},
		{"Vary", "Origin", "accept-encoding"}, {"Cache-Control", "max-age=5", "no-transform", "private"}, {"Pragma", "no-cache"},
	} {
		if g.IntN(2) == 0 && headerSetOf(r.headers)[strings.ToLower(choices[0])] == nil {
			r.headers = append(r.headers, field{choices[0], g.oneOf(choices[1:]...)})
		}
	}
	for _, group := range [][]field{{{"Content-Encoding", "br"}}, {{"Content-Digest", "sha-256=:YQ==:"}}, {{"Connection", "Private"}, {"Private", "1"}}} {
		if g.IntN(10) == 0 {
			r.headers = append(r.headers, group...)
		}
	}
	if g.IntN(10) == 0 {
		r.hints = []field{{"Link", "</a.css>; rel=preload"}}
	}
	r.body = bytes.Repeat([]byte(g.oneOf("<html>", "\x89PNG\r\n", "plain ")), []int{0, 1, 50, 1000, 6000}[g.IntN(5)])
	if r.framing == "length" && r.status != http.StatusNoContent {
		r.headers = append(r.headers, field{"Content-Length", strconv.Itoa(len(r.body))})
	}
	switch {
	case !hasContent(method, r.status):
		r.body, r.framing = nil, "length"
	case r.framing == "chunked" && g.IntN(2) == 0:
		r.trailers = []field{{"Server-Timing", "db;dur=5"}, {"row_count", "3"}}
		if announced := g.oneOf("", "Server-Timing", "Server-Timing, row_count"); announced != "" {
			r.headers = append(r.headers, field{"Trailer", announced})
		}
	}
	return r
}

func (r *wireResponse) writeTo(w io.Writer) {
	var out bytes.Buffer
	writeFields := func(fields []field) {
		for _, f := range fields {
			fmt.Fprintf(&out, "%s: %s\r\n", f.name, f.value)
		}
		out.WriteString("\r\n")
	}
	if r.hints != nil {
		out.WriteString("HTTP/1.1 103 Early Hints\r\n")
		writeFields(r.hints)
	}
	fmt.Fprintf(&out, "HTTP/1.1 %d Whatever\r\n", r.status)
	if r.framing != "chunked" {
		writeFields(r.headers)
		out.Write(r.body)
	} else {
		writeFields(append(slices.Clone(r.headers), field{"Transfer-Encoding", "chunked"}))
		for chunk := range slices.Chunk(r.body, 5000) {
			fmt.Fprintf(&out, "%x\r\n%s\r\n", len(chunk), chunk)
		}
		out.WriteString("0\r\n")
		writeFields(r.trailers)
	}
	w.Write(out.Bytes())
}

func fetchHTTP1(conn net.Conn, r *wireRequest) (got *wireResponse, err error) {
	fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: %s\r\nAccept-Encoding: %s\r\n\r\n", r.method, r.target, r.host, r.headers[0].value)
	got, reader := &wireResponse{}, bufio.NewReader(conn)
	for got.status < http.StatusOK {
		got.hints = got.headers
		line, _ := reader.ReadString('\n')
		if _, err := fmt.Sscanf(line, "HTTP/1.1 %d", &got.status); err != nil {
			return nil, err
		}
		if got.headers, err = readFields(reader); err != nil {
			return nil, err
		}
	}
	switch length := headerSetOf(got.headers)["content-length"]; {
	case !hasContent(r.method, got.status):
	case length != nil:
		n, _ := strconv.Atoi(length[0])
		got.body = make([]byte, n)
		_, err = io.ReadFull(reader, got.body)
	default:
		if got.body, err = io.ReadAll(httputil.NewChunkedReader(reader)); err == nil {
			got.trailers, err = readFields(reader)
		}
	}
	return got, err
}

// fetchHTTP2 ignores flow control, so the body must be smaller than 64 KiB.
func fetchHTTP2(conn net.Conn, r *wireRequest) (*wireResponse, error) {
	io.WriteString(conn, http2.ClientPreface)
	got, framer := &wireResponse{}, newFramer(conn, conn)
	framer.WriteSettings()
	writeHeaders(framer, 1, true, field{":method", r.method}, field{":scheme", "http"}, field{":authority", r.host}, field{":path", r.target}, r.headers[0])
	for ended := false; !ended; {
		frame, err := framer.ReadFrame()
		if err != nil {
			return nil, err
		}
		switch f := frame.(type) {
		case *http2.MetaHeadersFrame:
			var fields []field
			for _, h := range f.RegularFields() {
				fields = append(fields, field{h.Name, h.Value})
			}
			if ended = f.StreamEnded(); f.PseudoValue("status") == "" {
				got.trailers = fields
			} else {
				got.status, _ = strconv.Atoi(f.PseudoValue("status"))
				got.hints, got.headers = got.headers, fields
			}
		case *http2.DataFrame:
			got.body, ended = append(got.body, f.Data()...), f.StreamEnded()
		case *http2.RSTStreamFrame:
			return nil, fmt.Errorf("received %v", f)
		}
	}
	return got, nil
}

// responseComparison holds the headers of one response as the service sent them and as the client received them.
type responseComparison struct {
	sent, received headerSet
	status         int
}

// permittedResponseDifferences is like permittedDifferences for the table of response headers.
var permittedResponseDifferences = []struct {
	headers []string
	apply   func(c *responseComparison, headers []string)
}{
	{[]string{"Connection"}, func(c *responseComparison, headers []string) {
		c.sent.remove(c.sent["connection"])
		c.sent.remove(headers)
	}},
	{[]string{"Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authorization", "TE", "Upgrade"}, func(c *responseComparison, headers []string) {
		c.sent.remove(headers)
	}},
	{[]string{"Alt-Svc"}, func(c *responseComparison, headers []string) { c.sent.remove(headers) }},
	{[]string{"Content-Length", "Transfer-Encoding", "Trailer"}, func(c *responseComparison, headers []string) {
		if c.sent["content-length"] == nil {
			c.received.remove(headers[:1])
		}
		c.sent.remove(headers[1:])
		c.received.remove(headers[1:])
	}},
	{[]string{"Content-Type", "Content-Length"}, func(c *responseComparison, headers []string) {
		if c.status == http.StatusNotModified {
			c.sent.remove(headers)
			c.received.remove(headers)
		}
	}},
	{[]string{"Date"}, func(c *responseComparison, headers []string) {
		if c.sent["date"] == nil {
			c.received.remove(headers)
		}
	}},
	{[]string{"Cache-Control"}, func(c *responseComparison, _ []string) {
		if c.sent["pragma"] != nil && c.sent["cache-control"] == nil {
			c.sent["cache-control"] = []string{"no-cache"}
		}
	}},
}

// undoCompression removes the differences that docs/network/route-options.md lists for `compress`. It
// reports whether the ingress has compressed the response.
func undoCompression(t *testing.T, c *responseComparison, got *wireResponse, method string) bool {
	if vary := c.received["vary"]; len(vary) > len(c.sent["vary"]) && vary[len(vary)-1] == "Accept-Encoding" {
		c.sent["vary"] = append(c.sent["vary"], "Accept-Encoding")
	}
	if c.sent["content-encoding"] != nil || c.received["content-encoding"] == nil {
		return false
	}
	encoding := c.received["content-encoding"][0]
	if c.status == http.StatusPartialContent || c.sent["content-digest"] != nil || slices.Contains(c.sent["cache-control"], "no-transform") || c.received["vary"] == nil {
		t.Errorf("compressed a response with status %d and %q to %q", c.status, c.sent, c.received)
	}
	c.sent.remove([]string{"Content-Length", "Accept-Ranges"})
	c.received.remove([]string{"Content-Encoding"})
	if tag := c.sent["etag"]; tag != nil {
		tag[0] = map[string]string{`"v1"`: `"v1-jaco-%"`, `W/"v1"`: `W/"v1"`, `"v1-gzip"`: `"v1-gzip-jaco-%"`, "bare": "bare-jaco-%"}[tag[0]]
		tag[0] = strings.Replace(tag[0], "%", encoding, 1)
	}
	if method == http.MethodHead {
		return true
	}
	var plain io.Reader
	var err error
	if encoding == "gzip" {
		plain, err = gzip.NewReader(bytes.NewReader(got.body))
	} else {
		plain, err = zstd.NewReader(bytes.NewReader(got.body), zstd.WithDecoderConcurrency(1))
	}
	if err == nil {
		got.body, err = io.ReadAll(plain)
	}
	if err != nil {
		t.Errorf("decompress %s: %v", encoding, err)
	}
	return true
}

// The client receives the responses that the service sent, apart from permittedResponseDifferences. Each
// response is fetched from a route with compression, and from a route without.
func TestResponseTransparency(t *testing.T) {
	const responses = 1000
	generate := func(seed int, method string) *wireResponse {
		return requestGenerator{rand.New(rand.NewPCG(uint64(seed), 1))}.response(method)
	}
	service := tcp(t, "service", func(conn net.Conn) {
		for reader := bufio.NewReader(conn); ; {
			r, err := readHTTP1(reader)
			if err != nil {
				return
			}
			seed, _ := strconv.Atoi(r.target[1:])
			response := generate(seed, r.method)
			if response.writeTo(conn); response.framing == "close" {
				return
			}
		}
	})
	w := start(t, nil)
	w.set(Config{Routes: []Route{plain("plain.example", "/", service), withOptions(plain("compress.example", "/", service), desired.RouteOptions{Compress: true})}})
	failures, compressed := 0, 0
	for n := range 2 * responses {
		seed := n / 2
		g := requestGenerator{rand.New(rand.NewPCG(uint64(seed), 2))}
		r := &wireRequest{
			method: g.oneOf("GET", "GET", "GET", "DELETE", "HEAD"), target: "/" + strconv.Itoa(seed), host: []string{"plain.example", "compress.example"}[n%2],
			headers: []field{{"Accept-Encoding", g.oneOf("gzip", "gzip, zstd", "gzip;q=1, zstd;q=0.5", "identity")}},
		}
		conn, err := net.Dial("tcp", w.http)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(4 * waitTimeout))
		got, err := []func(net.Conn, *wireRequest) (*wireResponse, error){fetchHTTP1, fetchHTTP2}[seed%2](conn, r)
		if conn.Close(); err != nil {
			t.Fatalf("seed %d, %s: %v", seed, r.host, err)
		}
		want := generate(seed, r.method)
		c := responseComparison{sent: headerSetOf(want.headers), received: headerSetOf(got.headers), status: want.status}
		if r.host == "compress.example" && undoCompression(t, &c, got, r.method) {
			compressed++
		}
		for _, d := range permittedResponseDifferences {
			d.apply(&c, d.headers)
		}
		describe := func(r *wireResponse, headers headerSet) string {
			return fmt.Sprintf("hints %q, %d, headers %q, %d bytes, trailers %q", headerSetOf(r.hints), r.status, headers, len(r.body), headerSetOf(r.trailers))
		}
		if sent, received := describe(want, c.sent), describe(got, c.received); sent != received || !bytes.Equal(want.body, got.body) {
			if failures++; failures <= 8 {
				t.Errorf("seed %d, HTTP/%d %s %s, framing %s:\nsent:     %s\nreceived: %s", seed, 1+seed%2, r.method, r.host, want.framing, sent, received)
			}
		}
	}
	if failures > 0 || compressed < responses/20 {
		t.Errorf("%d of %d responses differ, and %d were compressed", failures, 2*responses, compressed)
	}
}

// The test waits for longer than Caddy's default limit for a stalled write.
func TestPausedDownload(t *testing.T) {
	if testing.Short() {
		t.Skip("on purpose: -short; waits for over a minute")
	}
	const size = 64 << 20 // more than the socket buffers hold
	w := start(t, nil)
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "web", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, size))
	})))}})
	var downloads []*http.Response
	for _, http2 := range []bool{false, true} {
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetHTTP1(!http2)
		transport.Protocols.SetUnencryptedHTTP2(http2)
		defer transport.CloseIdleConnections()
		r, _ := http.NewRequest(http.MethodGet, "http://"+w.http+"/", nil)
		r.Host = "a.example"
		response, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		downloads = append(downloads, response)
	}
	stage.Pass(t, 65*time.Second)
	for _, response := range downloads {
		if n, err := io.Copy(io.Discard, response.Body); n != size || err != nil {
			t.Errorf("%s: received %d of %d bytes: %v", response.Proto, n, size, err)
		}
	}
}
