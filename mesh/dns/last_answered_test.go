package dns

import (
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// TestNamed checks that the server records when an address last appeared in an answer, and keeps
// that across calls to Set.
func TestNamed(t *testing.T) {
	now := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	s := New(Options{Clock: func() time.Time { return now }})
	one, two, late := netip.MustParseAddr("10.64.0.2"), netip.MustParseAddr("10.64.0.3"), netip.MustParseAddr("10.64.0.4")
	set := func(ready ...netip.Addr) {
		service := Service{Deployment: "shop", Name: "web", Networks: []Attachment{{Network: "net"}}}
		for i, a := range []netip.Addr{one, two, late}[:max(2, len(ready))] {
			e := Endpoint{Slot: i + 1, Addresses: map[string]netip.Addr{"net": a}}
			for _, r := range ready {
				e.Ready = e.Ready || r == a
			}
			service.Endpoints = append(service.Endpoints, e)
		}
		s.Set(Config{
			Listeners: []Listener{{netip.MustParseAddr("10.64.0.1"), "net"}}, Services: []Service{service},
			Clients: []Client{{Address: netip.MustParseAddr("10.64.0.9"), Deployment: "shop", Networks: []string{"net"}}},
		})
	}
	ask := func(name string, kind uint16) {
		t.Helper()
		m := new(dns.Msg)
		m.SetQuestion(name, kind)
		reply := s.answer(t.Context(), incomingQuery{m, netip.MustParseAddr("10.64.0.9"), netip.MustParseAddr("10.64.0.1")})
		if len(reply.Answer) == 0 {
			t.Fatalf("no answer to %s", name)
		}
	}
	want := func(address netip.Addr, ago time.Duration) {
		t.Helper()
		at := s.Named(address)
		if ago < 0 {
			if !at.IsZero() {
				t.Errorf("%s was answered at %s, want never", address, at)
			}
			return
		}
		// The recorded time may be too late, but never too early.
		if d := now.Sub(at); d > ago || d < ago-markResolution {
			t.Errorf("%s was answered %s ago, want %s", address, d, ago)
		}
	}
	want(one, -1)
	set(one, two)
	want(one, 0) // a previous process may have answered
	now = now.Add(time.Minute)
	want(one, time.Minute)
	ask("1.web.", dns.TypeA)
	want(one, 0)
	want(two, time.Minute)
	now = now.Add(markResolution / 2)
	ask("1.web.", dns.TypeA)
	want(one, 0)

	set(two) // the first replica is stopping
	now = now.Add(time.Second)
	ask("web.", dns.TypeA)
	ask("_80._tcp.web.", dns.TypeSRV)
	want(one, time.Second+markResolution/2)
	want(two, 0)

	set(one, two, late)
	want(late, -1)
	ask("_80._tcp.3.web.", dns.TypeSRV)
	want(late, 0)
}
