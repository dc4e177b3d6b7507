package dns

import (
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

func TestSwarmNames(t *testing.T) {
	c := sample()
	front := []Attachment{{Network: "front"}}
	c.Services = append(c.Services,
		Service{Deployment: "shop", Name: "etcd", Networks: front, Endpoints: []Endpoint{
			{Slot: 1, Names: []string{"Etcd-1", "shop_etcd.1.abc"}, Ready: true, Addresses: on("front=10.64.0.23")},
			{Slot: 2, Names: []string{"etcd-2"}, Running: true, Addresses: on("front=10.64.0.24")},
			{Slot: 3, Names: []string{"etcd-3", "api.v1"}, Running: true, Addresses: on("front=10.64.0.25")},
			{Slot: 4, Names: []string{"etcd-4"}, Addresses: on("front=10.64.0.26")}, // stopping
		}},
		Service{Deployment: "shop", Name: "tasks", Networks: front, Endpoints: []Endpoint{{Slot: 1, Ready: true, Addresses: on("front=10.64.0.27")}}},
		Service{Deployment: "shop", Name: "shop", Networks: front, Endpoints: []Endpoint{{Slot: 1, Ready: true, Addresses: on("front=10.64.0.28")}}},
		Service{Deployment: "blog", Name: "peer", Networks: front, Endpoints: []Endpoint{{Slot: 1, Names: []string{"peer-1"}, Running: true, Addresses: on("front=10.64.0.29")}}},
	)
	const outsider, member = "10.64.0.18", "10.64.0.24"
	c.Clients = append(c.Clients, Client{Address: address(member), Deployment: "shop", Networks: []string{"front"}})
	s := newTestServer(c, forwarded)
	ask := func(source, name string) (found []string) {
		request := new(dns.Msg)
		request.SetQuestion(dns.Fqdn(name), dns.TypeA)
		for _, record := range s.answer(t.Context(), incomingQuery{request, address(source), address("10.64.0.17")}).Answer {
			a, ok := record.(*dns.A)
			if !ok {
				return []string{"forwarded"}
			}
			found = append(found, strings.TrimPrefix(a.A.String(), "10.64.0."))
		}
		slices.Sort(found)
		return found
	}
	for _, q := range []struct{ source, name, want string }{
		{member, "tasks.etcd", "23 24 25"},
		{member, "tasks.etcd.shop", "23 24 25"},
		{member, "tasks.shop_etcd", "23 24 25"},
		{outsider, "tasks.etcd", "23"},
		{outsider, "tasks.peer.blog", "29"},
		{outsider, "tasks.idle", ""},
		{outsider, "tasks.db", "forwarded"}, // on another network
		{outsider, "tasks.shop.example.com", "forwarded"},
		{outsider, "tasks.shop", "27"},
		{outsider, "shop_etcd", "23"},
		{outsider, "blog_peer", "29"},
		{outsider, "3.shop_etcd", "25"},
		{outsider, "shop_etcd.1.abc", "23"},
		{member, "etcd-1", "23"},
		{member, "etcd-3", "25"},
		{member, "etcd-4", ""},
		{member, "api.v1", "20"},        // a service precedes a host name
		{member, "peer-1", "forwarded"}, // in another deployment
	} {
		if got := strings.Join(ask(q.source, q.name), " "); got != q.want {
			t.Errorf("%s from %s = %q, want %q", q.name, q.source, got, q.want)
		}
	}
	if got := ask(outsider, "tasks.many"); len(got) != len(many()) {
		t.Errorf("tasks.many = %v, want all %d replicas", got, len(many()))
	}
}
