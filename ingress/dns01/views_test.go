package dns01

import (
	"context"
	"encoding/base64"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/jaco-sh/jaco/desired"
)

// serveViews behaves like BIND with a public view that the key selects. Only the internal view has a
// separate zone corp.example.com.
func serveViews(w dns.ResponseWriter, question *dns.Msg) {
	reply, apex := new(dns.Msg).SetReply(question), "corp.example.com."
	if question.IsTsig() != nil && w.TsigStatus() == nil {
		apex = "example.com."
		reply.SetTsig("jaco.", dns.HmacSHA256, 300, time.Now().Unix())
	}
	if question.Opcode == dns.OpcodeQuery {
		reply.Authoritative = true
		reply.Ns = []dns.RR{&dns.SOA{Hdr: dns.RR_Header{Name: apex, Rrtype: dns.TypeSOA, Class: dns.ClassINET}, Ns: apex, Mbox: apex}}
	} else if question.Question[0].Name != apex {
		reply.Rcode = dns.RcodeNotAuth
	}
	w.WriteMsg(reply)
}

func TestViewsSelectedByKey(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	key := base64.StdEncoding.EncodeToString([]byte("the key of the public view"))
	server := &dns.Server{
		Listener: listener, TsigSecret: map[string]string{"jaco.": key}, Handler: dns.HandlerFunc(serveViews),
		MsgAcceptFunc: func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept },
	}
	go server.ActivateAndServe()
	solver, err := NewSolver(t.Context(), Order{
		Domain: "app.corp.example.com", Journal: &memoryJournal{}, Log: slog.New(slog.DiscardHandler),
		Secret: func(_ context.Context, secret string) ([]byte, error) { return []byte(secret), nil },
		Zones: desired.DNSZones{
			{Name: "example.com", Provider: desired.DNSRFC2136, Server: listener.Addr().String(), KeyName: "jaco", KeyAlgorithm: "hmac-sha256", Key: key},
		},
	}, Options{Resolvers: []string{}})
	if err != nil {
		t.Fatal(err)
	}
	if err := solver.Present(t.Context(), challenge("token")); err != nil {
		t.Error(err)
	}
}
