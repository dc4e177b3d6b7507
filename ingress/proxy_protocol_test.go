package ingress

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func proxyHeader(version byte, client string) string {
	from := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(client))
	header, _ := proxyproto.HeaderProxyFromAddrs(version, from, &net.TCPAddr{IP: from.IP, Port: 443}).Format()
	return string(header)
}

func TestProxyProtocolFromLoadBalancer(t *testing.T) {
	w, port := start(t, nil), rig.LoopbackPort(t)
	web := replica(t, "web", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "client ", r.Header.Get("X-Forwarded-For"), ".")
	}))
	office := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	closed, stream := plain("a.example", "/office", web), streamTo(port, tcp(t, "up", upcase))
	closed.Allow, stream.Allow = office, office
	config := Config{
		Routes: []Route{plain("a.example", "/", web), closed, encrypted("b.example", web)}, Streams: []Stream{stream},
		Certificates: []Certificate{w.certificate("b.example")}, ProxyProtocolFrom: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
	}
	w.set(config)
	exchange := func(address, header, data string) string {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(waitTimeout))
		if address == w.https {
			io.WriteString(conn, header)
			conn, header = tls.Client(conn, &tls.Config{ServerName: "b.example", RootCAs: w.roots}), ""
		}
		io.WriteString(conn, header+data)
		if raw, ok := conn.(*net.TCPConn); ok && address != w.http {
			raw.CloseWrite()
		}
		got, _ := io.ReadAll(conn)
		return string(got)
	}
	get := func(host, path string) string {
		return "GET " + path + " HTTP/1.0\r\nHost: " + host + "\r\nX-Forwarded-For: 192.0.2.99\r\n\r\n"
	}
	silent, err := net.Dial("tcp", w.http) // must not delay the others
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	tcpRoute, inside, outside := fmt.Sprint("127.0.0.1:", port), proxyHeader(2, "192.0.2.7:1"), proxyHeader(1, "198.51.100.7:1")
	for name, test := range map[string]struct{ address, header, data, want string }{
		"version 1":             {w.http, outside, get("a.example", "/"), "client 198.51.100.7."},
		"IPv6":                  {w.http, proxyHeader(2, "[2001:db8::1]:1"), get("a.example", "/"), "client 2001:db8::1."},
		"HTTPS":                 {w.https, inside, get("b.example", "/"), "client 192.0.2.7."},
		"allowed":               {w.http, inside, get("a.example", "/office"), "client 192.0.2.7."},
		"not allowed":           {w.http, outside, get("a.example", "/office"), " 403 "},
		"health check":          {w.http, "PROXY UNKNOWN\r\n", get("a.example", "/"), "client 127.0.0.1."},
		"a client's own header": {w.http, outside + inside, get("a.example", "/office"), " 400 "},
		"no header":             {w.http, "", get("a.example", "/"), ""},
		"TCP route":             {tcpRoute, inside, "abc", "ABC"},
		"closed TCP route":      {tcpRoute, outside, "abc", ""},
	} {
		if got := exchange(test.address, test.header, test.data); !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
	config.ProxyProtocolFrom = office
	w.set(config)
	if got := exchange(w.http, proxyHeader(1, "192.0.2.7:1"), get("a.example", "/office")); !strings.Contains(got, " 400 ") {
		t.Errorf("a header from another address: got %q", got)
	}
}

// A header is read to its end and no further.
func FuzzReadProxyHeader(f *testing.F) {
	for _, seed := range []string{proxyHeader(1, "192.0.2.1:1"), proxyHeader(2, "[2001:db8::1]:1"), "PROXY UNKNOWN\r\n", "GET / HTTP/1.1\r\n\r\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		first := bytes.NewBuffer(data)
		if _, err := readProxyHeader(first); err != nil {
			return
		}
		second := bytes.NewBufferString(string(data[:len(data)-first.Len()]) + "rest")
		if _, err := readProxyHeader(second); err != nil || second.String() != "rest" {
			t.Errorf("%q remains: %v", second, err)
		}
	})
}
