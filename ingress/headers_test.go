package ingress

import (
	"maps"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"testing"
)

func TestHeadersThatArrive(t *testing.T) {
	w := start(t, nil)
	received := make(chan *wireRequest, 1)
	route := plain("a.example", "/api", recorder(t, nil, received))
	route.StripPath = true
	ordinary := []field{{"api_key", "1"}, {"api_key", "2"}, {"api-key", "3"}, {"x-amz-meta-owner_id", "4"}, {"a.b_c", "5"}}
	standard := []field{
		{"X-Forwarded-For", "192.0.2.9"}, {"X-Forwarded-Proto", "https"}, {"X-Forwarded-Host", "b.example"}, {"X-Forwarded-Prefix", "/outer"},
		{"X-Forwarded-Port", "1"}, {"X-Real-IP", "192.0.2.9"}, {"Forwarded", "for=192.0.2.9"}, {"True-Client-IP", "192.0.2.9"}, {"X-Original-URL", "/admin"},
	}
	respelled := []field{
		{"X_Forwarded_For", "192.0.2.6"}, {"x-forwarded_proto", "https"}, {"X.Forwarded.Host", "c.example"}, {"X_FORWARDED_PREFIX", "/x"},
		{"X.Real.IP", "192.0.2.6"}, {"x_real-ip", "192.0.2.6"}, {"X~Real~IP", "192.0.2.6"}, {"Client_IP", "192.0.2.6"}, {"Transfer_Encoding", "chunked"},
	}
	fromClient := headerSet{"x-forwarded-for": {"127.0.0.1"}, "x-forwarded-proto": {"http"}, "x-forwarded-host": {"a.example"}, "x-forwarded-prefix": {"/api"}}
	fromProxy := headerSetOf(standard)
	fromProxy["x-forwarded-for"], fromProxy["x-forwarded-prefix"] = []string{"192.0.2.9, 127.0.0.1"}, []string{"/outer/api"}
	for trusted, want := range map[string]headerSet{"198.51.100.0/24": fromClient, "127.0.0.0/8": fromProxy} {
		w.set(Config{Routes: []Route{route}, TrustedProxies: []netip.Prefix{netip.MustParsePrefix(trusted)}})
		maps.Copy(want, headerSetOf(ordinary))
		for version := 1; version <= 2; version++ {
			r := wireRequest{method: "GET", target: "/api/x", host: "a.example", headers: append(append(ordinary, standard...), respelled...)}
			if status, err := r.send(w.http, version, nil); status != http.StatusOK {
				t.Fatalf("status %d, %v", status, err)
			}
			if got := headerSetOf((<-received).headers); !reflect.DeepEqual(got, want) {
				t.Errorf("HTTP/%d, trusting %s:\ngot  %q\nwant %q", version, trusted, got, want)
			}
		}
	}
}

// HTTP/2 without TLS gives a client no way around the checks that apply to HTTP/1.1.
func TestUnencryptedHTTP2IsChecked(t *testing.T) {
	w := start(t, nil)
	web := replica(t, "web", identify("web"))
	w.set(Config{Routes: []Route{plain("a.example", "/", web), encrypted("b.example", web)}})
	for _, test := range []struct {
		request wireRequest
		status  int
	}{
		{wireRequest{method: "GET", host: "a.example", target: "/"}, 200},
		{wireRequest{method: "GET", host: "a.example", target: "/a b"}, 400},
		{wireRequest{method: "GET", host: "a.example", target: "/?a HTTP/1.0"}, 400},
		{wireRequest{method: "GET", host: "b.example", target: "/", scheme: "https"}, 308},
	} {
		if status, err := test.request.send(w.http, 2, nil); status != test.status {
			t.Errorf("%+v: status %d, %v; want %d", test.request, status, err, test.status)
		}
	}
}

func TestForwardingTrailersAreRemoved(t *testing.T) {
	w := start(t, nil)
	received := make(chan *wireRequest, 1)
	w.set(Config{Routes: []Route{plain("a.example", "/", recorder(t, nil, received))}})
	for version := 1; version <= 2; version++ {
		r := wireRequest{method: "POST", target: "/", host: "a.example", body: []byte("x"), chunked: true, trailers: []field{
			{"Checksum", "1"}, {"X-Forwarded-For", "192.0.2.9"}, {"X_Real_IP", "192.0.2.9"},
		}}
		if status, err := r.send(w.http, version, nil); status != http.StatusOK {
			t.Fatalf("status %d, %v", status, err)
		}
		got := <-received
		if announced := headerSetOf(got.headers)["trailer"]; !slices.Equal(got.trailers, r.trailers[:1]) || !slices.Equal(announced, []string{"Checksum"}) {
			t.Errorf("HTTP/%d: trailers %q, announced as %q; want only Checksum", version, got.trailers, announced)
		}
	}
}
