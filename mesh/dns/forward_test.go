package dns

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"
)

// resolver is a set of fake upstreams that records their queries. It is safe for concurrent use.
type resolver struct {
	mu    sync.Mutex
	asked []string // "udp 192.0.2.1:53 example.com. edns"
	play  map[string]func(ctx context.Context, protocol string, m *dns.Msg) (*dns.Msg, error)
}

func (r *resolver) exchange(ctx context.Context, protocol string, m *dns.Msg, upstream netip.AddrPort) (*dns.Msg, error) {
	edns := ""
	if m.IsEdns0() != nil {
		edns = " edns"
	}
	r.mu.Lock()
	r.asked = append(r.asked, fmt.Sprintf("%s %s %s%s", protocol, upstream, m.Question[0].Name, edns))
	play := r.play[upstream.String()]
	r.mu.Unlock()
	return play(ctx, protocol, m)
}

func (r *resolver) set(upstream string, play func(context.Context, string, *dns.Msg) (*dns.Msg, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.play == nil {
		r.play = map[string]func(context.Context, string, *dns.Msg) (*dns.Msg, error){}
	}
	r.play[upstream] = play
}

// count returns the number of recorded queries that contain part, and clears the record.
func (r *resolver) count(part string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for _, a := range r.asked {
		if strings.Contains(a, part) {
			n++
		}
	}
	r.asked = nil
	return n
}

type play = func(context.Context, string, *dns.Msg) (*dns.Msg, error)

// silence never answers.
func silence(ctx context.Context, _ string, _ *dns.Msg) (*dns.Msg, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// refuse simulates a closed port.
func refuse(context.Context, string, *dns.Msg) (*dns.Msg, error) { return nil, unix.ECONNREFUSED }

// answerWith returns an upstream that answers with the given address and TTL.
func answerWith(a string, ttl uint32) play {
	return func(_ context.Context, _ string, m *dns.Msg) (*dns.Msg, error) {
		reply := new(dns.Msg)
		reply.SetReply(m)
		reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: m.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: ttl}, A: address(a).AsSlice()}}
		reply.SetEdns0(4096, false)
		return reply, nil
	}
}

// fails returns an upstream that answers with rcode. For NXDOMAIN it adds an SOA record.
func fails(rcode int) play {
	return func(_ context.Context, _ string, m *dns.Msg) (*dns.Msg, error) {
		reply := new(dns.Msg)
		reply.SetRcode(m, rcode)
		if rcode == dns.RcodeNameError {
			reply.Ns = []dns.RR{&dns.SOA{Hdr: dns.RR_Header{Name: "example.", Rrtype: dns.TypeSOA, Class: dns.ClassINET, Ttl: 3600}, Ns: "a.", Mbox: "b.", Minttl: 7}}
		}
		return reply, nil
	}
}

// after delays an upstream's answer by d.
func after(d time.Duration, then play) play {
	return func(ctx context.Context, protocol string, m *dns.Msg) (*dns.Msg, error) {
		select {
		case <-time.After(d):
			return then(ctx, protocol, m)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// world is a server with fake upstreams, inside a synctest bubble.
type world struct {
	*testing.T
	*resolver
	server *Server
}

// inBubble runs test against a server with the given number of upstreams, starting at 192.0.2.1.
func inBubble(t *testing.T, upstreams int, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		r := &resolver{}
		c := Config{Listeners: []Listener{{address("10.64.0.17"), "front"}}}
		for i := range upstreams {
			c.Upstreams = append(c.Upstreams, netip.MustParseAddrPort(fmt.Sprintf("192.0.2.%d:53", i+1)))
		}
		s := newServer(Options{ResolvConf: "testdata/none"}, r.exchange)
		s.Set(c)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.forwarder.health.run(ctx) })
		defer running.Wait()
		defer cancel()
		test(&world{t, r, s})
	})
}

// ask sends a query from an unknown client.
func (w *world) ask(name string, edit ...func(*dns.Msg)) *dns.Msg {
	request := new(dns.Msg)
	request.SetQuestion(name, dns.TypeA)
	for _, e := range edit {
		e(request)
	}
	return w.server.answer(w.Context(), incomingQuery{request, address("10.64.0.18"), address("10.64.0.17")})
}

// want sends a query and checks its result, such as "NOERROR 192.0.2.80", and its duration.
func (w *world) want(name, want string, took time.Duration) {
	w.Helper()
	start := time.Now()
	reply := w.ask(name)
	got := dns.RcodeToString[reply.Rcode]
	for _, rr := range reply.Answer {
		got += " " + rr.(*dns.A).A.String()
	}
	if got != want || time.Since(start) != took {
		w.Errorf("%s: %s after %s, wanted %s after %s", name, got, time.Since(start), want, took)
	}
}

func TestForwardRaces(t *testing.T) {
	const one, two = "192.0.2.1:53", "192.0.2.2:53"
	for _, test := range []struct {
		name     string
		one, two play
		want     string
		took     time.Duration
		asked    int
	}{
		{"the first has it", answerWith("198.51.100.1", 60), answerWith("198.51.100.2", 60), "NOERROR 198.51.100.1", 0, 1},
		{"the first is slow", after(time.Second/2, answerWith("198.51.100.1", 60)), answerWith("198.51.100.2", 60), "NOERROR 198.51.100.2", staggerDelay, 2},
		{"both are, the first is faster", after(time.Second/2, answerWith("198.51.100.1", 60)), after(time.Second/2, answerWith("198.51.100.2", 60)), "NOERROR 198.51.100.1", time.Second / 2, 2},
		{"the first is not there", refuse, answerWith("198.51.100.2", 60), "NOERROR 198.51.100.2", 0, 2},
		{"the first fails", fails(dns.RcodeServerFailure), answerWith("198.51.100.2", 60), "NOERROR 198.51.100.2", 0, 2},
		{"the first knows that there is none", fails(dns.RcodeNameError), answerWith("198.51.100.2", 60), "NXDOMAIN", 0, 1},
		{"none is there", refuse, refuse, "SERVFAIL", 0, 2},
		{"one refuses", refuse, fails(dns.RcodeRefused), "REFUSED", 0, 2},
		{"none answers", silence, silence, "SERVFAIL", firstTryTimeout + secondTryTimeout + staggerDelay, 6}, // includes one probe per upstream
		{"a packet is lost", lost(answerWith("198.51.100.1", 60)), silence, "NOERROR 198.51.100.1", firstTryTimeout, 3},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, 2, func(w *world) {
				w.set(one, test.one)
				w.set(two, test.two)
				w.want("example.com.", test.want, test.took)
				if n := w.count("udp"); n < test.asked || n > test.asked+2 {
					w.Errorf("asked %d times, wanted %d", n, test.asked)
				}
			})
		})
	}
}

// lost returns an upstream that drops the first query.
func lost(then play) play {
	var once sync.Once
	return func(ctx context.Context, protocol string, m *dns.Msg) (*dns.Msg, error) {
		isFirst := false
		once.Do(func() { isFirst = true })
		if isFirst {
			return silence(ctx, protocol, m)
		}
		return then(ctx, protocol, m)
	}
}

// TestForwardWithoutUpstreams checks that a query fails immediately if there are no upstreams.
func TestForwardWithoutUpstreams(t *testing.T) {
	inBubble(t, 0, func(w *world) { w.want("example.com.", "SERVFAIL", 0) })
}

// TestUpstreamDown checks that an unresponsive upstream delays only the first query, and is used
// again soon after it recovers.
func TestUpstreamDown(t *testing.T) {
	const one = "192.0.2.1:53"
	inBubble(t, 1, func(w *world) {
		w.set(one, silence)
		w.want("a.example.", "SERVFAIL", firstTryTimeout+secondTryTimeout)
		w.want("b.example.", "SERVFAIL", 0)
		if got := w.server.Status().Upstreams; len(got) != 1 || !got[0].Down {
			w.Errorf("status %v", got)
		}
		w.count("")
		w.want("c.example.", "SERVFAIL", 0)
		if n := w.count("c.example."); n != 0 {
			w.Errorf("an upstream that is down got %d queries", n)
		}
		w.set(one, answerWith("198.51.100.1", 60))
		<-time.After(probeInterval + probeTimeout)
		synctest.Wait()
		w.want("d.example.", "NOERROR 198.51.100.1", 0)
		if got := w.server.Status().Upstreams; len(got) != 0 {
			w.Errorf("status %v", got)
		}
	})
}

// TestOneNameDoesNotTakeTheUpstream checks that timeouts for one name do not mark the upstream as
// down.
func TestOneNameDoesNotTakeTheUpstream(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		w.set("192.0.2.1:53", func(ctx context.Context, protocol string, m *dns.Msg) (*dns.Msg, error) {
			if strings.HasPrefix(m.Question[0].Name, "broken") {
				return silence(ctx, protocol, m)
			}
			return answerWith("198.51.100.1", 0)(ctx, protocol, m)
		})
		w.want("broken.example.", "SERVFAIL", firstTryTimeout+secondTryTimeout)
		w.want("fine.example.", "NOERROR 198.51.100.1", 0)
		w.want("broken.example.", "SERVFAIL", firstTryTimeout+secondTryTimeout)
	})
}

// TestProbesEnd checks that probing stops when no query needs the upstream any more.
func TestProbesEnd(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		w.set("192.0.2.1:53", silence)
		w.ask("a.example.")
		<-time.After(2 * probeIdleTimeout)
		w.count("")
		<-time.After(2 * probeIdleTimeout)
		if n := w.count(""); n != 0 {
			w.Errorf("%d probes of an unused upstream", n)
		}
	})
}

// TestSameQuestionOnce checks that identical concurrent queries are sent upstream only once.
func TestSameQuestionOnce(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		w.set("192.0.2.1:53", after(time.Second/2, answerWith("198.51.100.1", 60)))
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() { w.want("Example.com.", "NOERROR 198.51.100.1", time.Second/2) })
		}
		clients.Wait()
		if n := w.count("example.com."); n != 1 {
			w.Errorf("asked %d times", n)
		}
	})
}

// TestAbandonedFlight checks that a merged query still gets an answer when the listener of the
// first caller closes.
func TestAbandonedFlight(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		w.set("192.0.2.1:53", after(time.Second/2, answerWith("198.51.100.1", 60)))
		request := new(dns.Msg)
		request.SetQuestion("example.com.", dns.TypeA)
		ctx, cancel := context.WithCancel(w.Context())
		var clients sync.WaitGroup
		clients.Go(func() {
			w.server.answer(ctx, incomingQuery{request, address("10.64.0.20"), address("10.64.0.17")})
		})
		synctest.Wait()
		clients.Go(func() { w.want("example.com.", "NOERROR 198.51.100.1", time.Second/2+time.Second/4) })
		<-time.After(time.Second / 4)
		cancel()
		clients.Wait()
	})
}

// TestUpstreamsOfClients checks that a deployment cannot make the node query addresses that its
// containers may not reach: other containers and the node's loopback.
func TestUpstreamsOfClients(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		w.set("192.0.2.1:53", answerWith("198.51.100.1", 60))
		w.server.Set(Config{
			Listeners: []Listener{{address("10.64.0.17"), "front"}}, Pool: netip.MustParsePrefix("10.64.0.0/10"),
			Upstreams: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:53")},
			Clients: []Client{{Address: address("10.64.0.18"), Networks: []string{"front"}, Upstreams: []netip.AddrPort{
				netip.MustParseAddrPort("10.64.0.99:53"), netip.MustParseAddrPort("127.0.0.1:53"),
			}}},
		})
		w.want("example.com.", "SERVFAIL", 0)
		if n := w.count(""); n != 0 {
			w.Errorf("asked %d times", n)
		}
	})
}

// TestForwardingLoop checks that the server does not forward to itself.
func TestForwardingLoop(t *testing.T) {
	inBubble(t, 0, func(w *world) {
		w.server.Set(Config{
			Listeners: []Listener{{address("10.64.0.17"), "front"}, {address("10.64.0.33"), "back"}},
			Upstreams: []netip.AddrPort{netip.MustParseAddrPort("10.64.0.33:53")},
		})
		w.want("example.com.", "SERVFAIL", 0)
		if n := w.count(""); n != 0 {
			w.Errorf("asked itself %d times", n)
		}
	})
}

// TestTruncatedUpstream checks that a truncated answer is retried over TCP, and that an upstream
// without EDNS support is queried without it.
func TestTruncatedUpstream(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		w.set("192.0.2.1:53", func(ctx context.Context, protocol string, m *dns.Msg) (*dns.Msg, error) {
			if m.IsEdns0() != nil {
				return fails(dns.RcodeFormatError)(ctx, protocol, m)
			}
			reply, err := answerWith("198.51.100.1", 60)(ctx, protocol, m)
			reply.Truncated = protocol == "udp"
			return reply, err
		})
		w.want("long.example.", "NOERROR 198.51.100.1", 0)
		w.mu.Lock()
		got := strings.Join(w.asked, ", ")
		w.mu.Unlock()
		if want := "udp 192.0.2.1:53 long.example. edns, udp 192.0.2.1:53 long.example., tcp 192.0.2.1:53 long.example."; got != want {
			w.Errorf("asked %s, wanted %s", got, want)
		}
		w.set("192.0.2.1:53", func(ctx context.Context, protocol string, m *dns.Msg) (*dns.Msg, error) {
			if protocol == "tcp" {
				return nil, unix.ECONNREFUSED
			}
			reply, err := answerWith("198.51.100.1", 60)(ctx, protocol, m)
			reply.Truncated = true
			return reply, err
		})
		if reply := w.ask("short.example."); !reply.Truncated {
			w.Error("the reply is not marked as truncated")
		}
	})
}

// TestLimits checks the limits on waiting queries, per client and in total.
func TestLimits(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		w.set("192.0.2.1:53", after(time.Second/2, answerWith("198.51.100.1", 60)))
		var clients sync.WaitGroup
		for i := range maxWaitingPerClient {
			clients.Go(func() { w.want(fmt.Sprintf("n%d.example.", i), "NOERROR 198.51.100.1", time.Second/2) })
		}
		synctest.Wait()
		w.want("over.example.", "SERVFAIL", 0)
		request := new(dns.Msg)
		request.SetQuestion("n0.example.", dns.TypeA)
		if reply := w.server.answer(w.Context(), incomingQuery{request, address("10.64.0.99"), address("10.64.0.17")}); reply.Rcode != dns.RcodeSuccess {
			w.Errorf("another client gets %v", reply)
		}
		clients.Wait()
		w.server.waiting.mu.Lock()
		defer w.server.waiting.mu.Unlock()
		if w.server.waiting.total != 0 || len(w.server.waiting.by) != 0 {
			w.Errorf("%d are counted as waiting", w.server.waiting.total)
		}
	})
	l := &limiter{by: map[netip.Addr]int{}}
	for i := range maxWaiting {
		if _, ok := l.acquire(netip.AddrFrom4([4]byte{10, 64, byte(i >> 8), byte(i)})); !ok {
			t.Fatalf("query %d was rejected below the limit", i)
		}
	}
	if _, ok := l.acquire(address("10.127.0.1")); ok {
		t.Error("a query above the total limit was accepted")
	}
}

// TestUnknownClientWaits checks that a query from an unknown client is answered as soon as the
// client is known, or after one second at most.
func TestUnknownClientWaits(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		w.set("192.0.2.1:53", fails(dns.RcodeNameError))
		c := sample()
		c.Clients, c.Upstreams = nil, []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:53")}
		w.server.Set(c)
		w.want("db.", "NXDOMAIN", unknownClientTimeout)
		w.want("db.shop.", "NXDOMAIN", unknownClientTimeout)
		w.want("_80._tcp.1.db.shop.", "NXDOMAIN", unknownClientTimeout)
		w.want("db.blog.", "NXDOMAIN", 0) // blog is not on the client's network
		go func() {
			<-time.After(time.Second / 4)
			w.server.Set(c) // an update that does not add the client
			<-time.After(time.Second / 4)
			c.Clients = []Client{{Address: address("10.64.0.18"), Deployment: "shop", Networks: []string{"front", "back"}}}
			w.server.Set(c)
		}()
		w.want("db.", "NOERROR 10.64.0.36", time.Second/2)
		w.want("nothing.", "NXDOMAIN", 0)
	})
}

// TestQuestionIsPassedOn checks that only the DO and CD bits of a request reach the upstream, and
// that queries with different bits do not share answers.
func TestQuestionIsPassedOn(t *testing.T) {
	inBubble(t, 1, func(w *world) {
		var got []string
		w.set("192.0.2.1:53", func(ctx context.Context, protocol string, m *dns.Msg) (*dns.Msg, error) {
			got = append(got, fmt.Sprintf("do=%v cd=%v rd=%v options=%d", m.IsEdns0().Do(), m.CheckingDisabled, m.RecursionDesired, len(m.IsEdns0().Option)))
			reply, err := answerWith("198.51.100.1", 60)(ctx, protocol, m)
			reply.AuthenticatedData = true
			return reply, err
		})
		w.ask("a.example.")
		w.ask("a.example.", func(m *dns.Msg) {
			m.RecursionDesired = false
			m.SetEdns0(4096, false)
			m.IsEdns0().Option = append(m.IsEdns0().Option, &dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: "0011223344556677"})
		})
		w.ask("a.example.", func(m *dns.Msg) { m.SetEdns0(4096, true) })
		reply := w.ask("a.example.", func(m *dns.Msg) { m.CheckingDisabled = true })
		if !reply.AuthenticatedData || !reply.CheckingDisabled || reply.Authoritative {
			t.Errorf("answered %v", reply)
		}
		if want := "[do=false cd=false rd=true options=0 do=true cd=false rd=true options=0 do=false cd=true rd=true options=0]"; fmt.Sprint(got) != want {
			t.Errorf("asked %v, wanted %s", got, want)
		}
	})
}

func TestIsTimeout(t *testing.T) {
	if isTimeout(unix.ECONNREFUSED) || isTimeout(errors.New("else")) || !isTimeout(context.DeadlineExceeded) {
		t.Error("timeouts and refusals are confused")
	}
}
