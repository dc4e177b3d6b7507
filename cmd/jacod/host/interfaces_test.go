package host

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
)

func TestCandidates(t *testing.T) {
	for _, test := range []struct {
		name, listen, have string
		want, follow       string // the results of Candidates and Advertised
	}{
		{name: "nothing"},
		{name: "only loopback", have: "lo=127.0.0.1"},
		{name: "only public", have: "eth0=2001:db8::1 eth0=203.0.113.9", want: "203.0.113.9"},
		{name: "only public IPv6", have: "eth0=2001:db8::1", want: "2001:db8::1"},
		{name: "a private network", have: "eth0=203.0.113.9 eth1=10.1.2.3", want: "10.1.2.3", follow: "10.1.2.3"},
		{name: "an anchor address", have: "eth0=203.0.113.9 eth0=10.19.0.5 eth1=10.110.0.2", want: "10.110.0.2", follow: "10.110.0.2"},
		{name: "an anchor address without a private network", have: "eth0=203.0.113.9 eth0=10.19.0.5", want: "203.0.113.9", follow: "10.19.0.5"},
		{name: "a LAN with public IPv6", have: "eth0=2001:db8::1 eth0=192.168.1.4", want: "192.168.1.4", follow: "192.168.1.4"},
		{name: "IPv4 before IPv6", have: "eth0=fd00::5 eth1=192.168.1.4", want: "192.168.1.4", follow: "192.168.1.4"},
		{name: "two private networks", have: "eth1=10.0.0.2 eth0=10.0.1.3", want: "10.0.1.3 10.0.0.2", follow: "10.0.1.3"},
		{name: "listen names one", listen: "10.0.0.2:7000", have: "eth1=10.0.0.2 eth0=10.0.1.3", want: "10.0.0.2", follow: "10.0.1.3"},
		{name: "container bridges", have: "docker0=172.17.0.1 br-12ab=172.18.0.1 jaco0=10.64.0.1 jb12ab34cd=10.64.0.17"},
		{name: "the mesh under another name", have: "corp-mesh=10.64.0.1"},
		{name: "link-local", have: "eth0=169.254.3.4 eth0=fe80::1"},
	} {
		settings := config.Config{Listen: test.listen, WireGuard: config.WireGuard{Interface: "corp-mesh"}}
		var have []Address
		for pair := range strings.FieldsSeq(test.have) {
			name, address, _ := strings.Cut(pair, "=")
			have = append(have, Address{Interface: name, Address: netip.MustParseAddr(address)})
		}
		var got []string
		for _, a := range Candidates(settings, have) {
			got = append(got, a.Address.String())
		}
		follow := ""
		if address, err := Advertised(settings, have); err == nil {
			follow = address.String()
		}
		if strings.Join(got, " ") != test.want || follow != test.follow {
			t.Errorf("%s: candidates %q and %q to follow, want %q and %q", test.name, got, follow, test.want, test.follow)
		}
	}
}
