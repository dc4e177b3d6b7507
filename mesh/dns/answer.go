package dns

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	// ttl is the time to live of answers, in seconds. By default, a replaced replica keeps serving
	// until the answers with its address have expired (see Forgotten).
	ttl = 2
	// maxAnswers limits the endpoints in an answer, so that it fits in 512 bytes.
	maxAnswers = 8
	// maxUDP is the maximum size of a UDP reply in bytes. It avoids fragmentation on common paths
	// (dnsflagday.net/2020).
	maxUDP = 1232
	// unknownClientTimeout is how long a query waits for its client to appear in the configuration.
	// A new container may send queries before its address has propagated through the cluster state.
	unknownClientTimeout = time.Second
)

// incomingQuery is a DNS request with its source and the address on which it arrived.
type incomingQuery struct {
	request  *dns.Msg
	source   netip.Addr
	listener netip.Addr
}

// respond answers one request. Malformed requests never get here, because the library answers them
// with FORMERR. ctx cancels a forwarded query.
func (s *Server) respond(ctx context.Context, w dns.ResponseWriter, request *dns.Msg, listener netip.Addr) {
	reply := s.answer(ctx, incomingQuery{request, sourceOf(w.RemoteAddr()), listener})
	limit := dns.MaxMsgSize
	if _, ok := w.RemoteAddr().(*net.UDPAddr); ok {
		limit = udpLimit(request)
	}
	finish(reply, request, limit)
	// An error means that the client has gone away.
	_ = w.WriteMsg(reply)
}

// answer builds the reply to a query. The reply has no EDNS record and is not truncated yet.
func (s *Server) answer(ctx context.Context, a incomingQuery) *dns.Msg {
	reply := new(dns.Msg)
	reply.SetReply(a.request)
	reply.RecursionAvailable = true
	if rcode := validateRequest(a.request); rcode != dns.RcodeSuccess {
		reply.Rcode = rcode
		return reply
	}
	name := strings.ToLower(strings.TrimSuffix(a.request.Question[0].Name, "."))
	t := s.table.Load()
	if name == metricsName && t.metrics.IsValid() {
		reply.Authoritative = true
		if reply.Question[0].Qtype == dns.TypeA {
			s.addAddresses(reply, []endpoint{{address: t.metrics}})
		}
		return reply
	}
	c := t.client(a.source, a.listener)
	answered := s.answerLocally(reply, c, name, a.source)
	// The answer may change once the client is known. For example, a new container that looks up
	// its own service enters the table as a client and as an endpoint at the same time.
	if (!answered || len(reply.Answer) == 0) && a.source != a.listener && c.mayBecomeKnown(name) {
		t, c = s.waitForClient(ctx, t, c, a)
		reply.Rcode = dns.RcodeSuccess
		answered = s.answerLocally(reply, c, name, a.source)
	}
	switch {
	case answered:
	case t.isPrivate(c, name):
		reply.Authoritative = true
	default:
		s.forward(ctx, reply, t, c, a)
	}
	return reply
}

// validateRequest returns the error code for an unsupported request, or RcodeSuccess.
func validateRequest(request *dns.Msg) int {
	switch {
	case request.Opcode != dns.OpcodeQuery:
		return dns.RcodeNotImplemented
	case len(request.Question) != 1:
		return dns.RcodeFormatError
	case request.Question[0].Qclass != dns.ClassINET:
		return dns.RcodeRefused
	}
	switch request.Question[0].Qtype {
	case dns.TypeAXFR, dns.TypeIXFR:
		return dns.RcodeRefused
	}
	if opt := request.IsEdns0(); opt != nil && opt.Version() != 0 {
		return dns.RcodeBadVers
	}
	return dns.RcodeSuccess
}

// answerLocally fills in the reply if the queried name belongs to the mesh, and reports whether the
// name does. The parameter source is the client's address.
func (s *Server) answerLocally(reply *dns.Msg, c *client, name string, source netip.Addr) bool {
	q := reply.Question[0]
	if address, ok := cutReverse(name); ok {
		full, ok := c.owner(address)
		if !ok {
			return false
		}
		reply.Authoritative = true
		if q.Qtype == dns.TypePTR {
			reply.Answer = []dns.RR{&dns.PTR{Hdr: header(q.Name, dns.TypePTR), Ptr: full}}
		}
		return true
	}
	f := c.lookup(name)
	port, service, isPort := cutPort(name)
	if isPort = isPort && !f.known && !f.ambiguous; isPort {
		f = c.lookup(service)
	}
	choose := s.choose
	if f.all {
		choose = s.chooseAll
	}
	switch {
	case f.ambiguous:
		reply.Rcode = dns.RcodeServerFailure // makes the client retry
	case !f.known:
		return false
	case f.group == nil:
	case isPort && q.Qtype == dns.TypeSRV:
		s.addServices(reply, choose(f.group, source), port)
	case !isPort && q.Qtype == dns.TypeA:
		s.addAddresses(reply, choose(f.group, source))
	}
	reply.Authoritative = !f.ambiguous
	return true
}

// choose returns up to maxAnswers ready endpoints. Local endpoints come before remote ones, and
// each list is rotated randomly. If no endpoint is ready, it returns running endpoints instead.
//
// If the client is itself in the group, the result always includes it, and lists it first until it
// is ready. A health check that uses the service name then reaches the replica that it is checking.
func (s *Server) choose(g *group, source netip.Addr) []endpoint {
	out, now := make([]endpoint, 0, maxAnswers), s.options.Clock()
	give := func(e endpoint) {
		e.lastAnswered.set(now)
		out = append(out, e)
	}
	self, inside := g.find(source)
	waits := inside && slices.Contains(g.waiting, self)
	if waits {
		give(self)
	}
	parts := [2][]endpoint{g.local, g.preferredRemote()}
	if !g.ready() {
		parts = [2][]endpoint{g.waiting}
	}
	for _, part := range parts {
		if len(part) == 0 {
			continue
		}
		start := 0
		if len(part) > 1 {
			start = s.options.Random(len(part))
		}
		for i := 0; i < len(part) && len(out) < maxAnswers; i++ {
			if e := part[(start+i)%len(part)]; !waits || e.address != source {
				give(e)
			}
		}
	}
	if inside && !slices.Contains(out, self) {
		self.lastAnswered.set(now)
		out[len(out)-1] = self
	}
	return out
}

func (s *Server) addAddresses(reply *dns.Msg, chosen []endpoint) {
	name := reply.Question[0].Name
	records := make([]dns.A, len(chosen)) // one allocation for all
	reply.Answer = make([]dns.RR, len(chosen))
	for i, e := range chosen {
		records[i] = dns.A{Hdr: header(name, dns.TypeA), A: e.address.AsSlice()}
		reply.Answer[i] = &records[i]
	}
}

// addServices adds one SRV record per slot, with the A records in the additional section. All
// records have the same priority, so that clients spread their load.
func (s *Server) addServices(reply *dns.Msg, chosen []endpoint, port uint16) {
	name := reply.Question[0].Name
	seen := map[string]bool{}
	for _, e := range chosen {
		reply.Extra = append(reply.Extra, &dns.A{Hdr: header(e.name, dns.TypeA), A: e.address.AsSlice()})
		if !seen[e.name] {
			seen[e.name] = true
			reply.Answer = append(reply.Answer, &dns.SRV{Hdr: header(name, dns.TypeSRV), Port: port, Target: e.name})
		}
	}
}

func header(name string, rrtype uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: rrtype, Class: dns.ClassINET, Ttl: ttl}
}

// waitForClient waits up to unknownClientTimeout for the client to become known. It returns the
// latest table and the client's entry in it.
func (s *Server) waitForClient(ctx context.Context, t *table, c *client, a incomingQuery) (*table, *client) {
	release, ok := s.waiting.acquire(a.source)
	if !ok {
		return t, c
	}
	defer release()
	timer := time.NewTimer(unknownClientTimeout)
	defer timer.Stop()
	for !c.known {
		select {
		case <-t.replaced:
			t = s.table.Load()
			c = t.client(a.source, a.listener)
		case <-timer.C:
			return t, c
		case <-ctx.Done():
			return t, c
		}
	}
	return t, c
}

// forward fills in reply with the answer of an upstream resolver.
func (s *Server) forward(ctx context.Context, reply *dns.Msg, t *table, c *client, a incomingQuery) {
	if c.confined {
		reply.Rcode = dns.RcodeRefused
		return
	}
	reply.Rcode = dns.RcodeServerFailure
	upstreams := c.upstreams
	if upstreams == nil {
		upstreams = t.upstreams
	}
	if len(upstreams) == 0 && c.upstreams == nil {
		upstreams = s.resolvConf.upstreams()
	}
	upstreams = s.withoutLoops(t, upstreams, a.source)
	if len(upstreams) == 0 {
		return
	}
	answer := s.forwarder.ask(ctx, a.request, upstreams, a.source)
	if answer == nil {
		return
	}
	reply.Rcode, reply.AuthenticatedData, reply.Truncated = answer.Rcode, answer.AuthenticatedData, answer.Truncated
	reply.Answer, reply.Ns, reply.Extra = answer.Answer, answer.Ns, answer.Extra
}

// udpLimit returns the maximum size in bytes of a UDP reply to request.
func udpLimit(request *dns.Msg) int {
	if opt := request.IsEdns0(); opt != nil {
		return min(max(int(opt.UDPSize()), dns.MinMsgSize), maxUDP)
	}
	return dns.MinMsgSize
}

// finish adds an EDNS record to the reply if the request had one, and truncates the reply to the
// given size. The client retries a truncated reply over TCP.
func finish(reply, request *dns.Msg, limit int) {
	if opt := request.IsEdns0(); opt != nil {
		own := &dns.OPT{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeOPT}}
		own.SetUDPSize(maxUDP)
		if opt.Do() {
			own.SetDo()
		}
		reply.Extra = append(reply.Extra[:len(reply.Extra):len(reply.Extra)], own)
	}
	reply.Truncate(limit)
}

func sourceOf(a net.Addr) netip.Addr {
	switch a := a.(type) {
	case *net.UDPAddr:
		return a.AddrPort().Addr().Unmap()
	case *net.TCPAddr:
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
