package ingress

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// raw sends bytes to the HTTP port and reads the first response. Status 0 means that the connection
// was closed without one.
func (w *testServer) raw(sent string) (status int, rest string) {
	w.t.Helper()
	c, err := net.Dial("tcp", w.http)
	if err != nil {
		w.t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(waitTimeout))
	if _, err := io.WriteString(c, sent); err != nil {
		return 0, ""
	}
	reader := bufio.NewReader(c)
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		return 0, ""
	}
	defer response.Body.Close()
	b, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(b)
}

// An ambiguous request never reaches a replica as two requests. The cases follow RFC 9112, sections
// 6.3 and 11.2.
func TestSmuggling(t *testing.T) {
	w := start(t, nil)
	var mu sync.Mutex
	var seen []string
	backend := replica(t, "seen", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		mu.Lock()
		seen = append(seen, fmt.Sprintf("%s %s %q", r.Method, r.URL.Path, b))
		mu.Unlock()
	}))
	w.set(Config{Routes: []Route{plain("a.example", "/", backend)}})
	const smuggled = "GET /smuggled HTTP/1.1\r\nHost: a.example\r\n\r\n"
	post := func(headers, body string) string {
		return "POST / HTTP/1.1\r\nHost: a.example\r\nConnection: close\r\n" + headers + "\r\n" + body
	}
	for i, test := range []struct {
		name, sent string
		status     int
		reaches    int // maximum number of requests that may reach the replica
	}{
		// net/http uses the chunked encoding and then closes the connection, as RFC 9112, section
		// 6.1 allows.
		{"length and chunked", post("Content-Length: 4\r\nTransfer-Encoding: chunked\r\n", "0\r\n\r\n"+smuggled), 200, 1},
		{"chunked and length", post("Transfer-Encoding: chunked\r\nContent-Length: 99\r\n", "0\r\n\r\n"+smuggled), 200, 1},
		{"two lengths", post("Content-Length: 0\r\nContent-Length: 44\r\n", smuggled), 400, 0},
		{"a list of lengths", post("Content-Length: 0, 44\r\n", smuggled), 400, 0},
		{"a signed length", post("Content-Length: +0\r\n", smuggled), 400, 0},
		{"a negative length", post("Content-Length: -1\r\n", smuggled), 400, 0},
		{"a hexadecimal length", post("Content-Length: 0x2c\r\n", smuggled), 400, 0},
		{"an unknown coding", post("Transfer-Encoding: xchunked\r\n", smuggled), 501, 0},
		{"two codings", post("Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n", smuggled), 501, 0},
		{"a list of codings", post("Transfer-Encoding: gzip, chunked\r\n", "0\r\n\r\n"+smuggled), 501, 0},
		{"a coding after a tab", post("Transfer-Encoding:\tchunked\r\n", "0\r\n\r\n"+smuggled), 200, 1},
		{"a coding with a vertical tab", post("Transfer-Encoding: \x0bchunked\r\n", "0\r\n\r\n"+smuggled), 400, 0},
		{"a space before the colon", post("Transfer-Encoding : chunked\r\n", "0\r\n\r\n"+smuggled), 400, 0},
		{"a header that is continued", post("X: y\r\n Transfer-Encoding: chunked\r\n", ""), 200, 1},
		{"a chunk's size with a sign", post("Transfer-Encoding: chunked\r\n", "+0\r\n\r\n"+smuggled), 502, 1},
		{"a chunk's size that overflows", post("Transfer-Encoding: chunked\r\n", "10000000000000000\r\n"), 502, 1},
		{"a chunk that is longer than its size", post("Transfer-Encoding: chunked\r\n", "1\r\nab\r\n0\r\n\r\n"), 502, 1},
		{"two hosts", "GET / HTTP/1.1\r\nHost: a.example\r\nHost: b.example\r\n\r\n", 400, 0},
		{"no host", "GET / HTTP/1.1\r\n\r\n", 400, 0},
		{"a host with a space", "GET / HTTP/1.1\r\nHost: a.example b\r\n\r\n", 400, 0},
		{"a name with a zero", "GET / HTTP/1.1\r\nHost: a.example\r\nX\x00: y\r\n\r\n", 400, 0},
		{"a value with a line feed", "GET / HTTP/1.1\r\nHost: a.example\r\nX: y\x00z\r\n\r\n", 400, 0},
		{"a target with a space", "GET /a b HTTP/1.1\r\nHost: a.example\r\n\r\n", 400, 0},
		{"HTTP/0.9", "GET /index.html\r\n", 400, 0},
		{"HTTP/9", "GET / HTTP/9.0\r\nHost: a.example\r\n\r\n", 505, 0},
		{"TLS on the plain port", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n", 400, 0},
		{"the preface of HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 0, 0},
		{"a URL inside the target", "GET x:http://a.example/smuggled HTTP/1.1\r\nHost: a.example\r\n\r\n", 400, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			// Use one path per case, because a request may reach the replica after the client has
			// its response.
			path := fmt.Sprintf(" /%d ", i)
			status, _ := w.raw(strings.Replace(test.sent, " / ", path, 1))
			mu.Lock()
			defer mu.Unlock()
			reached := 0
			for _, request := range seen {
				if strings.Contains(request, path) {
					reached++
				}
			}
			if status != test.status {
				t.Errorf("answered with %d, want %d", status, test.status)
			}
			if reached > test.reaches || strings.Contains(strings.Join(seen, "\n"), "/smuggled") {
				t.Errorf("the replica got %q", seen)
			}
		})
	}
	if got := w.get("a.example", "/"); got.status != 200 {
		t.Errorf("afterwards the ingress answers with %d", got.status)
	}
}

func TestOversizedHeaders(t *testing.T) {
	w := start(t, nil)
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", identify("a")))}})
	for _, sent := range []string{
		"GET / HTTP/1.1\r\nHost: a.example\r\nX: " + strings.Repeat("x", 2<<20) + "\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a.example\r\n" + strings.Repeat("X: y\r\n", 400_000) + "\r\n",
		"GET /" + strings.Repeat("x", 2<<20) + " HTTP/1.1\r\nHost: a.example\r\n\r\n",
	} {
		// The server may close the connection before the request is complete, so the client may get
		// a reset instead of the response.
		if status, _ := w.raw(sent); status != 431 && status != 0 {
			t.Errorf("answered with %d", status)
		}
	}
	if got := w.get("a.example", "/"); got.status != 200 {
		t.Errorf("afterwards the ingress answers with %d", got.status)
	}
}

// Clients that send their header byte by byte are disconnected, and other clients are served
// meanwhile.
func TestSlowClients(t *testing.T) {
	w := start(t, func(o *Options) { o.ReadHeaderTimeout = 300 * time.Millisecond })
	w.set(Config{Routes: []Route{plain("a.example", "/", replica(t, "a", identify("a")))}})
	var wait sync.WaitGroup
	for range 100 {
		c, err := net.Dial("tcp", w.http)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(waitTimeout))
		wait.Go(func() {
			tick := time.NewTicker(50 * time.Millisecond)
			defer tick.Stop()
			if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: a.example\r\n"); err != nil {
				return
			}
			ended := make(chan struct{})
			go func() {
				_, _ = io.Copy(io.Discard, c)
				close(ended)
			}()
			for begin := time.Now(); time.Since(begin) < waitTimeout/2; {
				select {
				case <-ended:
					return
				case <-tick.C:
					_, _ = io.WriteString(c, "X")
				}
			}
			t.Error("a slow client is still connected")
		})
	}
	if got := w.get("a.example", "/"); got.status != 200 {
		t.Errorf("beside slow clients the ingress answers with %d", got.status)
	}
	wait.Wait()
}
