package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// staggerDelay is how long to wait for an upstream before also querying the next one.
	staggerDelay = 100 * time.Millisecond
	// Timeouts of the two attempts per upstream. A lost packet costs one second. The sum is less
	// than the 4 s that the engine's embedded resolver waits for this server.
	firstTryTimeout  = time.Second
	secondTryTimeout = 2 * time.Second
)

// errMismatch is returned when a reply does not match the query.
var errMismatch = errors.New("the reply does not match the query")

// exchange sends one query to one upstream, over "udp" or "tcp". It returns early if ctx is done.
type exchange func(ctx context.Context, protocol string, m *dns.Msg, upstream netip.AddrPort) (*dns.Msg, error)

// forwarder sends queries to upstreams. It merges identical concurrent queries, which also breaks
// forwarding loops that withoutLoops cannot detect.
type forwarder struct {
	exchange exchange
	cache    *cache
	health   *health
	waiting  *limiter

	mu      sync.Mutex // guards flights
	flights map[question]*flight
}

// question is the key by which queries are merged and answers are cached.
type question struct {
	name      string // lower case, with the trailing dot
	qtype     uint16
	dnssec    bool   // DO bit: the client wants DNSSEC records
	unchecked bool   // CD bit: the client validates signatures itself
	upstreams string // the ordered list of upstreams, as text
}

// flight is an upstream query in progress.
type flight struct {
	done   chan struct{} // closed when the fields below are set
	answer *dns.Msg
	// abandoned is true if the query was canceled because the listener of the caller that started
	// it has closed. Callers on other listeners that were waiting for the query must then retry.
	abandoned bool
}

// ask returns the first conclusive answer (NOERROR or NXDOMAIN) from any upstream. Failing that, it
// returns the last error reply. It returns nil if no upstream replied. The result is shared and
// must not be modified.
func (f *forwarder) ask(ctx context.Context, request *dns.Msg, upstreams []netip.AddrPort, source netip.Addr) *dns.Msg {
	q := questionOf(request, upstreams)
	if answer := f.cache.get(q); answer != nil {
		return answer
	}
	release, ok := f.waiting.acquire(source)
	if !ok {
		return nil
	}
	defer release()
	for ctx.Err() == nil {
		own, running := f.join(q)
		if own {
			return f.runFlight(ctx, q, running, upstreams)
		}
		select {
		case <-running.done:
			if !running.abandoned {
				return running.answer
			}
		case <-ctx.Done():
		}
	}
	return nil
}

// join returns the upstream query in progress for a question, or registers a new query. If the
// result own is true, the query is new and the caller must run it.
func (f *forwarder) join(q question) (own bool, running *flight) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if running := f.flights[q]; running != nil {
		return false, running
	}
	running = &flight{done: make(chan struct{})}
	f.flights[q] = running
	return true, running
}

// runFlight queries the upstreams and shares the result with all callers that joined the flight.
func (f *forwarder) runFlight(ctx context.Context, q question, own *flight, upstreams []netip.AddrPort) *dns.Msg {
	own.answer = f.race(ctx, q, upstreams)
	own.abandoned = own.answer == nil && ctx.Err() != nil
	if own.answer != nil {
		f.cache.put(q, own.answer)
	}
	f.mu.Lock()
	delete(f.flights, q)
	f.mu.Unlock()
	close(own.done)
	return own.answer
}

func questionOf(request *dns.Msg, upstreams []netip.AddrPort) question {
	q := question{
		name: strings.ToLower(request.Question[0].Name), qtype: request.Question[0].Qtype,
		unchecked: request.CheckingDisabled,
	}
	if opt := request.IsEdns0(); opt != nil {
		q.dnssec = opt.Do()
	}
	if len(upstreams) == 1 {
		q.upstreams = upstreams[0].String()
	} else {
		q.upstreams = fmt.Sprint(upstreams)
	}
	return q
}

// message builds the query for upstreams. Nothing else from the client's request is forwarded.
func (q question) message(edns bool) *dns.Msg {
	m := new(dns.Msg)
	m.SetQuestion(q.name, q.qtype)
	m.CheckingDisabled = q.unchecked
	if edns {
		m.SetEdns0(maxUDP, q.dnssec)
	}
	return m
}

// race queries the upstreams in order and returns the first conclusive answer. It starts the next
// query after staggerDelay, or immediately when one fails.
func (f *forwarder) race(ctx context.Context, q question, upstreams []netip.AddrPort) *dns.Msg {
	upstreams = f.health.up(upstreams)
	if len(upstreams) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan *dns.Msg, len(upstreams))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	next, running := 0, 0
	start := func() {
		upstream := upstreams[next]
		next++
		running++
		asking.Go(func() { results <- f.queryUpstream(ctx, q, upstream) })
	}
	start()
	head := time.NewTimer(staggerDelay)
	defer head.Stop()
	var refusal *dns.Msg
	for running > 0 {
		select {
		case answer := <-results:
			running--
			if answer != nil && isAnswer(answer) {
				return answer
			}
			if answer != nil {
				refusal = answer
			}
			if next < len(upstreams) {
				start()
			}
		case <-head.C:
			if next < len(upstreams) {
				start()
				head.Reset(staggerDelay)
			}
		}
	}
	return refusal
}

// isAnswer reports whether m is conclusive, that is, NOERROR or NXDOMAIN. After any other code,
// another upstream may still succeed.
func isAnswer(m *dns.Msg) bool {
	return m.Rcode == dns.RcodeSuccess || m.Rcode == dns.RcodeNameError
}

// queryUpstream queries one upstream, and retries in three cases:
//   - After a timeout, it tries once more.
//   - After a truncated answer, it retries over TCP.
//   - If the upstream does not support EDNS, it retries without EDNS.
func (f *forwarder) queryUpstream(ctx context.Context, q question, upstream netip.AddrPort) *dns.Msg {
	edns := true
	for _, limit := range []time.Duration{firstTryTimeout, secondTryTimeout} {
		answer, err := f.exchangeOnce(ctx, "udp", q.message(edns), upstream, limit)
		if err == nil && edns && (answer.Rcode == dns.RcodeFormatError || answer.Rcode == dns.RcodeNotImplemented) {
			edns = false
			answer, err = f.exchangeOnce(ctx, "udp", q.message(edns), upstream, limit)
		}
		switch {
		case err == nil && answer.Truncated:
			if whole, err := f.exchangeOnce(ctx, "tcp", q.message(edns), upstream, secondTryTimeout); err == nil {
				return whole
			}
			return answer
		case err == nil:
			return answer
		case ctx.Err() != nil || !isTimeout(err):
			return nil
		}
		f.health.suspect(ctx, upstream)
	}
	return nil
}

func (f *forwarder) exchangeOnce(ctx context.Context, protocol string, m *dns.Msg, upstream netip.AddrPort, limit time.Duration) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answer, err := f.exchange(ctx, protocol, m, upstream)
	if err != nil {
		return nil, err
	}
	// EDNS is hop-by-hop, so remove the upstream's OPT record.
	answer.Extra = slices.DeleteFunc(answer.Extra, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeOPT })
	return answer, nil
}

func isTimeout(err error) bool {
	network, ok := errors.AsType[net.Error](err)
	return errors.Is(err, context.DeadlineExceeded) || ok && network.Timeout()
}

// exchangeSockets implements exchange with real sockets. It uses a new socket for each query, so
// that the source port is unpredictable.
func exchangeSockets(ctx context.Context, protocol string, m *dns.Msg, upstream netip.AddrPort) (*dns.Msg, error) {
	raw, err := new(net.Dialer).DialContext(ctx, protocol, upstream.String())
	if err != nil {
		return nil, fmt.Errorf("query %s: %w", upstream, err)
	}
	conn := &dns.Conn{Conn: raw, UDPSize: maxUDP}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if err := conn.WriteMsg(m); err != nil {
		return nil, fmt.Errorf("query %s: %w", upstream, err)
	}
	for {
		answer, err := conn.ReadMsg()
		if err == nil && isReplyTo(answer, m) {
			return answer, nil
		}
		_, isNetworkError := errors.AsType[net.Error](err)
		switch {
		case err == nil && protocol == "tcp":
			return nil, fmt.Errorf("query %s: %w", upstream, errMismatch)
		case err != nil && (protocol == "tcp" || isNetworkError):
			return nil, fmt.Errorf("query %s: %w", upstream, err)
		}
		// Ignore a stray or forged packet. The real answer may still arrive.
	}
}

// isReplyTo reports whether the first message is a reply to the second.
func isReplyTo(a, m *dns.Msg) bool {
	if !a.Response || a.Id != m.Id {
		return false
	}
	if len(a.Question) == 0 {
		return a.Rcode == dns.RcodeFormatError || a.Rcode == dns.RcodeNotImplemented
	}
	q, want := a.Question[0], m.Question[0]
	return strings.EqualFold(q.Name, want.Name) && q.Qtype == want.Qtype && q.Qclass == want.Qclass
}
