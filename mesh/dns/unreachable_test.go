package dns

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestUnreachableEndpointsAreTheLastResort(t *testing.T) {
	ready, cutOff, starting := Endpoint{Ready: true}, Endpoint{Ready: true, Unreachable: true}, Endpoint{Running: true}
	for name, test := range map[string]struct {
		endpoints []Endpoint
		want      []int // slots
	}{
		"another is reachable": {[]Endpoint{cutOff, ready, cutOff}, []int{1}},
		"another is local":     {[]Endpoint{cutOff, {Ready: true, Local: true}}, []int{1}},
		"none is reachable":    {[]Endpoint{cutOff, cutOff}, []int{0, 1}},
		"another is not ready": {[]Endpoint{cutOff, starting}, []int{0}},
	} {
		for i := range test.endpoints {
			test.endpoints[i].Slot = i
			test.endpoints[i].Addresses = map[string]netip.Addr{"front": netip.AddrFrom4([4]byte{10, 64, 0, byte(i + 2)})}
		}
		web := Service{Deployment: "shop", Name: "web", Networks: []Attachment{{Network: "front"}}, Endpoints: test.endpoints}
		g := newTable(Config{Services: []Service{web}}, nil, time.Time{}).networks["front"].services[key{"shop", "web"}]
		s := Server{options: Options{Clock: time.Now, Random: func(int) int { return 0 }}}
		var got []int
		for _, e := range s.choose(g, netip.Addr{}) {
			got = append(got, e.slot)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got the slots %v, want %v", name, got, test.want)
		}
	}
}
