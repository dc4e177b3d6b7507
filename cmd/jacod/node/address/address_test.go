package address

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
)

func TestFindChange(t *testing.T) {
	const unchanged, lost = "unchanged", "invalid AddrPort"
	known := netip.MustParseAddrPort("10.0.0.5:7000")
	for _, test := range []struct {
		name, advertise, here, want string
		behindNAT, follow           bool
	}{
		{name: "the same", here: "10.0.0.5", want: unchanged},
		{name: "an additional address", here: "10.0.0.1 10.0.0.5", want: unchanged},
		{name: "behind NAT", advertise: "10.0.0.5", here: "192.168.0.2", behindNAT: true, want: unchanged},
		{name: "behind NAT, without a setting", here: "192.168.0.2", behindNAT: true, want: unchanged},
		{name: "a new lease", here: "10.0.0.6", want: "10.0.0.6:7000", follow: true},
		{name: "a new setting", advertise: "10.0.0.7", here: "10.0.0.5", want: "10.0.0.7:7000", follow: true},
		{name: "an outdated setting", advertise: "10.0.0.5", here: "10.0.0.6", want: "10.0.0.6:7000"},
		{name: "only a public address", here: "192.0.2.1", want: lost},
	} {
		settings := config.Default("n1")
		settings.AdvertiseAddress, settings.FollowAddress = test.advertise, true
		var here []host.Address
		for address := range strings.FieldsSeq(test.here) {
			here = append(here, host.Address{Interface: "eth0", Address: netip.MustParseAddr(address)})
		}
		got, follow := unchanged, false
		if change := FindChange(settings, known, !test.behindNAT, here); change != nil {
			got, follow = change.New.String(), change.Follow
		}
		if got != test.want || follow != test.follow {
			t.Errorf("%s: %s, follow %t; want %s, %t", test.name, got, follow, test.want, test.follow)
		}
	}
}

func TestScriptGetsFirstPrivateAddress(t *testing.T) {
	choose := func(eth0, eth1 string) (netip.Addr, error) {
		return Chooser{here: []host.Address{
			{Interface: "eth1", Address: netip.MustParseAddr(eth1)},
			{Interface: "eth0", Address: netip.MustParseAddr(eth0)},
		}}.Choose("")
	}
	if address, err := choose("192.168.1.5", "10.0.0.5"); err != nil || address.String() != "192.168.1.5" {
		t.Errorf("got the address %s: %v", address, err)
	}
	if _, err := choose("203.0.113.1", "198.51.100.1"); err == nil || !strings.Contains(err.Error(), "--advertise-address 203.0.113.1") {
		t.Errorf("with two public addresses, the error is %v", err)
	}
}
